// What a session sends, and when: exchanges, the window, the queue, reconnects. Packets are checked as the client reads
// them.
import { assert, describe, it } from "@effect/vitest"
import { described, receivingClient } from "./receivingClient.ts"

describe("Outgoing: exchanges", () => {
  it("[MQTT-4.3.1-1] QoS 0 goes once, with DUP 0 and without an identifier", () => {
    const client = receivingClient()
    client.deliver("a", 0)
    assert.deepStrictEqual(described(client.turn()), ["a qos0"])
    assert.deepStrictEqual(client.turn(), [])
    assert.strictEqual(client.outgoing.pending, 0)
  })

  it("[MQTT-4.3.2-1] QoS 1 is pending until PUBACK; its identifier is free after it", () => {
    const client = receivingClient()
    client.deliver("a", 1)
    client.deliver("b", 1)
    assert.deepStrictEqual(described(client.turn()), ["a qos1 #1", "b qos1 #2"])
    client.acknowledge("puback", 1)
    assert.strictEqual(client.outgoing.pending, 1)
    assert.isUndefined(client.outgoing.inflight.get(1))
    client.acknowledge("puback", 2)
    assert.strictEqual(client.outgoing.pending, 0)
    assert.strictEqual(client.memory.used, 0)
  })

  it("[MQTT-4.3.3-1] QoS 2 takes PUBREC, PUBREL and PUBCOMP, and the message goes once", () => {
    const client = receivingClient()
    client.deliver("a", 2)
    assert.deepStrictEqual(described(client.turn()), ["a qos2 #1"])
    client.acknowledge("pubcomp", 1)
    assert.strictEqual(client.outgoing.pending, 1, "PUBCOMP without PUBREC ends nothing")
    client.acknowledge("pubrec", 1)
    assert.deepStrictEqual(described(client.turn()), ["pubrel #1"])
    assert.strictEqual(client.memory.used, 0, "after PUBREC only the identifier is kept")
    client.acknowledge("pubrec", 1)
    assert.deepStrictEqual(described(client.turn()), ["pubrel #1"], "a client that asks again gets PUBREL again")
    client.acknowledge("pubcomp", 1)
    assert.strictEqual(client.outgoing.pending, 0)
  })

  it("[MQTT5-4.4.0-2] a PUBREC with an error ends the exchange, without PUBREL", () => {
    const client = receivingClient()
    client.deliver("a", 2)
    client.turn()
    client.acknowledge("pubrec", 1, 0x97)
    assert.deepStrictEqual(client.turn(), [])
    assert.strictEqual(client.outgoing.pending, 0)
  })

  it("acknowledgements of what was never sent change nothing; PUBREC gets PUBREL with 0x92", () => {
    const client = receivingClient({ receiveMaximum: 1 })
    client.deliver("a", 1)
    client.deliver("b", 1)
    client.turn()
    client.acknowledge("puback", 2)
    client.acknowledge("pubcomp", 1)
    assert.strictEqual(client.outgoing.pending, 2)
    client.acknowledge("pubrec", 7)
    const [ack] = client.turn()
    assert.deepInclude(ack, { cmd: "pubrel", messageId: 7, reasonCode: 0x92 })
  })
})

describe("Outgoing: the window", () => {
  it("[MQTT5-3.3.4-9] no more than Receive Maximum is unacknowledged; the rest follows in its order", () => {
    const client = receivingClient({ receiveMaximum: 2 })
    for (const payload of ["a", "b", "c", "d"]) client.deliver(payload, 1)
    assert.deepStrictEqual(described(client.turn()), ["a qos1 #1", "b qos1 #2"])
    client.acknowledge("puback", 2)
    assert.deepStrictEqual(described(client.turn()), ["c qos1 #3"])
    client.acknowledge("puback", 1)
    client.acknowledge("puback", 3)
    assert.deepStrictEqual(described(client.turn()), ["d qos1 #4"])
  })

  it.each([[65_535, 32], [20, 20], [100, 100], [65_534, 1_024]])(
    "by default, a Receive Maximum of %i gives a window of %i",
    (receiveMaximum, window) => {
      const client = receivingClient({ receiveMaximum })
      for (let index = 0; index < 1_100; index++) client.deliver("a", 1)
      assert.lengthOf(client.turn(), window)
    }
  )

  /** After each pause, the client acknowledges all that it has got, `gapMillis` apart. Returns its windows. */
  const windowsOf = (client: ReturnType<typeof receivingClient>, gapMillis: number, pauseMillis = 1_000) => {
    for (let index = 0; index < 3_000; index++) client.deliver("a", 1)
    let [got, now] = [client.turn(), 0]
    return Array.from({ length: 5 }, () => {
      const window = got
      now += pauseMillis
      got = window.flatMap(({ messageId = 0 }) => {
        client.setTime(now += gapMillis)
        client.acknowledge("puback", messageId)
        return client.turn()
      })
      return window.length
    })
  }

  it("the automatic window grows for a client that acknowledges in batches, until it connects again", () => {
    const client = receivingClient({ version: 4 })
    assert.deepStrictEqual(windowsOf(client, 0.1), [32, 128, 512, 1_024, 1_024])
    client.connect()
    assert.lengthOf(client.turn(), 32)
  })

  it.each([87, 110, 175])("it grows on a long link whose TCP segments arrive %i ms apart", (gapMillis) => {
    const client = receivingClient({ version: 4 })
    for (let index = 0; index < 200; index++) client.deliver("a", 1)
    const got = client.turn().flatMap(({ messageId = 0 }, index) => {
      client.setTime(600 + Math.floor(index / 11) * gapMillis)
      client.acknowledge("puback", messageId)
      return client.turn()
    })
    assert.lengthOf(got, 128)
  })

  it.each([
    ["a device that reads slowly", {}, 20, 1_000, 32],
    ["a device that pauses after each message", {}, 500, 0, 32],
    ["a client that acknowledges at once", {}, 0.1, 0, 32],
    ["a Receive Maximum", { receiveMaximum: 40 }, 0.1, 1_000, 40],
    ["session.max_inflight", { session: { maxInflight: 32 } }, 0.1, 1_000, 32]
  ])("the window stays for %s", (_, options, gapMillis, pauseMillis, window) => {
    assert.deepStrictEqual(windowsOf(receivingClient(options), gapMillis, pauseMillis), Array(5).fill(window))
  })

  it("a large window releases its slots when it is empty, and works afterwards", () => {
    const client = receivingClient({ receiveMaximum: 100 })
    for (let index = 0; index < 100; index++) client.deliver("a", 1)
    client.turn()
    client.memory.tick(0)
    assert.strictEqual(client.memory.largeWindows.size, 1)
    for (let identifier = 1; identifier <= 100; identifier++) client.acknowledge("puback", identifier)
    client.memory.tick(60_000)
    assert.deepStrictEqual([client.memory.largeWindows.size, client.outgoing.pending], [0, 0])
    client.deliver("b", 1)
    assert.deepStrictEqual(described(client.turn()), ["b qos1 #101"])
  })

  it("session.max_inflight holds where the client would take more", () => {
    const client = receivingClient({ session: { maxInflight: 1 } })
    client.deliver("a", 2)
    client.deliver("b", 2)
    assert.deepStrictEqual(described(client.turn()), ["a qos2 #1"])
    client.acknowledge("pubrec", 1)
    assert.deepStrictEqual(described(client.turn()), ["pubrel #1"], "an exchange counts until PUBCOMP")
    client.acknowledge("pubcomp", 1)
    assert.deepStrictEqual(described(client.turn()), ["b qos2 #2"])
  })

  it("[MQTT5-4.9.0-2] QoS 0 goes while the window is full", () => {
    const client = receivingClient({ receiveMaximum: 1 })
    client.deliver("a", 1)
    client.deliver("b", 1)
    client.deliver("c", 0, { topic: "other" })
    assert.deepStrictEqual(described(client.turn()), ["a qos1 #1", "c qos0"])
  })
})

describe("Outgoing: the queue", () => {
  const remaining = (whenFull: "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest") => {
    const client = receivingClient({ queue: { capacity: 3, whenFull } })
    client.disconnect()
    client.deliver("a", 1)
    client.deliver("b", 0)
    for (const payload of ["c", "d", "e"]) client.deliver(payload, 1)
    assert.strictEqual(client.outgoing.queue.size, 3)
    assert.strictEqual(client.counters.deliveries_dropped_queue_full_total, 2)
    client.connect()
    return described(client.turn()).map((text) => text[0]).join("")
  }

  it("a full queue drops what its policy says, and counts it", () => {
    assert.strictEqual(remaining("drop_oldest_qos0_first"), "cde")
    assert.strictEqual(remaining("drop_oldest"), "cde")
    assert.strictEqual(remaining("drop_newest"), "abc")
  })

  it("drop_oldest_qos0_first keeps QoS 1 as long as there is QoS 0", () => {
    const client = receivingClient({ queue: { capacity: 2, whenFull: "drop_oldest_qos0_first" } })
    client.disconnect()
    client.deliver("a", 1)
    client.deliver("b", 0)
    client.deliver("c", 1)
    client.connect()
    assert.deepStrictEqual(described(client.turn()), ["a qos1 #1", "c qos1 #2"])
  })

  it("queue.max_bytes bounds the queue too, but for its last message", () => {
    const client = receivingClient({ queue: { maxBytes: 1_000 } })
    client.disconnect()
    client.deliver("a".repeat(600), 1)
    client.deliver("b".repeat(600), 1)
    assert.strictEqual(client.outgoing.queue.size, 1)
    client.deliver("c".repeat(2_000), 1)
    assert.strictEqual(client.outgoing.queue.size, 1)
    client.connect()
    assert.deepStrictEqual(described(client.turn()), [`${"c".repeat(2_000)} qos1 #1`])
  })

  it("without queue.store_qos0 QoS 0 is not kept for a client that is away", () => {
    const client = receivingClient({ queue: { storeQoS0: false } })
    client.disconnect()
    client.deliver("a", 0)
    client.connect()
    assert.deepStrictEqual(client.turn(), [])
    assert.strictEqual(client.counters.deliveries_dropped_offline_qos0_total, 1)
  })

  it("while the socket is full, QoS 0 waits in order with the other messages", () => {
    const client = receivingClient()
    client.setCongested(true)
    for (const [payload, qos] of [["a", 0], ["b", 1], ["c", 0]] as const) client.deliver(payload, qos)
    assert.deepStrictEqual(client.turn(), [])
    client.setCongested(false)
    client.deliver("d", 0)
    assert.deepStrictEqual(described(client.turn()), ["a qos0", "b qos1 #1", "c qos0", "d qos0"])
  })

  it.each(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"] as const)(
    "QoS 0 costs a connected client no message with QoS 1: %s",
    (whenFull) => {
      const client = receivingClient({ queue: { capacity: 2, whenFull } })
      client.setCongested(true)
      for (const [payload, qos] of [["a", 1], ["b", 0], ["c", 1], ["d", 0]] as const) client.deliver(payload, qos)
      client.setCongested(false)
      assert.deepStrictEqual(described(client.turn()), ["a qos1 #1", "c qos1 #2"])
      assert.strictEqual(client.counters.deliveries_dropped_queue_full_total, 2)
    }
  )

  it("above an explicit connection.write_high_watermark, QoS 0 is dropped and QoS 1 waits", () => {
    const client = receivingClient({ writeHighWatermark: 1_000 })
    client.setCongested(true)
    client.deliver("a", 0)
    client.deliver("b", 1)
    assert.deepStrictEqual(client.turn(), [])
    assert.strictEqual(client.counters.deliveries_dropped_congested_total, 1)
    client.setCongested(false)
    assert.deepStrictEqual(described(client.turn()), ["b qos1 #1"])
  })
})

describe("Outgoing: reconnect", () => {
  it("[MQTT-4.4.0-1] [MQTT-3.3.1-1] what is unacknowledged goes again, in its order, with DUP and its identifier; then the queue", () => {
    const client = receivingClient()
    client.deliver("a", 1)
    client.deliver("b", 2)
    client.deliver("c", 2)
    client.deliver("d", 1)
    client.turn()
    client.acknowledge("pubrec", 2)
    client.turn()
    client.disconnect()
    client.deliver("e", 1)
    client.connect()
    assert.deepStrictEqual(described(client.turn()), [
      "a qos1 #1 dup",
      "pubrel #2",
      "c qos2 #3 dup",
      "d qos1 #4 dup",
      "e qos1 #5"
    ])
    assert.strictEqual(client.counters.deliveries_resent_total, 4)
    assert.deepStrictEqual(client.turn(), [], "once a connection")
  })

  it("[MQTT5-3.3.4-10] PUBREL does not wait for room in a smaller window", () => {
    const client = receivingClient({ receiveMaximum: 2 })
    client.deliver("a", 1)
    client.deliver("b", 2)
    client.turn()
    client.acknowledge("pubrec", 2)
    client.turn()
    client.connect()
    client.setCongested(true)
    assert.deepStrictEqual(described(client.turn()), ["pubrel #2"])
    client.setCongested(false)
    assert.deepStrictEqual(described(client.turn()), ["a qos1 #1 dup"])
  })
})

describe("Outgoing: messages that do not go", () => {
  it("[MQTT5-3.1.2-24] [MQTT5-3.1.2-25] a packet larger than the client takes is dropped as if it had been sent", () => {
    const client = receivingClient({ maximumPacketSize: 100 })
    const large = "x".repeat(100)
    client.deliver(large, 0)
    client.deliver(large, 1)
    client.deliver(large, 2)
    client.deliver("a", 1)
    const packets = client.turn()
    assert.deepStrictEqual(described(packets).map((text) => text.slice(0, 6)), ["a qos1"])
    assert.strictEqual(client.counters.deliveries_dropped_too_large_total, 3)
    assert.strictEqual(client.outgoing.pending, 1)
  })

  it("[MQTT5-3.3.2-5] [MQTT-3.3.2-6] a message that expires in the queue is dropped; others say how long they have left", () => {
    const client = receivingClient()
    client.disconnect()
    client.deliver("a", 1, { expirySeconds: 5 })
    client.deliver("b", 1, { expirySeconds: 60 })
    client.setTime(10_000)
    client.connect()
    const packets = client.turn()
    assert.deepStrictEqual(described(packets), ["b qos1 #1"])
    assert.strictEqual(packets[0]?.cmd === "publish" && packets[0].properties?.messageExpiryInterval, 50)
    assert.strictEqual(client.counters.deliveries_dropped_expired_total, 1)
  })

  it("[MQTT5-4.3.3-7] what was sent once goes again although it has expired meanwhile", () => {
    const client = receivingClient()
    client.deliver("a", 2, { expirySeconds: 5 })
    client.turn()
    client.setTime(10_000)
    client.connect()
    assert.deepStrictEqual(described(client.turn()), ["a qos2 #1 dup"])
  })
})

it("an absent client gives up large messages in flight for memory, and gets PUBREL for QoS 2", () => {
  const client = receivingClient()
  for (const qos of [1, 2] as const) client.deliver("x".repeat(100_000), qos)
  client.turn()
  client.memory.limit = 50_000
  client.disconnect()
  client.outgoing.readBack()
  assert.deepStrictEqual([client.memory.used, client.counters.deliveries_dropped_queue_full_total], [0, 2])
  client.connect()
  assert.deepStrictEqual(described(client.turn()), ["pubrel #2"])
})
