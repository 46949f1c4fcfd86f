// Messages that wait for clients have a bound in bytes, for each session and for the memory of the node.
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

const KIB = 1024
const withQueue = (queue: Partial<Settings["queue"]>) => (settings: Settings): Settings => ({
  ...settings,
  queue: { ...settings.queue, ...queue }
})

let durable: DurableBroker | undefined
let inner: InnerBroker | undefined
afterEach(async () => {
  await durable?.stop()
  await inner?.stop()
  durable = inner = undefined
})

const away = { clientId: "away", clean: false }
const payloadOf = (index: number) => String(index).padStart(10 * KIB, "-")

it("the memory does not grow with the messages of absent clients, and a full queue keeps its newest", async () => {
  const broker = durable = await new DurableBroker(withQueue({ capacity: 600 })).start()
  const large = (index: number) => String(index).padStart(200 * KIB, "-")
  const client = await broker.durable(5, "away")
  await client.subscribe("q", 1)
  await client.disconnect()
  const publisher = await broker.connect(5, { clientId: "p" })
  let most = 0
  for (let index = 0; index < 650; index++) {
    await publisher.publish("q", large(index), { qos: 1 })
    most = Math.max(most, broker.broker.services.memory.used)
  }
  expect(most).toBeLessThan(66 * KIB * KIB)
  const again = await broker.durable(5, "away")
  for (let index = 50; index < 650; index++) {
    const publish = await again.receive("publish")
    expect(publish.payload.toString() === large(index), `message ${index}`).toBe(true)
    await again.acknowledge(publish)
  }
  await again.expectNothing()
})

describe("queue.max_memory", () => {
  it("leaves the messages of durable sessions on disk, and loses none of them", async () => {
    const broker = durable = await new DurableBroker(withQueue({ maxMemoryBytes: 100 * KIB })).start()
    for (const clientId of ["a", "b"]) {
      const client = await broker.durable(5, clientId)
      await client.subscribe(`${clientId}/#`, 1)
      await client.disconnect()
    }
    const publisher = await broker.connect(5, { clientId: "p" })
    const { memory } = broker.broker.services
    let most = 0
    for (let index = 0; index < 60; index++) {
      for (const clientId of ["a", "b"]) await publisher.publish(`${clientId}/1`, payloadOf(index), { qos: 1 })
      most = Math.max(most, memory.used)
    }
    expect(most).toBeLessThan(150 * KIB)
    expect(broker.broker.counters.queues_left_on_disk_total).toBeGreaterThan(1)
    for (const clientId of ["a", "b"]) {
      const client = await broker.durable(5, clientId)
      for (let index = 0; index < 60; index++) {
        await client.acknowledge(await client.receive("publish", { payload: payloadOf(index) }))
      }
      await client.expectNothing()
      await client.disconnect()
    }
    expect(broker.broker.counters.deliveries_dropped_queue_full_total).toBe(0)
    expect(memory.used).toBe(0)
  })

  it("keeps exchanges that are under way: the client gets the same packet identifiers again", async () => {
    const broker = durable = await new DurableBroker(withQueue({ maxMemoryBytes: 100 * KIB })).start()
    const first = await broker.durable(5, "s")
    await first.subscribe("q/#", 2)
    const publisher = await broker.connect(5, { clientId: "p" })
    for (let index = 0; index < 3; index++) await publisher.publish("q/1", payloadOf(index), { qos: 2 })
    const sent = [await first.receive("publish"), await first.receive("publish"), await first.receive("publish")]
    const identifiers = sent.map(({ messageId }) => messageId)
    first.send({ cmd: "pubrec", messageId: identifiers[0] ?? 0 })
    await first.receive("pubrel")
    first.drop()
    for (let index = 3; index < 30; index++) await publisher.publish("q/1", payloadOf(index), { qos: 2 })
    expect(broker.broker.counters.queues_left_on_disk_total).toBeGreaterThan(0)
    const again = await broker.durable(5, "s", { properties: { receiveMaximum: 1 } })
    expect((await again.receive("pubrel")).messageId).toBe(identifiers[0])
    again.send({ cmd: "pubcomp", messageId: identifiers[0] ?? 0 })
    for (let index = 1; index < 30; index++) {
      const publish = await again.receive("publish", { payload: payloadOf(index) })
      if (index < 3) expect([publish.messageId, publish.dup]).toEqual([identifiers[index], true])
      await again.acknowledge(publish)
    }
    await again.expectNothing()
  })

  it("drops messages that are in no store by the policy of the queue, and the log names the setting and the client", async () => {
    inner = await startInnerBroker((settings) =>
      withQueue({ maxMemoryBytes: 100 * KIB })({ ...settings, store: { ...settings.store, durability: "memory" } })
    )
    const small = await inner.connect(4, { clientId: "small", clean: false })
    await small.subscribe("small", 1)
    await small.disconnect()
    const client = await inner.connect(4, away)
    await client.subscribe("q/#", 1)
    await client.disconnect()
    const publisher = await inner.connect(4, { clientId: "p" })
    await publisher.publish("small", "kept", { qos: 1 })
    for (let index = 0; index < 60; index++) await publisher.publish("q/1", payloadOf(index), { qos: 1 })
    expect(inner.broker.services.memory.used).toBeLessThan(150 * KIB)
    // The last PUBACK can leave before the turn in which the session drops messages.
    await publisher.ping()
    const dropped = inner.broker.counters.deliveries_dropped_queue_full_total
    expect(dropped).toBeGreaterThan(40)
    const line = inner.lines.find((one) => one.includes("queue full"))
    expect(line).toContain('"limit":"queue.max_memory"')
    expect(line).toContain('"client_id":"away"')
    const again = await inner.connect(4, away)
    for (let index = dropped; index < 60; index++) {
      await again.acknowledge(await again.receive("publish", { payload: payloadOf(index) }))
    }
    // A session that holds little loses nothing for one that holds much.
    await (await inner.connect(4, { clientId: "small", clean: false })).receive("publish", { payload: "kept" })
  })
})

describe("queue.max_bytes", () => {
  it.each(["fsync", "memory"] as const)(
    "bounds each session by the policy of its queue, durability %s",
    async (durability) => {
      inner = await startInnerBroker((settings) =>
        withQueue({ maxBytes: 64 * KIB })({ ...settings, store: { ...settings.store, durability } })
      )
      const client = await inner.connect(4, away)
      await client.subscribe("q/#", 1)
      await client.disconnect()
      const publisher = await inner.connect(4, { clientId: "p" })
      for (let index = 0; index < 20; index++) await publisher.publish("q/1", payloadOf(index), { qos: 1 })
      await publisher.ping() // The last PUBACK can leave before the turn in which the session drops a message.
      expect(inner.broker.counters.deliveries_dropped_queue_full_total).toBe(14)
      expect(inner.lines.find((one) => one.includes("queue full"))).toContain('"limit":"queue.max_bytes"')
      const again = await inner.connect(4, away)
      for (let index = 14; index < 20; index++) {
        await again.acknowledge(await again.receive("publish", { payload: payloadOf(index) }))
      }
      await again.expectNothing()
    }
  )

  it("counts the messages that were stored before a restart", async () => {
    const broker = durable = await new DurableBroker(withQueue({ maxBytes: 64 * KIB, whenFull: "drop_newest" })).start()
    const client = await broker.durable(5, "away")
    await client.subscribe("q/#", 1)
    await client.disconnect()
    const publishFour = async () => {
      const publisher = await broker.connect(5, { clientId: "p" })
      for (let index = 0; index < 4; index++) await publisher.publish("q/1", payloadOf(index), { qos: 1 })
      await publisher.disconnect()
    }
    await publishFour()
    await broker.restart()
    await publishFour()
    expect(broker.broker.counters.deliveries_dropped_queue_full_total).toBe(2)
  })
})
