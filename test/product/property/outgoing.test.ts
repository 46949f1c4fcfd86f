// Random histories of one client: messages, acknowledgements, a full socket, reconnects. After each step the invariants
// of Outgoing must hold, as the client sees them: the window, the order, the identifiers, and that no message is lost
// without being counted.
import { describe, it } from "@effect/vitest"
import type { Packet } from "mqtt-packet"
import { Random } from "../../mqtt/generators.ts"
import { receivingClient } from "../../broker/session/receivingClient.ts"
import { checkOutgoing, checkQueuedMemory } from "../../support/invariants/outgoing.ts"
import { checkAt } from "../../support/invariants/rule.ts"
import { assert } from "../../support/quickAssert.ts"

const runs = 100
const steps = 150

/** What the client knows of one exchange. */
interface Exchange {
  readonly serial: number
  readonly qos: number
  /** "received" after PUBREC: the client must not get the message again. "released" after PUBREL. */
  state: "published" | "received" | "released"
}

/** Checks each packet against what the client has got before. */
class Checker {
  readonly exchanges = new Map<number, Exchange>()
  /** Numbers of the messages that have arrived, each once. */
  readonly arrived = new Set<number>()
  /** Identifiers that have not been seen again since the client has connected. */
  private unseen = new Set<number>()
  private lastSerial = -1
  private readonly receiveMaximum: number

  constructor(receiveMaximum: number) {
    this.receiveMaximum = receiveMaximum
  }

  connected(): void {
    this.unseen = new Set(this.exchanges.keys())
  }

  get unacknowledged(): number {
    return this.exchanges.size - this.unseen.size
  }

  /** The next acknowledgement of an exchange; undefined: the client waits for PUBREL. */
  acknowledge(identifier: number, exchange: Exchange): "puback" | "pubrec" | "pubcomp" | undefined {
    if (exchange.state === "received") return undefined
    if (exchange.qos === 2 && exchange.state === "published") {
      exchange.state = "received"
      return "pubrec"
    }
    this.exchanges.delete(identifier)
    this.unseen.delete(identifier)
    return exchange.qos === 1 ? "puback" : "pubcomp"
  }

  take(packet: Packet, why: string): void {
    if (packet.cmd === "pubrel") {
      const identifier = packet.messageId ?? 0
      const exchange = this.exchanges.get(identifier)
      assert.isTrue(exchange !== undefined && exchange.state !== "published", `${why}: PUBREL without PUBREC`)
      if (exchange !== undefined) exchange.state = "released"
      this.unseen.delete(identifier)
      return
    }
    assert.strictEqual(packet.cmd, "publish", why)
    if (packet.cmd !== "publish") return
    const serial = Number(packet.payload)
    if (packet.qos === 0) {
      assert.isFalse(this.arrived.has(serial), `${why}: QoS 0 twice`)
      this.arrived.add(serial)
      return
    }
    const identifier = packet.messageId ?? 0
    const known = this.exchanges.get(identifier)
    if (known === undefined) {
      assert.isFalse(packet.dup, `${why}: DUP on a message that is new`)
      assert.isFalse(this.arrived.has(serial), `${why}: a message twice`)
      assert.isAbove(serial, this.lastSerial, `${why}: out of order`)
      assert.strictEqual(this.unseen.size, 0, `${why}: a new message before those that are sent again`)
      this.lastSerial = serial
      this.arrived.add(serial)
      this.exchanges.set(identifier, { serial, qos: packet.qos, state: "published" })
    } else {
      assert.strictEqual(known.serial, serial, `${why}: an identifier in use was given to another message`)
      assert.isTrue(packet.dup, `${why}: sent again without DUP`)
      assert.strictEqual(known.state, "published", `${why}: a QoS 2 message again after PUBREC`)
      this.unseen.delete(identifier)
    }
    assert.isAtMost(this.unacknowledged, this.receiveMaximum, `${why}: more than Receive Maximum`)
  }
}

describe("Outgoing against a client", () => {
  it(`[MQTT5-3.3.4-9] [MQTT-4.6.0-6] [MQTT-4.4.0-1] window, order, identifiers and counts hold after each step (${runs} runs)`, () => {
    for (let seed = 0; seed < runs; seed++) {
      const r = new Random(seed)
      const receiveMaximum = 1 + r.below(6)
      const capacity = 1 + r.below(12)
      const whenFull = r.one(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"] as const)
      const client = receivingClient({
        receiveMaximum,
        writeHighWatermark: seed % 2 * 1_000,
        queue: { capacity, whenFull, storeQoS0: r.chance(2) },
        session: { maxInflight: 1 + r.below(8) }
      })
      const { counters, outgoing } = client
      const checker = new Checker(receiveMaximum)
      let delivered = 0
      for (let step = 0; step < steps; step++) {
        const why = `seed ${seed}, step ${step}`
        const action = r.below(20)
        if (action < 8) client.deliver(String(delivered++), r.one([0, 1, 1, 2, 2] as const))
        else if (action < 16 && checker.exchanges.size > 0) {
          const [identifier, exchange] = r.one([...checker.exchanges])
          const type = checker.acknowledge(identifier, exchange)
          if (type !== undefined) client.acknowledge(type, identifier)
        } else if (action === 16 || action === 17) {
          // The client reads what was sent to it before it goes.
          for (const packet of client.turn()) checker.take(packet, why)
          if (action === 16) client.disconnect()
          else client.connect()
          if (action === 17) checker.connected()
        } else if (action > 17) client.setCongested(action === 18)
        checkAt(why, () => checkQueuedMemory(client.memory, checkOutgoing(outgoing)))
        // Several things may happen between two turns of a session.
        if (r.chance(3)) continue
        for (const packet of client.turn()) checker.take(packet, why)
        assert.isAtMost(outgoing.queue.size, capacity, why)
        assert.strictEqual(outgoing.inflight.size, checker.exchanges.size, `${why}: exchanges`)
        const dropped = counters.deliveries_dropped_queue_full_total + counters.deliveries_dropped_offline_qos0_total +
          counters.deliveries_dropped_congested_total
        assert.strictEqual(checker.arrived.size + dropped + outgoing.queue.size, delivered, `${why}: lost uncounted`)
      }
      // A client that stays and acknowledges gets everything.
      for (const packet of client.turn()) checker.take(packet, `seed ${seed}, before the end`)
      client.connect()
      checker.connected()
      for (let round = 0; outgoing.pending > 0; round++) {
        assert.isBelow(round, 100, `seed ${seed}: ${outgoing.pending} messages are stuck`)
        for (const packet of client.turn()) checker.take(packet, `seed ${seed}, at the end`)
        for (const [identifier, exchange] of [...checker.exchanges]) {
          const type = checker.acknowledge(identifier, exchange)
          if (type !== undefined) client.acknowledge(type, identifier)
        }
      }
      outgoing.release()
      assert.strictEqual(client.memory.used, 0, `seed ${seed}: memory is still counted`)
    }
  })
})
