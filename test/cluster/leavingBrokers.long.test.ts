// A leave that cannot move everything. test/product/state/ has the leave that can.
import { Effect } from "effect"
import { afterEach, expect, it, vi } from "vitest"
import { kafkaSourceDefaults } from "../../src/features/kafka/settings/kafkaSources.ts"
import { messageRuleDefaults } from "../../src/features/messageRules/settings/messageRules.ts"
import { OwnPublisher } from "../../src/library/OwnPublisher.ts"
import { handlers } from "../../src/manage/cluster/handlers.ts"
import { ctlPrincipal } from "../../src/manage/Principal.ts"
import { logChange } from "../../src/manage/server/Handlers.ts"
import { auditKind } from "../../src/manage/support/AuditLog.ts"
import { awaitBatch } from "../../src/store/whenCommitted.ts"
import { withService } from "../features/messageRules/withService.ts"
import { bridgeSettings } from "../support/bridgedBrokers.ts"
import { freePort } from "../support/freePort.ts"
import { sinkDefaults } from "../support/sinkDefaults.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"
import { MessageRulesService } from "../../src/features/messageRules/MessageRulesService.ts"
import { deadLetterKind, pluginStateKind } from "../../src/store/StoredState.ts"
import { KafkaSourcesService } from "../../src/features/kafka/source/KafkaSourcesService.ts"

let cluster: BrokerCluster
afterEach(() => cluster.stop())

/** Each key is a node. Its value has the tables that differ from the defaults. */
const start = async (tablesOf) => {
  cluster = new BrokerCluster((settings) => {
    for (const [name, table] of Object.entries(tablesOf[settings.node.name])) {
      settings[name] = Array.isArray(table) ? table : { ...settings[name], ...table }
    }
    return settings
  })
  const nodes = await cluster.start(...Object.keys(tablesOf))
  for (const { broker } of nodes) broker.clusteredNode.shareSettings(broker.currentSettings)
  const { details } = nodes[0].broker.clusteredNode.introductions
  await until("the settings are known", () => nodes.every(({ name }) => details.get(name)?.settings.size > 0))
  return nodes
}

const leave = ({ broker }, force = false) => Effect.runPromise(broker.clusteredNode.leave([], { force }))
const stateOf = ({ broker }) => broker.clusteredNode.state
const leftover = (kind, reason) => ({ kind, count: 1, reason: expect.stringContaining(reason) })

it("the last node keeps its clients, and leaves only by force", async () => {
  const [a] = await start({ a: { cluster: { peers: [] } } })
  const client = await a.durable("meter")
  expect(await leave(a)).toContainEqual(leftover("sessions", "no other member"))
  await client.subscribe("still/here", 1)
  expect(await leave(a, true)).toContainEqual(leftover("sessions", "no other member"))
  expect(stateOf(a)).toBe("left")
})

it("a node that has left acknowledges no message of the API or the library", async () => {
  const [a] = await start({ a: {}, b: {} })
  const body = JSON.stringify({ topic: "a", payload: "x", qos: 1 })
  const request = { method: "POST", headers: { "content-type": "application/json" }, body }
  const post = () => a.broker.api.handler(new Request("http://localhost/api/v1/publish", request), ctlPrincipal)
  expect((await post()).status).toBe(200)
  await leave(a)
  expect((await post()).status).toBe(503)
  await expect(new OwnPublisher(a.broker).publish("a", "x", { qos: 1 })).rejects.toMatchObject({ reasonCode: 0x9d })
})

it("the audit log moves to a member, with the name of its node", async () => {
  const [a, b] = await start({ a: {}, b: {} })
  await Effect.runPromise(logChange(a.broker, "user added", { user_name: "anna" }))
  expect(await leave(a)).toEqual([])
  const stored = ({ broker }) => Effect.runPromise(broker.engine.readRecords(auditKind, "", 10))
  expect(await stored(a)).toEqual([])
  expect((await stored(b)).map(({ value }) => JSON.parse(Buffer.from(value).toString()))).toMatchObject([
    { node: "a", by: "ctl", action: "user added", fields: { user_name: "anna" } }
  ])
})

it("the plan names the state of plugins", async () => {
  const [{ broker, broker: { services: { journal } } }] = await start({ a: {} })
  await Effect.runPromise(awaitBatch(journal, journal.putRecord(pluginStateKind, "p/count", Buffer.from("1"))))
  const { local } = await Effect.runPromise(handlers(broker).planLeave({ payload: { not_to: [] } }))
  expect(local).toMatchObject([{ kind: "plugin_state", count: 1, lost: true }])
})

it("a member without a disk gets sessions only by force", async () => {
  const [a, b] = await start({ a: {}, b: { store: { durability: "memory" } } })
  await a.durable("meter")
  expect(await leave(a)).toContainEqual(leftover("sessions", "b keeps its data only in memory"))
  expect(await leave(a, true)).toEqual([])
  expect(b.broker.sessions.clientCount).toBe(1)
})

it("a member with a full store gets nothing", async () => {
  const [a, b] = await start({ a: {}, b: {} })
  await a.durable("meter")
  vi.spyOn(b.broker.services.journal.admission, "isOverQuota", "get").mockReturnValue(true)
  await until("a knows it", () => a.remote.parts.stores.full.has("b"))
  expect(await leave(a)).toContainEqual(leftover("sessions", "b has a full store"))
})

it("a node serves clients again after a refusal, and takes the state of another leave", async () => {
  const [a, b] = await start({ a: {}, b: { session: { maxSessions: 1 } } })
  await Promise.all([a.durable("meter"), b.durable("other")])
  expect(await leave(a)).toEqual([leftover("sessions", "session.max_sessions")])
  expect((await a.durable("meter")).connack.sessionPresent).toBe(true)
  await until("b knows it", () => !b.broker.clusteredNode.introductions.details.get("a").isLeaving)
  expect(await leave(b)).toEqual([])
})

it("two nodes that leave at once give everything to the third", async () => {
  const [a, b, c] = await start({ a: {}, b: {}, c: {} })
  for (let serial = 0; serial < 10; serial++) await [a, b][serial % 2].durable(`meter-${serial}`)
  expect(await Promise.all([leave(a), leave(b)])).toEqual([[], []])
  expect(c.broker.sessions.clientCount).toBe(10)
})

it("the last two nodes do not both leave", async () => {
  const [a, b] = await start({ a: {}, b: {} })
  await Promise.all([a.durable("one"), b.durable("two")])
  await Promise.all([leave(a), leave(b)])
  const members = [a, b].filter((node) => stateOf(node) === "member")
  expect(members.reduce((sum, { broker }) => sum + broker.sessions.clientCount, 0)).toBe(2)
})

it("a node stays until another one has its retained message", async () => {
  const [a, b] = await start({ a: { cluster: { takeoverTimeoutMillis: 500 } }, b: {} })
  const refusal = vi.spyOn(b.broker.services.retainer, "storeAccepted").mockReturnValue(false)
  await (await a.connect(5)).publish("state", "on", { qos: 1, retain: true })
  expect(await leave(a)).toContainEqual(leftover("retained", "no member confirms"))
  refusal.mockRestore()
  while (stateOf(a) !== "left") await leave(a)
  expect(b.broker.services.retainer.get("state")).toBeDefined()
})

it("the queue of a bridge does not go to a member without that bridge", async () => {
  const bridges = [bridgeSettings("cloud", `mqtt://127.0.0.1:${await freePort()}`, [{ filter: "plant/#", qos: 1 }])]
  const [a] = await start({ a: { bridges }, b: {} })
  await until("the bridge runs", () => a.broker.sessions.get("bridge:cloud")?.subscriptions?.size === 1)
  await (await a.connect(5)).publish("plant/a", "reading", { qos: 1 })
  expect(await leave(a)).toEqual([leftover("bridge_queues", `no other member has "cloud"`)])
})

it("dead letters of a message rule move", () =>
  withService((_, response) => response.writeHead(400).end(), async (url) => {
    const tables = {
      sinks: [{ ...sinkDefaults, name: "web", type: "http", url }],
      message_rules: [{ ...messageRuleDefaults, name: "copy", sql: `SELECT payload FROM "plant/#"`, sink: "web" }]
    }
    const [a, b] = await start({ a: tables, b: tables })
    const lettersOf = ({ broker }) =>
      broker.extensions.get(MessageRulesService).deadLettersOf("copy").map(({ result }) => result.id)
    await (await a.connect(5)).publish("plant/a", "reading", { qos: 1 })
    await until("the sink has refused it", () => lettersOf(a).length === 1)
    const letters = lettersOf(a)
    expect(await leave(a)).toEqual([])
    expect([lettersOf(a), lettersOf(b)]).toEqual([[], letters])
  }))

it("dead letters of a removed Kafka source move to a member without sources and message rules", async () => {
  const table = { name: "orders", enabled: false, brokers: ["127.0.0.1:9092"], topic: "orders", publishTopic: "orders" }
  const [a, b] = await start({ a: { kafka_sources: [{ ...kafkaSourceDefaults, ...table }] }, b: {} })
  const { currentSettings, extensions } = a.broker
  const letter = { id: "1", at: 1, reason: "too large", clusterId: "c", topic: "orders", partition: 0, offset: 7 }
  extensions.get(KafkaSourcesService).get("orders").letters.add(letter)
  await Effect.runPromise(extensions.get(KafkaSourcesService).apply({ ...currentSettings, kafka_sources: [] }))
  expect(await leave(a)).toEqual([])
  const stored = await Effect.runPromise(b.broker.engine.readRecords(deadLetterKind, "", 2))
  expect(stored.map(({ key }) => key)).toEqual(["kafka:orders/1"])
})

it("a node that has left does not report its former peers as down", async () => {
  cluster = new BrokerCluster()
  const [a] = await cluster.start("a", "b")
  await leave(a)
  await until("the link is closed", () => a.broker.clusteredNode.links.links.size === 0)
  a.broker.monitor.round()
  expect(a.broker.services.log.alerts.active.map(({ kind }) => kind.name)).not.toContain("member_down")
})
