// What an acknowledgement waits for, with a real journal whose writer is the test.
import { describe, expect, it } from "vitest"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { AckWait, noWait } from "../../../src/broker/publish/AckWait.ts"
import { Forward } from "../../../src/broker/router/RemoteRoutes.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { Journal } from "../../../src/store/Journal.ts"

const nobody = { wake: () => {} }

/** One QoS 1 message for a connected subscriber. */
const published = (forward: Forward | null = null) => {
  const journal = new Journal({ scheduler: new Scheduler(), counters: new Counters(), enabled: true })
  const parts = { topic: "t", payload: Buffer.from("x"), retain: false, publisher: "p", properties: null, now: 1 }
  const span = journal.beginSpan()
  const delivery = journal.deliver(1, 1, Message.make({ ...parts, qos: 1 }), 1, false, "t", undefined)
  journal.deferred.expectPuback(delivery)
  const wait = new AckWait().reset(span, journal.batchOf(span), forward, delivery.recorded)
  return { journal, wait, delivery, puback: () => journal.done(delivery, true) }
}

const toOneNode = () => Object.assign(new Forward(), { open: 1 })

describe("AckWait", () => {
  it("the PUBACK of the subscriber takes the place of a deferred commit", () => {
    const { journal, puback, wait } = published()
    wait.defer(journal, 0, nobody, 0)
    expect([wait.isOver(0), wait.isOver(1)]).toEqual([false, true])
    puback()
    expect(wait.isOver(0)).toBe(true)
  })

  it("no PUBACK replaces a required commit", () => {
    const { journal, puback, wait } = published()
    wait.requireCommit(journal)
    wait.defer(journal, 0, nobody, 0)
    puback()
    expect(wait.isOver(0)).toBe(false)
  })

  it("no PUBACK replaces the commit of a copy for another node, or that of a further batch", () => {
    const forward = toOneNode()
    const { journal, puback, wait } = published(forward)
    wait.defer(journal, 0, nobody, 0)
    puback()
    expect(wait.isOver(Infinity)).toBe(false)
    forward.settle(2)
    expect([wait.isOver(1), wait.isOver(2)]).toEqual([false, true])
    const further = new AckWait(wait, 3)
    expect([further.isOver(2), further.isOver(3)]).toEqual([false, true])
  })

  it("a copy keeps waiting when the original is used for the next message", () => {
    const { delivery, journal, wait } = published(toOneNode())
    const copy = new AckWait(wait)
    wait.reset(journal.beginSpan(), 0, null)
    expect([wait.isOver(0), copy.isOver(1)]).toEqual([true, false])
    copy.withdraw(journal)
    expect([copy.isOver(0), delivery.recorded.withdrawn]).toEqual([true, true])
  })

  it("the wait of a refusal takes no deferral of another message", () => {
    const { journal, wait } = published()
    expect(noWait.defer(journal, 0, nobody, 0)).toBeNull()
    expect(wait.defer(journal, 0, nobody, 0)).not.toBeNull()
  })
})
