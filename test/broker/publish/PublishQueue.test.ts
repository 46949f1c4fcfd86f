// Publishers without a socket whose messages wait for a slow step: in order, within a bound, and without any other
// publisher.
import { assert, describe, it } from "@effect/vitest"
import { Message } from "../../../src/mqtt/Message.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import type { Task } from "../../../src/base/otp/Scheduler.ts"
import { PublishQueue } from "../../../src/broker/publish/PublishQueue.ts"
import { fakePublish, SlowRules, sourceOf } from "./fakes.ts"

const message = (topic: string): Message =>
  Message.make({ topic, payload: Buffer.from("x"), qos: 1, retain: false, publisher: "p", properties: null, now: 0 })

const setUp = () => {
  const parts = fakePublish()
  const tasks: Array<Task> = []
  const scheduler = { enqueue: (task: Task) => void tasks.push(task) }
  const queueOf = (permissions: SlowRules, capacity = 10) =>
    new PublishQueue({ ...parts, scheduler }, sourceOf({ permissions }), capacity)
  /** Runs what is queued, and what that queues. */
  const run = () => {
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task.run()
  }
  return { ...parts, queueOf, run }
}

describe("PublishQueue", () => {
  it("publishes at once where every step responds at once", () => {
    const { queueOf, steps } = setUp()
    const rules = new SlowRules()
    rules.respond("a")
    const codes: Array<number> = []
    queueOf(rules).push(message("a"), ({ reasonCode }) => codes.push(reasonCode))
    assert.deepStrictEqual(steps, ["router a"])
    assert.deepStrictEqual(codes, [ReasonCode.Success])
  })

  it("messages behind a slow one wait in order, and other publishers go on", () => {
    const { counters, queueOf, run, steps } = setUp()
    const rules = new SlowRules()
    rules.respond("fast")
    const queue = queueOf(rules)
    for (const topic of ["slow", "fast", "slower", "fast"]) queue.push(message(topic))
    const other = new SlowRules()
    other.respond("other")
    queueOf(other).push(message("other"))
    run()
    assert.deepStrictEqual(steps.splice(0), ["router other"])
    assert.strictEqual(queue.size, 4)
    rules.respond("slow")
    // The result alone runs nothing: that is left to a turn of the scheduler.
    assert.deepStrictEqual(steps, [])
    run()
    assert.deepStrictEqual(steps.splice(0), ["router slow", "router fast"])
    rules.respond("slower")
    run()
    assert.deepStrictEqual(steps, ["router slower", "router fast"])
    assert.strictEqual(queue.size, 0)
    assert.strictEqual(counters.rule_answers_awaited_total, 2)
  })

  it("a full queue refuses the newest message and counts it", () => {
    const { counters, queueOf, run, steps } = setUp()
    const rules = new SlowRules()
    const queue = queueOf(rules, 2)
    const refused: Array<string> = []
    for (const topic of ["a", "b", "c"]) {
      queue.push(message(topic), ({ reasonCode }) => {
        if (reasonCode === ReasonCode.QuotaExceeded) refused.push(topic)
      })
    }
    assert.deepStrictEqual(refused, ["c"])
    assert.strictEqual(counters.messages_refused_publish_queue_full_total, 1)
    for (const topic of ["a", "b"]) {
      rules.respond(topic)
      run()
    }
    assert.deepStrictEqual(steps, ["router a", "router b"])
  })

  it("a message that is refused in the end does not hold up those behind it", () => {
    const { queueOf, run, steps } = setUp()
    const rules = new SlowRules()
    rules.respond("b")
    const queue = queueOf(rules)
    const denied: Array<string | undefined> = []
    queue.push(message("a"), (result) => denied.push(result.denied?.by))
    queue.push(message("b"))
    rules.respond("a", false)
    run()
    assert.deepStrictEqual(denied, ["the test"])
    assert.deepStrictEqual(steps, ["router b"])
  })

  it("a defect costs the message that caused it, and no other", () => {
    const { on, queueOf, run, steps } = setUp()
    const rules = new SlowRules()
    const queue = queueOf(rules)
    const codes: Array<number> = []
    for (const topic of ["a", "b"]) queue.push(message(topic), ({ reasonCode }) => codes.push(reasonCode))
    on.deliver = ({ topic }) => {
      if (topic === "a") throw new Error("a defect")
    }
    rules.respond("b")
    rules.respond("a")
    assert.throws(run, "a defect")
    run()
    assert.deepStrictEqual(steps, ["router a", "router b"])
    assert.deepStrictEqual(codes, [ReasonCode.UnspecifiedError, ReasonCode.Success])
  })
})
