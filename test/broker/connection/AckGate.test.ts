// Acks that wait for the store or for other nodes: when each may leave, and in which order.
import { assert, describe, it } from "@effect/vitest"
import { AckGate, WaitingAck } from "../../../src/broker/connection/publish/AckGate.ts"
import { AckWait } from "../../../src/broker/publish/AckWait.ts"
import { PacketType } from "../../../src/mqtt/Packet.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import { Forward } from "../../../src/broker/router/RemoteRoutes.ts"
import { FakeJournal } from "../publish/fakes.ts"

const { Puback, Pubcomp, Pubrec } = PacketType

const setUp = (capacity = 10) => {
  const journal = new FakeJournal()
  const owner = { wakes: 0, wake: () => void owner.wakes++ }
  const gate = new AckGate(journal as never, owner, capacity)
  const hold = (packetIdentifier: number, { batch = 0, forward = null, recorded = undefined, type = Puback } = {}) => {
    const wait = new AckWait().reset(journal.beginSpan(), batch, forward, recorded)
    gate.hold(new WaitingAck(type, packetIdentifier, ReasonCode.Success, wait, 0))
  }
  /** The packet identifiers of what leaves now; refusals with their reason code. */
  const released = (): ReadonlyArray<string> => {
    const written: Array<string> = []
    gate.release((_, packetIdentifier, reasonCode) =>
      written.push(reasonCode === 0 ? `${packetIdentifier}` : `${packetIdentifier} ${reasonCode.toString(16)}`)
    )
    return written
  }
  return { gate, hold, journal, owner, released }
}

/** Waits for one peer. */
const forwarded = () => {
  const forward = new Forward()
  forward.open = 1
  return forward
}

describe("AckGate", () => {
  it("an ack leaves when its batch is committed, and the owner is woken for it", () => {
    const { gate, hold, journal, owner, released } = setUp()
    hold(1, { batch: 1 })
    hold(2, { batch: 2 })
    assert.deepStrictEqual(released(), [])
    journal.commit()
    assert.strictEqual(owner.wakes, 1)
    assert.deepStrictEqual(released(), ["1"])
    journal.commit()
    assert.strictEqual(owner.wakes, 2)
    assert.deepStrictEqual(released(), ["2"])
    assert.isTrue(gate.isEmpty)
  })

  it("[MQTT-4.6.0-2] [MQTT-4.6.0-3] PUBACKs and PUBRECs keep their order, and so do PUBCOMPs, but neither waits for the other", () => {
    const { hold, journal, released } = setUp()
    hold(1, { batch: 1 })
    hold(2, { type: Pubrec })
    hold(3, { type: Pubcomp })
    hold(4, { type: Pubcomp, batch: 1 })
    hold(5, { type: Pubcomp })
    hold(6)
    assert.deepStrictEqual(released(), ["3"])
    journal.commit()
    assert.deepStrictEqual(released(), ["1", "2", "4", "5", "6"])
  })

  it("an ack waits for the other nodes, and for the batch in which the message was kept for one that did not respond", () => {
    const { hold, journal, owner, released } = setUp()
    const acknowledged = forwarded()
    const kept = forwarded()
    hold(1, { forward: acknowledged })
    hold(2, { forward: kept })
    assert.deepStrictEqual(released(), [])
    acknowledged.settle()
    assert.strictEqual(owner.wakes, 1)
    assert.deepStrictEqual(released(), ["1"])
    kept.settle(journal.record())
    assert.deepStrictEqual(released(), [])
    journal.commit()
    assert.deepStrictEqual(released(), ["2"])
  })

  it("is full at its capacity, and while the journal has no room, unless the store fails", () => {
    const { gate, hold, journal } = setUp(2)
    hold(1, { batch: 1 })
    assert.isFalse(gate.isFull)
    journal.admission.isFull = true
    assert.isTrue(gate.isFull)
    journal.failing = {}
    assert.isFalse(gate.isFull)
    hold(2, { batch: 1 })
    assert.isTrue(gate.isFull)
  })

  it("while the store fails, PUBACK and PUBREC become refusals, and PUBCOMP goes on waiting", () => {
    const { gate, hold, journal, owner, released } = setUp()
    const recorded = { batch: 1, number: 1, users: 1, withdrawn: false }
    hold(1)
    hold(2, { batch: 1, recorded })
    hold(3, { type: Pubrec, batch: 1 })
    hold(4, { type: Pubcomp, batch: 1 })
    journal.failing = {}
    const pubrecs: Array<number> = []
    assert.isTrue(gate.refuse(ReasonCode.QuotaExceeded, false, (one) => pubrecs.push(one)))
    assert.deepStrictEqual(pubrecs, [3])
    assert.deepStrictEqual(journal.withdrawn, [recorded])
    assert.deepStrictEqual(released(), ["1", "2 97", "3 97"])
    // The next one is refused in the next turn of the connection.
    const { wakes } = owner
    hold(5, { batch: 1 })
    assert.strictEqual(owner.wakes, wakes + 1)
    journal.commit()
    assert.deepStrictEqual(released(), ["4", "5"])
  })
})
