// The records of logins: when they end, their limits, and what the store gets.
import { assert, describe, it } from "@effect/vitest"
import { decoyHash } from "../../src/access/accounts/Account.ts"
import { linkHolder, Logins } from "../../src/access/accounts/Logins.ts"
import { hashSecret } from "../../src/access/keys/ApiKey.ts"

const hours = 3_600_000

const keyOf = (name: string, role = "viewer", expiresAt: number | null = null) =>
  ({ by: "key", name, role, secretHash: hashSecret(name), topics: [], since: 0, expiresAt }) as const

const setUp = () => {
  const [stored, accounts, keys] = [new Map(), new Map(), new Map()]
  const journal = {
    putRecord: (_, key, value) => stored.set(key, value).size,
    deleteRecord: (_, key) => stored.set(key, null).size
  }
  const clock = {
    time: 0,
    behind: 0,
    now: () => clock.time,
    toSystemTime: (at) => at + clock.behind,
    fromSystemTime: (at) => at - clock.behind
  }
  const logins = new Logins(journal, {
    accounts: { find: (name) => accounts.get(name) },
    keys: { find: (name) => keys.get(name) },
    allowsLocal: () => true
  }, clock)
  const open = (holder, now = 0): string => {
    clock.time = now
    ;(holder.by === "key" ? keys : accounts).set(holder.name, holder)
    return logins.open(holder).secret
  }
  return { accounts, clock, keys, logins, open, stored }
}

describe("a login", () => {
  const account = { by: "account", name: "ann", role: "viewer", passwordHash: decoyHash(), since: 0 }

  it.each([
    ["a link", linkHolder, 12 * hours],
    ["a key", keyOf("wall"), 12 * hours],
    ["a key that expires", keyOf("wall", "viewer", hours), hours],
    ["an account", account, 7 * 24 * hours]
  ])("with %s expires", (_, holder, end) => {
    const { clock, logins, open } = setUp()
    const secret = open(holder)
    clock.time = end - 1
    assert.deepStrictEqual(logins.holderOf(secret), holder)
    clock.time = end
    assert.isUndefined(logins.holderOf(secret))
  })

  it.each([[hours / 2, true], [2 * hours, false]])(
    "from a node whose clock is %i ms ahead counts: %s",
    (lead, counts) => {
      const [one, other] = [setUp(), setUp()]
      one.clock.behind = lead
      const secret = one.open(linkHolder)
      for (const [slot, value] of one.stored) other.logins.take(slot, value)
      assert.strictEqual(other.logins.holderOf(secret) !== undefined, counts)
    }
  )

  it.each([-1e12, 1e12])("keeps its length on each node through a step of %i ms", (step) => {
    const [one, other] = [setUp(), setUp()]
    // The system clocks agree, and the brokers' clocks do not.
    Object.assign(other.clock, { time: 500 * hours, behind: -500 * hours })
    const secret = one.open(linkHolder)
    for (const [slot, value] of one.stored) other.logins.take(slot, value)
    for (const { clock, logins } of [one, other]) {
      clock.behind += step
      clock.time += 12 * hours - 1
      logins.open(linkHolder)
      assert.isDefined(logins.holderOf(secret))
      clock.time++
      assert.isUndefined(logins.holderOf(secret))
    }
  })

  it("does not pass to a new account or key of the same name", () => {
    const { accounts, keys, logins, open } = setUp()
    const secrets = [open(account), open(keyOf("ann"))]
    accounts.set("ann", { ...account, passwordHash: decoyHash() })
    keys.set("ann", { ...keyOf("ann"), secretHash: hashSecret("other") })
    for (const secret of secrets) assert.isUndefined(logins.holderOf(secret))
  })

  it("has no cookie in its record", () => {
    const { logins, open, stored } = setUp()
    const secret = open(account)
    const text = Buffer.from([...stored.values()][0]).toString()
    assert.notInclude(text + [...stored.keys()], secret)
    for (const value of Object.values(JSON.parse(text))) assert.isUndefined(logins.holderOf(String(value)))
  })

  it("is not displaced by a key that logs in again and again, nor by a lower role", () => {
    const { logins, open } = setUp()
    const [ofBoss, ofBoard] = [open(keyOf("boss", "administrator")), open(keyOf("board"))]
    const ofHog = Array.from({ length: 300 }, (_, time) => open(keyOf("hog"), time))
    assert.deepStrictEqual(ofHog.filter((secret) => logins.holderOf(secret)), ofHog.slice(-99))
    assert.strictEqual(logins.holderOf(ofBoard)?.name, "board")
    for (let count = 0; count < 300; count++) open(keyOf(`viewer${count}`))
    assert.strictEqual(logins.holderOf(ofBoss)?.name, "boss")
  })

  it("leaves a bounded number of tombstones", () => {
    const { logins, open, stored } = setUp()
    for (let count = 0; count < 500; count++) logins.end(open(keyOf("hog")))
    assert.isAtMost(stored.size, 100)
  })
})
