// The limits that operators change often apply without a restart.
import { afterEach, assert, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Settings } from "../../src/config/Settings.ts"
import { ReasonCode } from "../../src/mqtt/ReasonCode.ts"
import { eventually } from "../support/eventually.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../support/innerBroker.ts"

let inner: InnerBroker
afterEach(() => inner.stop())

const start = async (change?: (settings: Settings) => Settings) => inner = await startInnerBrokerWithoutStore(change)

const reload = async <Table extends keyof Settings>(table: Table, values: Partial<Settings[Table]>) => {
  const { broker } = inner
  const next = { ...broker.currentSettings, [table]: { ...broker.currentSettings[table], ...values } }
  assert.deepStrictEqual(await Effect.runPromise(broker.reload(next)), { faults: [], need_restart: [] })
}

it.each([["overload", "maxConnections"], ["session", "maxSessions"]] as const)("%s.%s", async (table, limit) => {
  const first = await (await start()).connect(5)
  await reload(table, { [limit]: 1 })
  const second = await inner.open(5)
  second.sendConnect({ clientId: "second" })
  await second.expectConnectRefused(ReasonCode.QuotaExceeded)
  await first.ping()
  await reload(table, { [limit]: 2 })
  await inner.connect(5)
})

it("router.max_subscriptions, also for a client that is connected", async () => {
  const client = await (await start()).connect(5)
  await client.subscribe("a")
  await reload("router", { maxSubscriptions: 1 })
  assert.strictEqual(await client.subscribe("b"), ReasonCode.QuotaExceeded)
  await reload("router", { maxSubscriptions: 0 })
  assert.strictEqual(await client.subscribe("b"), 0)
})

it("retain.max_messages, which keeps the messages above the new limit", async () => {
  const client = await (await start()).connect(5)
  for (const topic of ["a", "b"]) await client.publish(topic, "1", { retain: true, qos: 1 })
  await reload("retain", { maxMessages: 1 })
  client.send({ cmd: "publish", topic: "c", payload: "1", qos: 1, messageId: 9, retain: true, dup: false })
  await client.receive("puback", { reasonCode: ReasonCode.QuotaExceeded })
  assert.sameMembers([...inner.broker.services.retainer.topics()], ["a", "b"])
})

it("retain.max_messages, which keeps a message that was accepted and still waits for the retainer", async () => {
  const client = await (await start()).connect(5)
  const { retainer } = inner.broker.services
  await client.publish("a", "1", { retain: true, qos: 1 })
  await eventually("a is retained", () => retainer.get("a") !== undefined)
  const message = retainer.get("a")
  await client.publish("a", "", { retain: true, qos: 1 })
  await client.publish("b", "1", { retain: true, qos: 1 })
  await eventually("b is retained", () => retainer.get("b") !== undefined)
  assert.isTrue(retainer.store(message))
  retainer.settings = { ...inner.broker.currentSettings.retain, maxMessages: 1 }
  await eventually("a is retained again", () => retainer.get("a") !== undefined)
  assert.sameMembers([...retainer.topics()], ["a", "b"])
})

it("shared.strategy, also for a group that exists", async () => {
  await start()
  const [one, other, publisher] = [await inner.connect(5), await inner.connect(5), await inner.connect(5)]
  for (const member of [one, other]) await member.subscribe("$share/g/t")
  await reload("shared", { strategy: "hash_topic" })
  for (let count = 0; count < 4; count++) await publisher.publish("t")
  const packetsBeforePong = async (member: typeof one) => {
    member.send({ cmd: "pingreq" })
    let count = 0
    while ((await member.next()).cmd === "publish") count++
    return count
  }
  assert.sameMembers([await packetsBeforePong(one), await packetsBeforePong(other)], [0, 4])
})

it("will.max_delay, for the clients that connect afterwards", async () => {
  const watcher = await (await start()).connect(5)
  await watcher.subscribe("gone")
  await reload("will", { maxDelayMillis: 0 })
  const will = { topic: "gone", payload: Buffer.from("x"), properties: { willDelayInterval: 3_600 } }
  const client = await inner.connect(5, { will, properties: { sessionExpiryInterval: 3_600 } })
  client.drop()
  await watcher.receive("publish", { topic: "gone" })
})

it("queue.max_memory", async () => {
  await start()
  await reload("queue", { maxMemoryBytes: 65_536 })
  assert.strictEqual(inner.broker.services.memory.limit, 65_536)
})

it("sys.interval, also if it was 0 at the start", async () => {
  const client = await (await start((usual) => ({ ...usual, sys: { ...usual.sys, intervalMillis: 0 } }))).connect(5)
  await client.subscribe("$SYS/brokers/+/stats/clients/count")
  await reload("sys", { intervalMillis: 86_400_000 })
  await eventually("the actor runs", () => inner.broker.tree().children.some(({ name }) => name === "sys"))
  await reload("sys", { intervalMillis: 100 })
  assert.strictEqual((await client.receive("publish")).payload.toString(), "1")
})
