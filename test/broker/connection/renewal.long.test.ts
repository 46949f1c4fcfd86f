// A client renews its token on its connection, by the authentication method "JWT".
import { Effect, Exit, Redacted, Scope } from "effect"
import { connectAsync } from "mqtt"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { bySecret, keyPair, sign } from "../../access/authentication/tokens.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { allowedFilters } from "../../support/allowedFilters.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { advanceClock } from "../../support/stopClock.ts"
import { authWith, byMethod, hour, mayPublish, renew, siteRule, tokenWith, willAt, withTokens } from "./tokenClients.ts"

const start = async (change: (settings: Settings) => Settings = withTokens()) => {
  const inner = await startInnerBrokerWithoutStore(change)
  onTestFinished(inner.stop)
  inner.broker.builtIn.rules.add(siteRule, undefined)
  const connect = async (claims: object, options = {}) => inner.connect(5, byMethod(await tokenWith(claims), options))
  return { ...inner, counters: inner.broker.counters, connectWith: connect }
}

const withLinks = (...links: Settings["authentication"]["links"]) => (settings: Settings): Settings => ({
  ...withTokens()(settings),
  authentication: { ...settings.authentication, links }
})

const otherKey = { ...bySecret, privateKey: Buffer.alloc(32, "x") }

describe("at CONNECT", () => {
  it.each(["password", "user_name"])("[MQTT5-4.12.0-5] CONNACK names the method, with from = %s", async (from) => {
    const broker = await start(withTokens({ from }))
    const client = await broker.connectWith({}, { username: "root" })
    assert.strictEqual(client.connack?.properties?.authenticationMethod, "JWT")
    assert.strictEqual(broker.connection("pump").subject.userName, "ann")
    await renew(client, await tokenWith())
  })

  it("[MQTT5-4.12.0-1] a listener without tokens does not offer the method", async () => {
    const client = await (await start(withLinks("anonymous"))).open(5)
    client.sendConnect(byMethod(await tokenWith()))
    await client.receive("connack", { reasonCode: 0x8c })
  })

  it("[MQTT5-4.12.0-4] only a valid token counts, even if anonymous clients may connect", async () => {
    const broker = await start(withLinks("jwt", "anonymous"))
    for (const data of [undefined, Buffer.alloc(0), Buffer.of(0xff, 0), await tokenWith({}, hour, otherKey)]) {
      const client = await broker.open(5)
      client.sendConnect(byMethod(data))
      assert.oneOf((await client.receive("connack")).reasonCode, [0x86, 0x87])
    }
  })
})

it("[MQTT5-4.12.1-1] a renewal moves the expiry, and publishes no will", async () => {
  const broker = await start()
  const pass = (seconds: number) => advanceClock(broker.broker, seconds * 1000)
  const client = await broker.connectWith({ sites: "a" }, { keepalive: 0, will: willAt("a/will") })
  const { subject } = broker.connection("pump")
  await renew(client, await tokenWith({ sites: "a", jti: "2" }, 3 * hour))
  assert.strictEqual(broker.connection("pump").subject, subject, "equal rights need no new check")
  pass(2 * hour)
  const other = await broker.connectWith({ sites: "a" }, { clientId: "other", keepalive: 0 })
  await client.ping()
  await renew(other, await tokenWith({ sites: "a" }, 2))
    .catch(() => {}) // On a slow machine this token has expired.
  await eventually("a shorter token ends the connection", () => broker.broker.sessions.get("other") === undefined)
  await client.ping()
  assert.strictEqual(broker.counters.wills_published_total, 0)
  pass(2 * hour)
  await client.receive("disconnect", { reasonCode: 0xa0 })
})

it("the new rights hold for publishes, subscriptions, waiting messages and the will", async () => {
  const broker = await start()
  const sender = await broker.connectWith({ sites: ["a", "b", "c"] }, { clientId: "sender" })
  const options = { will: willAt("c/will"), properties: { receiveMaximum: 1 } }
  const client = await broker.connectWith({ sites: ["a", "b"] }, options)
  assert.deepStrictEqual([await mayPublish(client, "a/x"), await mayPublish(client, "c/x")], [true, false])
  for (const filter of ["a/#", "b/#"]) await client.subscribe(filter, 1)
  for (const topic of ["b/1", "a/2", "b/3"]) await sender.publish(topic, "", { qos: 1 })
  const first = await client.receive("publish", { topic: "b/1" })
  await renew(client, await tokenWith({ sites: ["b", "c"] }))
  assert.deepStrictEqual(allowedFilters(broker.session("pump")), ["b/#"])
  await client.acknowledge(first)
  await client.acknowledge(await client.receive("publish", { topic: "b/3" }))
  assert.deepStrictEqual([await mayPublish(client, "a/x"), await mayPublish(client, "c/x")], [false, true])
  await sender.subscribe("c/#")
  client.drop()
  await sender.receive("publish", { topic: "c/will" })
})

it("a renewal replaces the token's own access rules and its superuser flag", async () => {
  const broker = await start(withTokens({ claimSuperuser: "root" }))
  const client = await broker.connectWith({ root: true })
  for (let n = 0; n < 300; n++) await client.subscribe(`s/${n}`)
  await renew(client, await tokenWith({ acl: { publish: ["own"], subscribe: ["s/299"] } }))
  assert.deepStrictEqual(allowedFilters(broker.session("pump")), ["s/299"])
  assert.deepStrictEqual([await mayPublish(client, "own"), await mayPublish(client, "x")], [true, false])
})

it("a wider token ends the filtering by Mosquitto's file", async () => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-renewal-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, "acl"), "user ann\ntopic read a/public\n")
  const sources = [{ type: "built_in", path: "" }, { type: "mosquitto", path: join(folder, "acl") }]
  const broker = await start(withTokens({}, { sources }))
  const sender = await broker.connectWith({ sites: "a" }, { clientId: "sender" })
  const client = await broker.connectWith({})
  await client.subscribe("a/#")
  for (const sites of [[], ["a"], []]) {
    await renew(client, await tokenWith({ sites }))
    for (const topic of ["a/secret", "a/public"]) await sender.publish(topic)
    if (sites.length > 0) await client.receive("publish", { topic: "a/secret" })
    await client.receive("publish", { topic: "a/public" })
  }
})

it('a denied subscription ends the connection with when_revoked = "disconnect"', async () => {
  const client = await (await start(withTokens({}, { whenRevoked: "disconnect" }))).connectWith({ sites: "a" })
  await client.subscribe("a/#")
  client.send(authWith(await tokenWith({ sites: "b" })))
  await client.receive("disconnect", { reasonCode: 0x87 })
})

it.each([
  ["another user", () => tokenWith({ name: "bob", id: "pump" }), "for another user"],
  ["another subject", () => tokenWith({ name: "ann", id: "pump", sub: "bob" }), "another sub"],
  ["another issuer", () => tokenWith({ name: "ann", id: "pump", iss: "other" }), "another iss"],
  ["another client id", () => tokenWith({ name: "ann", id: "valve" }), "client id"],
  ["another key", () => tokenWith({ name: "ann", id: "pump" }, hour, otherKey), "signature"],
  ["a past expiry", () => tokenWith({ name: "ann", id: "pump" }, -60), "expired"],
  ["too many bytes", () => tokenWith({ name: "ann", id: "pump", more: "x".repeat(9_000) }), "max_token_length"],
  ["no content", async () => Buffer.alloc(0), ""],
  ["binary content", async () => Buffer.of(0xff, 0, 1), ""]
])("[MQTT5-4.12.1-2] a token with %s ends the connection", async (_, make, reason) => {
  const broker = await start(withTokens({ claimUserName: "name", claimClientId: "id" }))
  const client = await broker.connectWith({ name: "ann", id: "pump" })
  const token = await make()
  client.send(authWith(token))
  await client.receive("disconnect", { reasonCode: 0x87 })
  await client.expectClosed()
  assert.strictEqual(broker.counters.token_renewals_refused_total, 1)
  assert.include(broker.lines.find((line) => line.startsWith("token not renewed")), reason)
  if (token.length > 20) assert.notInclude(broker.lines.join(), token.toString().slice(-20))
})

it("[MQTT5-4.12.0-3] [MQTT5-4.12.0-5] a wrong AUTH, or a second one at a time, is a protocol error", async () => {
  const broker = await start()
  const token = await tokenWith()
  for (
    const packets of [[authWith(token, 0x18)], [authWith(token, 0x19, "other")], [authWith(token), authWith(token)]]
  ) {
    const client = await broker.connectWith({})
    client.send(...packets)
    await client.receive("disconnect", { reasonCode: 0x82 })
  }
})

it("a client that has renewed its token with a new key outlives the old key", async () => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-renewal-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [old, next] = await Promise.all([keyPair("ES256", "old"), keyPair("ES256", "next")])
  const tokenBy = async (key) => Buffer.from(await sign(key, { sub: "ann", exp: 2 ** 32 }, { kid: key.jwk.kid }))
  const jwksFile = join(folder, "jwks.json")
  writeFileSync(jwksFile, JSON.stringify({ keys: [old.jwk, next.jwk] }))
  const { broker, connect } = await start(withTokens({ jwksFile }))
  const client = await connect(5, byMethod(await tokenBy(old)))
  const idle = await connect(5, byMethod(await tokenBy(old), { clientId: "idle" }))
  await renew(client, await tokenBy(next))
  writeFileSync(jwksFile, JSON.stringify({ keys: [next.jwk] }))
  await Effect.runPromise(broker.reload(broker.services.settings))
  await idle.receive("disconnect", { reasonCode: 0x87 })
  await client.ping()
})

it("a client that renews too often has to wait, and stays connected", async () => {
  const broker = await start()
  const { scheduler } = broker.broker.services
  const client = await broker.connectWith({ sites: "a" }, { keepalive: 0 })
  const token = await tokenWith({ sites: "a" })
  const began = scheduler.now
  for (let n = 0; n < 12; n++) await renew(client, token)
  assert.isAtLeast(scheduler.now - began, 1_990)
  assert.isTrue(await mayPublish(client, "a/x"))
})

it("wrong passwords at the same address do not stop a renewal", async () => {
  const broker = await start()
  const client = await broker.connectWith({})
  for (let n = 0; broker.counters.authentications_paused_total === 0; n++) {
    const guesser = await broker.open(5)
    guesser.sendConnect({ clientId: `g${n}`, username: "x", password: Buffer.from(`wrong${n}`) })
    await guesser.receive("connack")
  }
  await renew(client, await tokenWith())
})

describe("while the chain has no result", () => {
  /** A service comes before the tokens in the chain. It knows nobody. */
  const startWithService = async () => {
    const scope = Scope.makeUnsafe()
    onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
    const server = await Effect.runPromise(Scope.provide(TestServer.start(), scope))
    const ignore = { type: "application/json", body: `{"result":"ignore"}` }
    server.reply = () => ignore
    const broker = await start((settings) => ({
      ...withTokens()(settings),
      authentication: { ...settings.authentication, links: ["http", "jwt"], onFailure: "deny", timeoutMillis: 60_000 },
      auth_http: { ...settings.auth_http, authReq: server.url, authReqMethod: "json", timeoutMillis: 60_000 }
    }))
    const client = await broker.connectWith({ sites: "a" })
    const hold = async (token: Buffer) => {
      const { promise: after, resolve } = Promise.withResolvers<void>()
      server.reply = () => ({ ...ignore, after })
      client.send(authWith(token))
      await eventually("the request", () => server.asked.length === 2)
      return resolve
    }
    return { broker, client, hold, ignore, server }
  }

  it("traffic goes on with the old rights", async () => {
    const { client, hold } = await startWithService()
    const respond = await hold(await tokenWith({ sites: "b" }))
    assert.deepStrictEqual([await mayPublish(client, "a/x"), await mayPublish(client, "b/x")], [true, false])
    respond()
    await client.receive("auth", { reasonCode: 0 })
    assert.isTrue(await mayPublish(client, "b/x"))
  })

  it("a reload that withdraws the key refuses the token", async () => {
    const { broker: { broker }, client, hold } = await startWithService()
    const respond = await hold(await tokenWith())
    const { settings } = broker.services
    const secret = Redacted.make(otherKey.privateKey.toString())
    await Effect.runPromise(broker.reload({ ...settings, auth_jwt: { ...settings.auth_jwt, secret } }))
    respond()
    await client.receive("disconnect", { reasonCode: 0x87 })
  })

  it("a failure of the chain keeps the connection, and the broker tries again", async () => {
    const { broker, client, ignore, server } = await startWithService()
    server.reply = () => server.asked.length === 2 ? { status: 500 } : ignore
    await renew(client, await tokenWith())
    assert.lengthOf(server.asked, 3)
    assert.strictEqual(broker.counters.tokens_renewed_total, 1)
  })
})

it("MQTT.js renews its token while messages flow", async () => {
  const broker = await start()
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.broker.addresses[0]?.port}`, {
    ...byMethod(await tokenWith({ sites: "a" })),
    protocolVersion: 5,
    reconnectPeriod: 0
  })
  onTestFinished(() => client.endAsync(true))
  const received: Array<string> = []
  client.on("message", (_, payload) => received.push(String(payload)))
  await client.subscribeAsync("a/#", { qos: 1 })
  const sent = Array.from({ length: 10 }, (_, n) => String(n))
  for (const payload of sent) {
    const renewed = new Promise((resolve) => client.on("packetreceive", ({ cmd }) => cmd === "auth" && resolve(cmd)))
    client._sendPacket(authWith(await tokenWith({ sites: ["a", payload] })))
    await client.publishAsync("a/x", payload, { qos: 1 })
    await renewed
    client.removeAllListeners("packetreceive")
  }
  await client.publishAsync("9/x", "", { qos: 1 })
  await eventually("all messages", () => received.length === sent.length)
  assert.deepStrictEqual(received, sent)
  assert.strictEqual(broker.counters.tokens_renewed_total, sent.length)
})
