// `listeners.*.authentication`: each listener has its own way of finding out who a client is, and those without one follow
// `authentication.links`.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { createHash } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { makeUser } from "../../src/access/users/makeUser.ts"
import { defaultListener, type Settings } from "../../src/config/Settings.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../support/innerBroker.ts"
import { clientFinal } from "../support/scramClient.ts"
import { type ConnectOptions, TestClient } from "../support/TestClient.ts"

const passwords = path.join(fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-listeners-")), "passwords")
const salt = Buffer.from("twelve bytes")
const hash = createHash("sha512").update("public").update(salt).digest("base64")
fs.writeFileSync(passwords, `ann:$6$${salt.toString("base64")}$${hash}\n`)

let inner: InnerBroker | undefined
const clients: Array<TestClient> = []
afterEach(async () => {
  for (const client of clients.splice(0)) client.drop()
  await inner?.stop()
})

const door = (name: string, authentication: Settings["listeners"][number]["authentication"]) => ({
  ...defaultListener,
  name,
  address: "127.0.0.1",
  port: 0,
  authentication
})

const start = async (change: (settings: Settings) => Settings = (same) => same) =>
  inner = await startInnerBrokerWithoutStore((settings) =>
    change({
      ...settings,
      auth_password_file: { path: passwords },
      listeners: [door("inside", []), door("outside", ["password_file"])]
    })
  )

const open = async (broker: InnerBroker, listener: string): Promise<TestClient> => {
  const port = broker.broker.addresses.find(({ name }) => name === listener)?.port ?? 0
  const client = await TestClient.open(port, 5)
  clients.push(client)
  return client
}

/** The reason code of CONNACK. */
const connects = async (broker: InnerBroker, listener: string, options: ConnectOptions = {}) => {
  const client = await open(broker, listener)
  client.sendConnect({ clientId: `${listener}-${clients.length}`, ...options })
  return { client, code: (await client.receive("connack")).reasonCode }
}
const password = (text: string) => ({ username: "ann", password: Buffer.from(text) })

describe("authentication by listener", () => {
  it("asks for passwords outside and for none inside, where a name that nobody checks is none", async () => {
    const broker = await start()
    assert.strictEqual((await connects(broker, "inside")).code, 0)
    assert.strictEqual((await connects(broker, "inside", { clientId: "i", ...password("any") })).code, 0)
    assert.isUndefined(broker.connection("i").subject.userName)
    assert.strictEqual((await connects(broker, "outside")).code, 0x87)
    assert.strictEqual((await connects(broker, "outside", password("wrong"))).code, 0x86)
    assert.strictEqual((await connects(broker, "outside", { clientId: "o", ...password("public") })).code, 0)
    assert.strictEqual(broker.connection("o").subject.userName, "ann")
    assert.isTrue(
      broker.lines.some((line) => line.includes("no authenticator of listeners.outside.authentication (password_file)"))
    )
  })

  it("changes with a reload: clients that the new authenticators do not know have to go, the others stay", async () => {
    const broker = await start()
    const { client: outside } = await connects(broker, "outside", password("public"))
    const { client: inside } = await connects(broker, "inside")
    const { settings } = broker.broker.services
    const next = { ...settings, listeners: [door("inside", ["password_file"]), door("outside", ["password_file"])] }
    await Effect.runPromise(broker.broker.reload(next))
    assert.strictEqual((await inside.receive("disconnect")).reasonCode, 0x87)
    await outside.ping()
    assert.strictEqual((await connects(broker, "inside")).code, 0x87)
    assert.strictEqual((await connects(broker, "inside", password("public"))).code, 0)
  })

  it("disconnects a client whose claimed name counted, once a listener checks names", async () => {
    const broker = await start((settings) => ({ ...settings, listeners: [door("inside", [])] }))
    const { client: named } = await connects(broker, "inside", { clientId: "named", username: "ann" })
    const { client: nameless } = await connects(broker, "inside")
    assert.strictEqual(broker.connection("named").subject.userName, "ann")
    const { settings } = broker.broker.services
    const listeners = [...settings.listeners, door("outside", ["password_file"])]
    await Effect.runPromise(broker.broker.reload({ ...settings, listeners }))
    assert.strictEqual((await named.receive("disconnect")).reasonCode, 0x87)
    await nameless.ping()
    assert.strictEqual((await connects(broker, "inside", { clientId: "again", username: "ann" })).code, 0)
    assert.isUndefined(broker.connection("again").subject.userName)
  })

  it("a new listener whose authenticators have an error lets nobody in; the others go on as before", async () => {
    const broker = await start()
    const { settings } = broker.broker.services
    const listeners = [...settings.listeners, door("new", ["client_id_file"])]
    const { faults } = await Effect.runPromise(broker.broker.reload({ ...settings, listeners }))
    assert.deepStrictEqual(faults, ["authentication not changed: auth_client_id_file.path: not set"])
    assert.strictEqual((await connects(broker, "new")).code, 0x88)
    assert.strictEqual((await connects(broker, "inside")).code, 0)
    assert.strictEqual((await connects(broker, "outside", password("public"))).code, 0)
    await Effect.runPromise(
      broker.broker.reload({ ...settings, listeners: [...settings.listeners, door("new", ["password_file"])] })
    )
    assert.strictEqual((await connects(broker, "new", password("public"))).code, 0)
  })

  it("a new listener that follows authentication.links does not open with the former links after an error", async () => {
    const broker = await start()
    const { settings } = broker.broker.services
    const authentication = { ...settings.authentication, links: ["client_id_file"] } as const
    const listeners = [...settings.listeners, door("new", [])]
    await Effect.runPromise(broker.broker.reload({ ...settings, authentication, listeners }))
    assert.strictEqual((await connects(broker, "new")).code, 0x88)
    assert.strictEqual((await connects(broker, "inside")).code, 0)
  })

  it("offers SCRAM where the authenticators of the listener name the users of the node, or where it has none of its own", async () => {
    const scram = { mechanisms: ["SCRAM-SHA-256"], iterations: 4_096 } as const
    const broker = await start((settings) => ({
      ...settings,
      auth_scram: scram,
      listeners: [...settings.listeners, door("users", ["users"])]
    }))
    broker.broker.builtIn.users.put(await Effect.runPromise(makeUser("bob", "pencil", false, scram)))
    const method = { authenticationMethod: "SCRAM-SHA-256" }
    const bare = "n=bob,r=abcdefgh"
    for (const [listener, offered] of [["inside", true], ["outside", false], ["users", true]] as const) {
      const client = await open(broker, listener)
      const properties = { ...method, authenticationData: Buffer.from(`n,,${bare}`) }
      client.sendConnect({ clientId: `scram-${listener}`, properties })
      if (!offered) {
        assert.strictEqual((await client.receive("connack")).reasonCode, 0x8c)
        continue
      }
      const challenge = String((await client.receive("auth")).properties?.authenticationData)
      const authenticationData = Buffer.from(clientFinal("SCRAM-SHA-256", "pencil", bare, challenge))
      client.send({ cmd: "auth", reasonCode: 0x18, properties: { ...method, authenticationData } })
      assert.strictEqual((await client.receive("connack")).reasonCode, 0)
      assert.strictEqual(broker.connection(`scram-${listener}`).subject.userName, "bob")
    }
  })
})
