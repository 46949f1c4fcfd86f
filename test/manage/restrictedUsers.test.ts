// Users that are disabled, or bound to one client id.
import { afterEach, assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeUser } from "../../src/access/users/makeUser.ts"
import { storedUser, userOf } from "../../src/access/users/User.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { startHttpBroker } from "../broker/http/httpBroker.ts"
import { adminCall } from "../support/adminCall.ts"
import { frame, text } from "../support/bytes.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { connectBytes, props } from "../support/packets.ts"
import { clientFinal } from "../support/scramClient.ts"

const method = "SCRAM-SHA-256"
let inner: InnerBroker | undefined
afterEach(() => inner?.stop().then(() => inner = undefined))

const start = async () => {
  const broker = inner = await startInnerBroker((settings) => ({
    ...settings,
    authentication: { ...settings.authentication, links: ["users", "anonymous"] },
    auth_scram: { mechanisms: [method], iterations: 4_096 }
  }))
  await adminCall(broker, "POST", "/api/v1/users", { name: "bob", password: "pencil" })
  const set = async (change: object) => (await adminCall(broker, "PATCH", "/api/v1/users/bob", change)).status
  const connect = async (clientId: string, password = "pencil") => {
    const client = await broker.open(5)
    client.sendConnect({ clientId, username: "bob", password: Buffer.from(password) })
    return { client, code: (await client.receive("connack")).reasonCode }
  }
  const withScram = async (clientId: string) => {
    const client = await broker.open(5)
    const bare = "n=bob,r=nonce"
    client.send(connectBytes(5, { clientId, properties: ["15", text(method), "16", text(`n,,${bare}`)] }))
    const { properties } = await client.receive("auth")
    const final = clientFinal(method, "pencil", bare, properties?.authenticationData?.toString() ?? "")
    client.send(frame(0xf0, 0x18, props(5, "15", text(method), "16", text(final))))
    return (await client.receive("connack")).reasonCode
  }
  const codes = async (clientId: string) => [(await connect(clientId)).code, await withScram(clientId)]
  return { broker, set, connect, codes }
}

it("a disabled user loses its connection and cannot log in, also with a new password, until it is enabled", async () => {
  const { broker, codes, connect, set } = await start()
  const { client } = await connect("a")
  assert.strictEqual(await set({ disabled: true }), 204)
  await client.receive("disconnect", { reasonCode: 0x87 })
  // The second result comes from the cache.
  for (const _ of [1, 2]) assert.deepStrictEqual(await codes("a"), [0x87, 0x87])
  assert.strictEqual((await connect("a", "wrong")).code, 0x86)
  await adminCall(broker, "PUT", "/api/v1/users/bob/password", { password: "pencil" })
  assert.deepStrictEqual(await codes("a"), [0x87, 0x87])
  await set({ disabled: false })
  assert.deepStrictEqual(await codes("a"), [0, 0])
})

it("a bound user has one client id", async () => {
  const { broker, codes, connect, set } = await start()
  const { client } = await connect("b")
  assert.strictEqual(await set({ client_id: "" }), 409)
  await set({ client_id: "a" })
  await client.receive("disconnect", { reasonCode: 0x87 })
  const { dataDir } = broker.broker.services.settings.node
  assert.strictEqual((await run(["ctl", "users", "set", "bob", "--disabled", "no", "--data", dataDir])).code, 0)
  assert.deepStrictEqual([await codes("a"), await codes("b"), await codes("")], [[0, 0], [0x85, 0x85], [0x85, 0x85]])
  const found = async (search: string) => (await adminCall(broker, "GET", `/api/v1/users?search=${search}`)).body
  const bob = { name: "bob", superuser: false, scram: [method], client_id: "a" }
  assert.deepStrictEqual([await found("OB"), await found("x")], [{ total: 1, users: [bob] }, { total: 0, users: [] }])
  await set({ client_id: null })
  assert.deepStrictEqual(await codes("b"), [0, 0])
})

it("a disabled user cannot publish over HTTP, and a change by the API of EMQX leaves it disabled", async () => {
  const broker = inner = await startHttpBroker((settings) => ({
    ...settings,
    authentication: { ...settings.authentication, links: ["users"] }
  }))
  await adminCall(broker, "POST", "/api/v1/users", { name: "bob", password: "pencil" })
  const key = (await adminCall(broker, "POST", "/api/v1/keys", { name: "k", role: "administrator" })).body
  const publish = () =>
    broker.ask("/api/v1/publish", "bob:pencil", { method: "POST", body: `{"topic":"a","payload":"b"}` })
  assert.isBelow((await publish()).status, 300)
  await adminCall(broker, "PATCH", "/api/v1/users/bob", { disabled: true })
  const path = "/api/v5/authentication/password_based:built_in_database/users/bob"
  const changed = await broker.ask(path, `k:${key.secret}`, { method: "PUT", body: `{"password":"pencil"}` })
  assert.strictEqual(changed.status, 200)
  assert.include((await publish()).text, "the user is disabled")
})

it("the record keeps the flags", async () => {
  const user = await Effect.runPromise(makeUser("bob", "pencil", true, { mechanisms: [method], iterations: 4_096 }))
  const stored = storedUser({ ...user, isDisabled: true, clientId: "a" })
  assert.include(userOf("bob", stored), { isDisabled: true, clientId: "a", superuser: true })
})
