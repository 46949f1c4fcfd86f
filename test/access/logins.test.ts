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
  const logins = new Logins(journal, {
    accounts: { find: (name) => accounts.get(name) },
    keys: { find: (name) => keys.get(name) }
  })
  const open = (holder, now = 0): string => {
    ;(holder.by === "key" ? keys : accounts).set(holder.name, holder)
    return logins.open(holder, now).secret
  }
  return { accounts, keys, logins, open, stored }
}

describe("a login", () => {
  const account = { by: "account", name: "ann", role: "viewer", passwordHash: decoyHash(), since: 0 }

  it.each([
    ["a link", linkHolder, 12 * hours],
    ["a key", keyOf("wall"), 12 * hours],
    ["a key that expires", keyOf("wall", "viewer", hours), hours],
    ["an account", account, 7 * 24 * hours]
  ])("with %s expires", (_, holder, end) => {
    const { logins, open } = setUp()
    const secret = open(holder)
    assert.deepStrictEqual(logins.holderOf(secret, end - 1), holder)
    assert.isUndefined(logins.holderOf(secret, end))
  })

  it("from a clock that was far ahead does not count", () => {
    const { logins, open } = setUp()
    assert.isDefined(logins.holderOf(open(account, hours / 2), 0))
    assert.isUndefined(logins.holderOf(open(account, 2 * hours), 0))
  })

  it("does not pass to a new account or key of the same name", () => {
    const { accounts, keys, logins, open } = setUp()
    const secrets = [open(account), open(keyOf("ann"))]
    accounts.set("ann", { ...account, passwordHash: decoyHash() })
    keys.set("ann", { ...keyOf("ann"), secretHash: hashSecret("other") })
    for (const secret of secrets) assert.isUndefined(logins.holderOf(secret, 0))
  })

  it("has no cookie in its record", () => {
    const { logins, open, stored } = setUp()
    const secret = open(account)
    const text = Buffer.from([...stored.values()][0]).toString()
    assert.notInclude(text + [...stored.keys()], secret)
    for (const value of Object.values(JSON.parse(text))) assert.isUndefined(logins.holderOf(String(value), 0))
  })

  it("is not displaced by a key that logs in again and again, nor by a lower role", () => {
    const { logins, open } = setUp()
    const [ofBoss, ofBoard] = [open(keyOf("boss", "administrator")), open(keyOf("board"))]
    const ofHog = Array.from({ length: 300 }, (_, time) => open(keyOf("hog"), time))
    assert.deepStrictEqual(ofHog.filter((secret) => logins.holderOf(secret, 300)), ofHog.slice(-99))
    assert.strictEqual(logins.holderOf(ofBoard, 0)?.name, "board")
    for (let count = 0; count < 300; count++) open(keyOf(`viewer${count}`))
    assert.strictEqual(logins.holderOf(ofBoss, 0)?.name, "boss")
  })

  it("leaves a bounded number of tombstones", () => {
    const { logins, open, stored } = setUp()
    for (let count = 0; count < 500; count++) logins.end(open(keyOf("hog")))
    assert.isAtMost(stored.size, 100)
  })
})
