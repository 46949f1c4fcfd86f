// Each dropped delivery leaves an event that names its message, and each event can be joined to that message.
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { withToml } from "../alerts/losing.ts"

const audit = `
[message_rules.audit]
sql = 'SELECT * FROM "t/#", "$events/message_acked", "$events/delivery_dropped"'
sink = "audit"
[sinks.audit]
type = "file"
path = "audit.jsonl"
batch_time = "5ms"
`

const start = async (more = "") => {
  const node = await new DurableBroker(withToml(`${more}\n${audit}`)).start()
  onTestFinished(() => node.stop())
  const rows = (event: string) => {
    const path = join(node.broker.services.settings.node.dataDir, "audit.jsonl")
    const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : []
    return lines.map((line) => JSON.parse(line)).filter((row) => row.event === event)
  }
  const awaitRows = async (event: string, count: number) => {
    await eventually(`${count} rows of ${event}`, () => rows(event).length >= count)
    return rows(event)
  }
  const leave = async (clientId: string) => {
    const client = await node.durable(5, clientId)
    await client.subscribe("t/#", 1)
    await client.disconnect()
    await eventually("the client has left", () => !node.broker.sessions.get(clientId).connected)
  }
  const reasons = (clientId: string) =>
    node.broker.services.log.history.ofClient(clientId)
      .flatMap(({ info }) => info.event === "messages_dropped" ? [info.reason] : [])
  return { awaitRows, leave, node, reasons }
}

it("an acknowledgement names its message, also after a restart, and keeps an id of its own", async () => {
  const { awaitRows, leave, node } = await start()
  for (const clientId of ["one", "two"]) await leave(clientId)
  const publisher = await node.connect(4)
  for (const _ of [1, 2]) await publisher.publish("t/a", "the same", { qos: 1 })
  const [first, second] = (await awaitRows("message.publish", 2)).map(({ id }) => id)
  assert.notStrictEqual(first, second)
  await node.restart()
  for (const clientId of ["one", "two"]) {
    const client = await node.durable(5, clientId)
    for (const packet of await client.receivePublishes(2)) await client.acknowledge(packet)
    await client.ping()
  }
  const acked = await awaitRows("message.acked", 4)
  assert.deepEqual(acked.map(({ message_id }) => message_id), [first, second, first, second])
  assert.strictEqual(new Set([first, second, ...acked.map(({ id }) => id)]).size, 6)
})

it("a full queue on disk names the dropped messages, and not the arriving ones", async () => {
  const { awaitRows, leave, node } = await start("queue.capacity = 3")
  await leave("reader")
  const before = await node.connect(5)
  for (const name of ["a", "b", "c"]) await before.publish(`t/${name}`, "x", { qos: 1 })
  const published = await awaitRows("message.publish", 3)
  await node.restart()
  const after = await node.connect(5)
  for (const name of ["d", "e"]) await after.publish(`t/${name}`, "x", { qos: 1 })
  const dropped = await awaitRows("delivery.dropped", 2)
  assert.deepEqual(
    dropped.map(({ message_id, topic }) => [topic, message_id]),
    published.slice(0, 2).map(({ id, topic }) => [topic, id])
  )
  assert.strictEqual(node.broker.services.counters.deliveries_dropped_queue_full_total, 2)
})

it("[MQTT5-3.3.2-5] an expired message leaves an event", async () => {
  const { awaitRows, leave, node, reasons } = await start()
  await leave("reader")
  const publisher = await node.connect(5)
  await publisher.publish("t/late", "x", { qos: 1, properties: { messageExpiryInterval: 1 } })
  const { scheduler } = node.broker.services
  const expiresBy = scheduler.now + 1_100
  await eventually("the message has expired", () => scheduler.now > expiresBy)
  await (await node.durable(5, "reader")).expectNothing()
  assert.include((await awaitRows("delivery.dropped", 1))[0], { topic: "t/late", reason: "the message has expired" })
  assert.deepEqual(reasons("reader"), ["the message has expired"])
})

it.each([[1, "puback", "t/#"], [2, "pubrec", "t/#"], [1, "puback", "$share/g/t/#"]] as const)(
  "[MQTT5-4.4.0-2] a message with QoS %i that a %s rejects is counted, for %s",
  async (qos, cmd, filter) => {
    const { awaitRows, node, reasons } = await start()
    const reader = await node.durable(5, "reader")
    await reader.subscribe(filter, qos)
    await (await node.connect(5)).publish("t/order", "17", { qos })
    reader.send({ cmd, messageId: (await reader.receive("publish")).messageId, reasonCode: 0x99 })
    const reason = "the client rejected it (Payload Format Invalid)"
    assert.include((await awaitRows("delivery.dropped", 1))[0], { topic: "t/order", clientid: "reader", reason })
    assert.deepEqual(reasons("reader"), [reason])
    assert.strictEqual(node.broker.services.counters.deliveries_dropped_rejected_total, 1)
  }
)
