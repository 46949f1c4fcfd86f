// Random histories of acks that wait for the store and for other nodes, compared with two plain queues.
import { describe, it } from "@effect/vitest"
import { AckGate, WaitingAck } from "../../../src/broker/connection/publish/AckGate.ts"
import { AckWait } from "../../../src/broker/publish/AckWait.ts"
import { PacketType } from "../../../src/mqtt/Packet.ts"
import { Forward } from "../../../src/broker/router/RemoteRoutes.ts"
import { Random } from "../../mqtt/generators.ts"
import { FakeJournal } from "../../broker/publish/fakes.ts"
import { assert } from "../../support/quickAssert.ts"

const { Puback, Pubcomp, Pubrec } = PacketType

describe("AckGate against two queues", () => {
  it("acks leave in order, as soon as their message is safe and no earlier (200 runs)", () => {
    for (let seed = 0; seed < 200; seed++) {
      const r = new Random(seed)
      const journal = new FakeJournal()
      let isWoken = false
      const gate = new AckGate(journal, { wake: () => isWoken = true }, 100)
      const queues = [[], []]
      const queueOf = (type) => queues[Number(type === Pubcomp)]
      const forwards = []
      const isSafe = ({ batch, forward }) =>
        batch <= journal.committed && (forward === null || (forward.settled && forward.batch <= journal.committed))
      for (let step = 0; step < 60; step++) {
        const why = `seed ${seed}, step ${step}`
        const batch = journal.committed + r.below(3)
        isWoken = false
        const action = r.below(4)
        if (action < 2) {
          const forward = r.chance(3) ? Object.assign(new Forward(), { open: 1 }) : null
          if (forward !== null) forwards.push(forward)
          const ack = { type: r.one([Puback, Pubrec, Pubcomp]), packetIdentifier: step, batch, forward }
          queueOf(ack.type).push(ack)
          gate.hold(new WaitingAck(ack.type, step, 0, new AckWait().reset(journal.beginSpan(), batch, forward), 0))
          isWoken = true
        } else if (action === 2) journal.commit()
        else forwards.splice(r.below(forwards.length), 1)[0]?.settle(batch)
        // A connection runs only if it is woken, so a missing wake-up leaves a safe ack behind.
        if (isWoken) {
          gate.release((type, packetIdentifier) => {
            const oldest = queueOf(type).shift()
            assert.strictEqual(packetIdentifier, oldest.packetIdentifier, `${why}: out of order`)
            assert.isTrue(isSafe(oldest), `${why}: too early`)
          })
        }
        for (const [oldest] of queues) assert.isFalse(oldest !== undefined && isSafe(oldest), `${why}: left behind`)
      }
    }
  })
})
