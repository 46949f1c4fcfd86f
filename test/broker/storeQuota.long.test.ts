// A store that is as large as `store.max_size` lets it be: new messages are refused, what is there is delivered, and then there is room again.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { DurableBroker } from "../support/durableBroker.ts"
import { publishBytes } from "../support/packets.ts"
import type { TestClient } from "../support/TestClient.ts"

let broker: DurableBroker
beforeEach(async () => {
  // With the automatic capacity, the queues would give way.
  broker = new DurableBroker((settings) => ({
    ...settings,
    queue: { ...settings.queue, capacity: 1_000 },
    store: { ...settings.store, maxBytes: 1024 * 1024 }
  }))
  await broker.start()
})
afterEach(() => broker.stop())

const large = "x".repeat(20_000)

/** Publishes until a message is refused; how many were taken. */
const fill = async (publisher: TestClient, payload = large): Promise<number> => {
  for (let messageId = 1; messageId < 1_000; messageId++) {
    publisher.send(publishBytes(5, 0x32, "q", { messageId, payload }))
    const { reasonCode } = await publisher.receive("puback", { messageId })
    if (reasonCode === 0x97) return messageId - 1
    assert.strictEqual(reasonCode, 0)
  }
  return assert.fail("nothing was refused")
}

describe("a store that has reached store.max_size", () => {
  it("refuses new messages, delivers those that it has, and takes messages again when there is room", async () => {
    const absent = await broker.durable(5, "s")
    await absent.subscribe("q", 1)
    await absent.disconnect()
    const publisher = await broker.connect(5, { clientId: "p" })
    const taken = await fill(publisher)
    assert.isAbove(taken, 40)
    assert.isBelow(taken, 60)
    const { counters } = broker.broker
    assert.strictEqual(counters.store_quota_reached_total, 1)
    // MQTT 3.1.1 has no way to say it.
    const old = await broker.connect(4, { clientId: "old" })
    old.send(publishBytes(4, 0x32, "q", { messageId: 1, payload: large }))
    await old.expectClosed()
    // What nobody stores goes on.
    await publisher.publish("nobody", "x", { qos: 1 })
    const back = await broker.durable(5, "s")
    for (let count = 0; count < taken; count++) await back.acknowledge(await back.receive("publish", { topic: "q" }))
    while (broker.broker.services.journal.admission.isOverQuota) await publisher.ping()
    await publisher.publish("q", "again", { qos: 1 })
    await back.receive("publish", { payload: "again" })
    assert.strictEqual(counters.store_quota_reached_total, 1)
  })

  it("gets its room back again and again from small messages, beside a sleeping client", async () => {
    for (const [clientId, filter] of [["sleeper", "old"], ["s", "#"]] as const) {
      const absent = await broker.durable(5, clientId)
      await absent.subscribe(filter, 1)
      await absent.disconnect()
    }
    const publisher = await broker.connect(5, { clientId: "p" })
    await publisher.publish("old", "one", { qos: 1 })
    for (const round of [1, 2, 3]) {
      const taken = await fill(publisher, "x".repeat(2_000))
      assert.isAbove(taken, 300)
      const back = await broker.durable(5, "s")
      if (round === 1) await back.acknowledge(await back.receive("publish", { topic: "old" }))
      for (let count = 0; count < taken; count++) await back.acknowledge(await back.receive("publish", { topic: "q" }))
      while (broker.broker.services.journal.admission.isOverQuota) await publisher.ping()
      await back.disconnect()
      assert.isAtLeast(broker.broker.counters.store_quota_reached_total, round)
    }
    await (await broker.durable(5, "sleeper")).receive("publish", { payload: "one" })
  })

  it("keeps no new retained message, and deletes one that is asked for", async () => {
    const publisher = await broker.connect(5, { clientId: "p" })
    await publisher.publish("kept", "x", { qos: 1, retain: true })
    const absent = await broker.durable(5, "s")
    await absent.subscribe("q", 1)
    await absent.disconnect()
    await fill(publisher)
    publisher.send(publishBytes(5, 0x33, "new", { messageId: 1, payload: "x" }))
    await publisher.receive("puback", { messageId: 1, reasonCode: 0x97 })
    await publisher.publish("new", "x", { retain: true })
    await publisher.publish("kept", "", { qos: 1, retain: true })
    const reader = await broker.connect(5, { clientId: "r" })
    await reader.subscribe("+", 0)
    await reader.expectNothing()
  })
})
