// A publisher without a socket learns of its message when a client would have got the PUBACK: after the store and the other nodes.
import { assert, describe, it } from "@effect/vitest"
import { Message } from "../../../src/mqtt/Message.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import type { Task } from "../../../src/base/otp/Scheduler.ts"
import { type Acknowledgement, publishAcknowledged, PublishQueue } from "../../../src/broker/publish/PublishQueue.ts"
import { Forward } from "../../../src/broker/router/RemoteRoutes.ts"
import { fakePublish, sourceOf } from "./fakes.ts"

const setUp = (forward: Forward | null = null) => {
  const remote = { publish: () => ({ receivers: forward === null ? 0 : 1, forward }) }
  const fakes = fakePublish({ remote: remote as never })
  const tasks: Array<Task> = []
  const scheduler = { enqueue: (task: Task) => void tasks.push(task) }
  const parts = { ...fakes, scheduler, journal: fakes.journal as never }
  const acks: Array<Acknowledgement> = []
  const publish = (qos: 0 | 1 | 2, recorded = true) => {
    fakes.on.deliver = (message) => {
      if (!recorded) return
      message.recorded = { batch: fakes.journal.record(), number: 1, users: 1, withdrawn: false }
    }
    const payload = Buffer.from("x")
    const message = Message.make({ topic: "t", payload, qos, retain: false, publisher: "p", properties: null, now: 0 })
    publishAcknowledged(parts, new PublishQueue(parts, sourceOf(), 1), message, (ack) => void acks.push(ack))
    return message
  }
  const codes = () => {
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task.run()
    return acks.map(({ reasonCode }) => reasonCode)
  }
  return { ...fakes, publish, codes }
}

describe("publishAcknowledged", () => {
  it("responds at once if nothing was stored, and for QoS 0", () => {
    const { codes, publish } = setUp()
    publish(1, false)
    publish(0)
    assert.deepStrictEqual(codes(), [ReasonCode.Success, ReasonCode.Success])
  })

  it("waits with QoS 1 and 2 until the store has committed the message", () => {
    const { codes, journal, publish } = setUp()
    publish(1)
    publish(2)
    assert.deepStrictEqual(codes(), [])
    journal.commit()
    assert.deepStrictEqual(codes(), [ReasonCode.Success, ReasonCode.Success])
  })

  it("waits until the other nodes have it, or until this node has stored it for them", () => {
    const forward = new Forward()
    forward.open = 2
    const { codes, journal, publish } = setUp(forward)
    publish(1)
    journal.commit()
    forward.settle()
    assert.deepStrictEqual(codes(), [])
    forward.settle(journal.record())
    assert.deepStrictEqual(codes(), [])
    journal.commit()
    assert.deepStrictEqual(codes(), [ReasonCode.Success])
  })

  it("refuses and withdraws the message if the store fails", () => {
    const { codes, journal, publish } = setUp()
    const message = publish(1)
    assert.deepStrictEqual(codes(), [])
    journal.failing = {}
    journal.wakeAll()
    assert.deepStrictEqual(codes(), [ReasonCode.QuotaExceeded])
    assert.deepStrictEqual(journal.withdrawn, [message.recorded])
  })
})
