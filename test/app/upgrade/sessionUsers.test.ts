// A broker that begins to verify users: who holds the stored sessions, and when the upgrade asks about them.
import { Effect } from "effect"
import { afterEach, describe, expect, it } from "vitest"
import { sessionUsers } from "../../../src/app/upgrade/steps/sessionUsers.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { asUser, hash } from "../../support/logins.ts"

let inner: InnerBroker
afterEach(() => inner.stop())

const onlyUsers = `authentication.links = ["users"]`
const kept = { clientId: "meter", clean: false, properties: { sessionExpiryInterval: 1000 } }

const putUser = (name: string, change = {}) =>
  inner.broker.builtIn.users.put({ name, passwordHash: hash, superuser: false, scram: new Map(), ...change })

const sleep = async (toml: string) => {
  inner = await startInnerBroker(fromToml(`http.enabled = false\nlisteners.ws.enabled = false\n${toml}`))
  putUser("fleet")
  await (await inner.connect(5, { ...kept, ...asUser("fleet") })).disconnect()
}

const find = async (toml = onlyUsers) => {
  const { currentSettings, engine: store, services: { journal } } = inner.broker
  await Effect.runPromise(awaitBatch(journal, journal.barrier()))
  return Effect.runPromise(sessionUsers.find({ loaded: fromToml(toml)(currentSettings), store }))
}

describe("the upgrade step session_users", () => {
  it("asks only about a session whose user cannot return to it", async () => {
    await sleep(onlyUsers)
    expect(await find()).toBeUndefined()
    for (const change of [{ isDisabled: true }, { clientId: "other" }]) {
      putUser("fleet", change)
      expect((await find())?.loss).toContain("meter of fleet")
    }
    inner.broker.builtIn.users.remove("fleet")
    const { choices } = await find()
    for (const { line } of choices) expect(await find(`${onlyUsers}\n${line}`)).toBeUndefined()
    expect(await find(`authentication.links = ["users", "certificate"]`), "a certificate may have the name")
      .toBeUndefined()
    putUser("pump", { clientId: "meter" })
    expect(await find()).toBeUndefined()
  })

  it("ignores a name that nobody has verified, because it holds no client id", async () => {
    await sleep("")
    inner.broker.builtIn.users.remove("fleet")
    expect(await find()).toBeUndefined()
    const { currentSettings: settings } = inner.broker
    await Effect.runPromise(
      inner.broker.change({ ...settings, authentication: { ...settings.authentication, links: ["users"] } })
    )
    putUser("pump")
    expect((await inner.connect(5, { ...kept, ...asUser("pump") })).connack.sessionPresent).toBe(true)
  })
})
