// A user name counts only if the link that let the client in has checked it: for access rules, mount points, bans, sessions, wills, `$SYS`, the
// log and `emqttd ctl clients`.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect, Redacted } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { makeUser } from "../../../src/access/users/makeUser.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { clientFinal } from "../../support/scramClient.ts"
import { bySecret, secret, sign } from "../../access/authentication/tokens.ts"

const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-names-"))
const file = (name: string, text: string): string => {
  const at = path.join(directory, name)
  fs.writeFileSync(at, text)
  return at
}
const rules = file(
  "rules.toml",
  `[[rules]]\neffect = "allow"\nuser = "admin"\n[[rules]]\neffect = "allow"\ntopics = ["data/%c"]\n`
)
const clientIds = file("clients", "sensor1\n")

let inner: InnerBroker | undefined
afterEach(() => inner?.stop())

const start = async (links: Settings["authentication"]["links"], change: (settings: Settings) => Settings = (s) => s) =>
  inner = await startInnerBrokerWithoutStore((settings) =>
    change({
      ...settings,
      authentication: { ...settings.authentication, links, takeover: "same_user" },
      authorization: { ...settings.authorization, noMatch: "deny", sources: [{ type: "toml", path: rules }] },
      auth_client_id_file: { path: clientIds, unknown: "ignore" },
      auth_users: { ...settings.auth_users, key: "client_id" },
      auth_jwt: { ...settings.auth_jwt, secret: Redacted.make(secret.toString()), claimUserName: "" }
    })
  )

const asAdmin = (password: string) => ({ clientId: "sensor1", username: "admin", password: Buffer.from(password) })
const user = (name: string, password: string) =>
  Effect.runPromise(makeUser(name, password, false, { mechanisms: ["SCRAM-SHA-256"], iterations: 4_096 }))

/** SUBACK for a topic of admin's. */
const reads = async (client: Awaited<ReturnType<InnerBroker["connect"]>>): Promise<unknown> => {
  client.send({ cmd: "subscribe", messageId: 9, subscriptions: [{ topic: "plant/a", qos: 0 }] })
  return (await client.receive("suback")).granted[0]
}

describe("a client that claims to be admin, and that is let in for another reason,", () => {
  it("has no rights of admin's with a client id of client_id_file", async () => {
    const started = await start(["client_id_file", "password_file"], (settings) => ({
      ...settings,
      auth_password_file: { path: file("passwords", "") }
    }))
    const client = await started.connect(5, asAdmin("wrong"))
    assert.strictEqual(await reads(client), 0x87)
    assert.strictEqual(started.broker.sessions.get("sensor1")?.userName, null)
    const { body } = await adminCall(started, "GET", "/api/v1/clients?limit=10")
    assert.deepStrictEqual(body.clients.map((one: { user_name: unknown }) => one.user_name), [null])
    assert.match(started.lines.find((line) => line.includes("user name ignored")) ?? "", /"claimed_user_name":"admin"/)
  })

  it("has none with the password of its client id", async () => {
    const { broker, connect } = await start(["users"])
    broker.builtIn.users.put(await user("sensor1", "own"))
    assert.strictEqual(await reads(await connect(5, asAdmin("own"))), 0x87)
  })

  it("has none with a token that names no user", async () => {
    const { connect } = await start(["jwt"])
    const exp = Math.floor(Date.now() / 1000) + 600
    assert.strictEqual(await reads(await connect(5, asAdmin(await sign(bySecret, { sub: "bob", exp })))), 0x87)
  })

  it("has none with SCRAM by client id", async () => {
    const { broker, open } = await start(["users"], (settings) => ({
      ...settings,
      auth_scram: { mechanisms: ["SCRAM-SHA-256"], iterations: 4_096 }
    }))
    broker.builtIn.users.put(await user("sensor1", "own"))
    const client = await open(5)
    const bare = "n=sensor1,r=abcdefgh"
    const method = { authenticationMethod: "SCRAM-SHA-256" }
    client.sendConnect({
      clientId: "sensor1",
      username: "admin",
      properties: { ...method, authenticationData: Buffer.from(`n,,${bare}`) }
    })
    const challenge = String((await client.receive("auth")).properties?.authenticationData)
    const authenticationData = Buffer.from(clientFinal("SCRAM-SHA-256", "own", bare, challenge))
    client.send({ cmd: "auth", reasonCode: 0x18, properties: { ...method, authenticationData } })
    assert.strictEqual((await client.receive("connack")).reasonCode, 0)
    assert.strictEqual(await reads(client), 0x87)
  })

  it("leaves no will as admin, and meets no ban of admin's", async () => {
    const started = await start(["client_id_file", "anonymous"])
    const will = { topic: "plant/a", payload: Buffer.from("x"), qos: 0, retain: false } as const
    const leaving = await started.connect(5, { ...asAdmin("x"), will })
    leaving.drop()
    const denied = () => started.lines.find((line) => line.startsWith("will denied"))
    while (denied() === undefined) await new Promise((resolve) => setImmediate(resolve))
    assert.notInclude(denied() ?? "", "admin")
    const ban = { kind: "user_name", value: "admin", reason: "", milliseconds: null }
    assert.strictEqual((await adminCall(started, "POST", "/api/v1/bans", ban)).status, 200)
    await (await started.connect(5, asAdmin("x"))).disconnect()
  })

  it("has no mount point of admin's", async () => {
    const started = await start(["client_id_file"], ({ listeners, ...settings }) => ({
      ...settings,
      listeners: listeners.map((one) => ({ ...one, mountpoint: "users/%u/" }))
    }))
    const client = await started.open(5)
    client.sendConnect(asAdmin("x"))
    await client.expectConnectRefused(0x86)
  })
})

describe("where nothing checks user names,", () => {
  it("names are taken as they come: rules, mount points and sessions tell clients apart by them", async () => {
    const { broker, connect } = await start(["anonymous"])
    assert.strictEqual(await reads(await connect(5, asAdmin("any"))), 0)
    assert.strictEqual(broker.sessions.get("sensor1")?.userName, "admin")
  })

  it("and not any more once SCRAM checks them", async () => {
    const { connect } = await start(["anonymous"], (settings) => ({
      ...settings,
      auth_scram: { mechanisms: ["SCRAM-SHA-256"], iterations: 4_096 }
    }))
    assert.strictEqual(await reads(await connect(5, asAdmin("any"))), 0x87)
  })
})
