// Quotas and the node's limits for connections, sessions, subscriptions and messages, on one node.
import { describe, expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { OwnerRates } from "../../../src/broker/connection/publish/PublishRate.ts"
import { Ledger } from "../../../src/metrics/ledger/Ledger.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { basic } from "../../support/httpBroker.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { stopClock } from "../../support/stopClock.ts"
import type { ConnectOptions, Version } from "../../support/TestClient.ts"
import { changeQuotas, durably, heldBy, login, withQuotas, withTakeovers } from "./quotaSettings.ts"

const start = async (toml: string, change = (same: Settings) => same) => {
  const inner = await startInnerBroker((settings) => change(withTakeovers(withQuotas(toml)(settings))))
  onTestFinished(() => inner.stop())
  const codeOf = async (options: ConnectOptions, version: Version = 5) => {
    const client = await inner.open(version)
    client.sendConnect(options)
    const { reasonCode, returnCode } = await client.receive("connack")
    return reasonCode ?? returnCode
  }
  const logs = (text: string) => until(text, () => inner.lines.some((line) => line.includes(text)))
  const url = `http://127.0.0.1:${inner.broker.httpAddresses[0]?.port}`
  return { ...inner, codeOf, logs, url }
}

const withHttp = (settings: Settings): Settings => ({ ...settings, http: { ...settings.http, enabled: true, port: 0 } })

describe("[quotas]", () => {
  it("has defaults, values for users and exemptions, and workers get parts of a node's quota", () => {
    const settings = withQuotas(`connections = 10\nsubscriptions = 10\nusers = [
      { name = "a.b ü", subscriptions = 100 }, { name = "free", connections = 0 },
      { name = "ops", exempt = true, connections = 50 }]`)(defaultSettings)
    const ledger = new Ledger({ ...settings, node: { ...settings.node, workers: 4 } })
    const quotas = (["key free", "user a.b ü", "user free", "user ops", ""] as const)
      .map((owner) => [ledger.quotaOf("connections", owner), ledger.quotaOf("subscriptions", owner)])
    expect(quotas).toEqual([[10, 3], [10, 25], [Infinity, 3], [50, Infinity], [Infinity, Infinity]])
  })

  it.each([`{ sessions = 1 }`, `{ name = "a" }, { name = "a" }`, `{ name = "a", sessions = -1 }`])(
    "refuses users = [%s]",
    (users) => expect(() => withQuotas(`users = [${users}]`)(defaultSettings)).toThrow()
  )

  it("logs a user with a table whose name is not verified", async () => {
    const { codeOf, logs } = await start(`users = [{ name = "ann", connections = 1 }]`, (settings) => ({
      ...settings,
      authentication: defaultSettings.authentication,
      auth_password_file: defaultSettings.auth_password_file
    }))
    expect(await codeOf({ clientId: "a", username: "ann" })).toBe(0)
    await logs("quotas of a user not applied")
  })
})

describe("a quota", () => {
  it("for connections holds in a burst, and a refused client leaves the session of its id alone", async () => {
    const { broker, codeOf, connect, logs } = await start("connections = 2")
    const bob = await connect(5, login("bob", "b"))
    const codes = await Promise.all(["0", "1", "2", "3", "4"].map((id) => codeOf(login("ann", id))))
    expect(codes.toSorted()).toEqual([0, 0, 0x97, 0x97, 0x97])
    expect(await codeOf(login("ann", "b"), 4)).toBe(3)
    expect(await codeOf({ ...login("bob", "b"), properties: { maximumPacketSize: 6 } })).toBe(0x95)
    await bob.ping()
    expect(broker.counters.quota_exceeded_total).toBe(4)
    await logs(`"limit":"quotas.connections","owner":"user ann"`)
    const replacing = await connect(5, login("ann", String(codes.indexOf(0))))
    await replacing.disconnect()
    expect(await codeOf(login("ann", "next"))).toBe(0)
  })

  it("that is set later counts what exists, deletes nothing, and lets clients resume", async () => {
    const { broker, codeOf, connect } = await start("")
    for (const id of ["1", "2"]) await (await connect(5, durably("ann", id))).disconnect()
    const { sessions } = broker.services.ledger.held
    expect(sessions.byOwner.size).toBe(0)
    await changeQuotas(broker, "sessions = 1")
    expect(await codeOf(login("ann", "3"))).toBe(0x97)
    expect((await connect(5, durably("ann", "1"))).connack.sessionPresent).toBe(true)
    expect(await codeOf(login("ann", "2"))).toBe(0)
    await changeQuotas(broker, "")
    expect(await codeOf(login("ann", "3"))).toBe(0)
    expect(sessions.byOwner.size).toBe(0)
  })

  it("for subscriptions counts all sessions of the owner, and long or deep filters as several", async () => {
    const { broker, connect, logs, url } = await start("subscriptions = 3", withHttp)
    const [one, two] = [await connect(5, login("ann", "1")), await connect(4, login("ann", "2"))]
    expect(await one.subscribe("x".repeat(1_000))).toBe(0x97)
    const deep = "+/".repeat(60)
    expect([await one.subscribe(deep), await two.subscribe("a"), await two.subscribe("b")]).toEqual([0, 0, 0x80])
    expect(await two.subscribe("a", 1)).toBe(1)
    await logs(`"limit":"quotas.subscriptions","owner":"user ann"`)
    one.send({ cmd: "unsubscribe", messageId: 99, unsubscriptions: [deep, "unknown"] })
    await one.receive("unsuback")
    const reading = new AbortController()
    const read = () =>
      fetch(`${url}/api/v1/messages?topic=b&topic=c`, { headers: basic("ann:secret"), signal: reading.signal })
    expect([(await read()).status, (await read()).status, await two.subscribe("b")]).toEqual([200, 503, 0x80])
    reading.abort()
    await until("the reader is released", () => heldBy(broker, "ann")[2] === 1)
  })

  it("for messages counts MQTT and HTTP together", async () => {
    const { broker, connect, logs, url } = await start("message_rate = 2", withHttp)
    const [bob, ann] = [await connect(5, login("bob", "b")), await connect(5, login("ann", "1"))]
    const old = await connect(4, login("ann", "2"))
    await bob.subscribe("t")
    const post = (payload: string) =>
      fetch(`${url}/api/v1/publish`, {
        method: "POST",
        headers: basic("ann:secret"),
        body: JSON.stringify({ topic: "t", payload })
      })
    onTestFinished(stopClock(broker))
    await old.publish("t", "first")
    expect((await post("second")).status).toBe(200)
    const refused = await post("refused")
    expect([refused.status, (await refused.json()).reason_code]).toEqual([429, 0x97])
    await ann.publish("t", "dropped")
    for (const client of [ann, old]) {
      client.send({ cmd: "publish", topic: "t", payload: "refused", qos: 1, messageId: 7, dup: false, retain: false })
    }
    await ann.receive("puback", { reasonCode: 0x97 })
    await old.expectClosed()
    bob.send({ cmd: "publish", topic: "t", payload: "third", qos: 0, dup: false, retain: false })
    expect((await bob.receivePublishes(3)).map(({ payload }) => String(payload))).toEqual(["first", "second", "third"])
    await logs(`"limit":"quotas.message_rate","owner":"user ann"`)
  })

  it("for messages forgets quiet owners, but no debt", () => {
    const ledger = new Ledger(withQuotas("message_rate = 1")(defaultSettings))
    const rates = new OwnerRates({ ledger, counters: new Counters(), log: { about: () => {} } as never })
    rates.take("user greedy", "", 1_000, 0, 0)
    for (let index = 0; index < 5_000; index++) rates.take(`user ${index}`, "", 1, 0, index * 10)
    expect(rates["buckets"].message_rate.byOwner.size).toBeLessThanOrEqual(1_024)
    expect(rates.take("user greedy", "", 1, 0, 50_000)?.waitMillis).toBe(950_000)
  })
})

describe("the owner of a session", () => {
  it("cannot keep a modest one out at the limits of the node, and the API lists both", async () => {
    const inner = await start("", (settings) => ({
      ...settings,
      session: { ...settings.session, maxSessions: 4 },
      router: { ...settings.router, maxSubscriptions: 4 }
    }))
    const { codeOf, connect } = inner
    const eve = await connect(5, login("eve", "0"))
    for (const id of ["1", "2", "3"]) await (await connect(5, durably("eve", id))).disconnect()
    expect([await eve.subscribe("x".repeat(1_000)), await eve.subscribe("y")]).toEqual([0, 0x97])
    expect(await codeOf(login("eve", "4"))).toBe(0x97)
    expect(await (await connect(5, durably("ann", "a"))).subscribe("y")).toBe(0)
    expect([await codeOf(login("bob", "b")), await codeOf(durably("eve", "a"))]).toEqual([0x97, 0x97])

    const list = async (query: string) => (await adminCall(inner, "GET", `/api/v1/owners?${query}`)).body
    const first = { owner: "user eve", connections: 1, sessions: 4, subscriptions: 4 }
    expect(await list("limit=1")).toMatchObject({ truncated: true, owners: [first] })
    expect(await list("owner=user+ann")).toMatchObject({ truncated: false, owners: [{ sessions: 1 }] })
    const ann = await connect(5, durably("ann", "a"))
    await ann.subscribe("y", 1)
    await eve.publish("y", "m".repeat(5_000), { qos: 1 })
    await ann.receive("publish")
    const [largest] = (await list("sort=memory_bytes")).owners
    expect([largest.owner, largest.memory_bytes >= 5_000]).toEqual(["user ann", true])
  })

  it("survives a crash, changes with the user, and is released at the end", async () => {
    const node = await new DurableBroker(withTakeovers).start()
    onTestFinished(() => node.stop())
    await (await node.connect(5, durably("ann", "meter"))).subscribe("a")
    await node.crash()
    const held = () => ["ann", "bob"].map((user) => heldBy(node.broker, user))
    expect(held()).toEqual([[0, 1, 1], [0, 0, 0]])
    const bob = await node.connect(5, durably("bob", "meter"))
    expect(held()).toEqual([[0, 0, 0], [1, 1, 1]])
    node.broker.sessions.get("meter")?.crash(new Error("test"))
    await bob.expectRefused(0x83)
    expect(held()).toEqual([[0, 0, 0], [0, 1, 1]])
    await (await node.connect(5, login("ann", "meter"))).disconnect()
    await until("the session has ended", () => node.broker.sessions.size === 0)
    expect(held()).toEqual([[0, 0, 0], [0, 0, 0]])
  })
})
