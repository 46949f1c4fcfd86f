// Clients that do not read or acknowledge cost others nothing, and replays leave room for live messages.
import { afterEach, assert, it } from "@effect/vitest"
import { connect } from "node:net"
import { onTestFinished } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { memoryByOwner } from "../../src/manage/owners/handlers.ts"
import { payloads, publishAll, withStream } from "./stream/reading.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { connectBytes, subscribeBytes } from "../support/packets.ts"

const MIB = 1024 * 1024
const owner = "address 127.0.0.1"

let node: DurableBroker
afterEach(() => node.stop())

const start = async (maxMemoryBytes: number, writeHighWatermarkBytes = 0) => {
  const change = (all: Settings) =>
    withStream()({
      ...all,
      store: { ...all.store, durability: "memory" },
      connection: { ...all.connection, writeHighWatermarkBytes },
      queue: { ...all.queue, maxMemoryBytes }
    })
  node = await new DurableBroker(change).start()
  return node.connect(5)
}

const memoryOfOwner = () => memoryByOwner(node.broker.services).get(owner) ?? 0

/** Subscribes, and reads nothing. */
const silentReader = (clientId: string, filter: string) => {
  const socket = connect(node.broker.addresses[0]?.port ?? 0, "127.0.0.1").on("error", () => {}).pause()
  onTestFinished(() => void socket.destroy())
  socket.write(Buffer.concat([connectBytes(4, { clientId }), subscribeBytes(4, filter)]))
  return socket
}

it("full sockets delay neither history nor retained messages of others, and a paused replay goes on", async () => {
  const publisher = await start(2 * MIB)
  const picture = "p".repeat(200_000)
  await publisher.publish("t/a", picture, { qos: 1, retain: true })
  await publisher.publish("t/b", "21.5", { qos: 1, retain: true })
  const { memory } = node.broker.services
  memory.limit = Infinity
  await publisher.publish("large", Buffer.alloc(12 * MIB), { qos: 1, retain: true })
  memory.limit = 2 * MIB
  const silent = silentReader("silent", "large")
  await eventually("a full socket", () => memoryOfOwner() > MIB)
  for (const filter of ["t/#", "$s/earliest/t/#"]) {
    const modest = await node.connect(5)
    await modest.subscribe(filter, 1)
    assert.sameMembers([...await payloads(modest, 2)], [picture, "21.5"])
  }
  const [waiting, late] = [await node.connect(5), await node.connect(5)]
  await waiting.subscribe("large")
  await waiting.expectNothing()
  silent.destroy()
  await waiting.receive("publish", { topic: "large" })
  // A newer message replaces the one that waits.
  await eventually("empty sockets", () => memoryOfOwner() === 0)
  const again = silentReader("silent", "large")
  await eventually("a full socket", () => memoryOfOwner() > MIB)
  await late.subscribe("large")
  await late.expectNothing()
  await publisher.publish("large", "new", { qos: 1, retain: true })
  await late.receive("publish", { payload: "new" })
  again.destroy()
  await eventually("empty sockets", () => memoryOfOwner() === 0)
  await late.expectNothing()
})

it("readers of a stream that do not acknowledge take bounded memory, and no message of others", async () => {
  const publisher = await start(MIB)
  await publishAll(publisher, "t/a", Array.from({ length: 32 }, () => "x".repeat(100_000)))
  const { memory } = node.broker.services
  for (let index = 0; index < 4; index++) await (await node.connect(5)).subscribe("$s/earliest/t/#", 1)
  await eventually("full memory", () => memory.isFull)
  const modest = await node.connect(5, { properties: { receiveMaximum: 1 } })
  await modest.subscribe("small", 1)
  const numbers = Array.from({ length: 200 }, (_, index) => `${index}`)
  await publishAll(publisher, "small", numbers)
  assert.deepStrictEqual(await payloads(modest, 200), numbers)
  assert.isBelow(memory.used, 1.5 * MIB)
})

it("a replay that fills the socket leaves bounded room for live messages with QoS 0", async () => {
  const publisher = await start(0, MIB)
  await publisher.publish("video", Buffer.alloc(12 * MIB), { qos: 1, retain: true })
  silentReader("reader", "video")
  await eventually("a full socket", () => memoryOfOwner() > MIB)
  await publishAll(publisher, "video", ["1", "2"])
  await publisher.ping()
  const { counters } = node.broker
  assert.deepStrictEqual([counters.messages_sent_qos0_total, counters.deliveries_dropped_congested_total], [3, 0])
  for (let sent = 0; counters.deliveries_dropped_congested_total === 0; sent++) {
    assert.isBelow(sent, 12)
    await publisher.publish("video", Buffer.alloc(MIB), { qos: 1 })
  }
})

it("quotas.queued_bytes counts stored messages after a restart, and refuses only new ones", async () => {
  let queued_bytes = 35_000
  node = await new DurableBroker((all) => ({ ...all, quotas: { ...all.quotas, queued_bytes } })).start()
  for (const clientId of ["a", "b"]) {
    const client = await node.durable(5, clientId)
    await client.subscribe(clientId, 1)
    await client.disconnect()
  }
  const texts = ["1", "2", "3", "4"].map((text) => text.repeat(10_000))
  await publishAll(await node.connect(5), "a", texts)
  await eventually("a refusal", () => node.broker.counters.quota_exceeded_total === 1)
  queued_bytes = 15_000
  await node.restart()
  const tally = node.broker.services.ledger.held.queued_bytes
  assert.closeTo(tally.of(owner), 30_000, 500)
  await publishAll(await node.connect(5), "b", ["refused"])
  await eventually("a refusal", () => node.broker.counters.quota_exceeded_total === 1)
  await (await node.durable(5, "b")).expectNothing()
  const client = await node.durable(5, "a")
  assert.deepStrictEqual(await payloads(client, 3), texts.slice(0, 3))
  await client.expectNothing()
  assert.isEmpty(tally.byOwner)
})
