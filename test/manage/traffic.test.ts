// Counting for the topic tree and the load, with a clock that the test moves.
import { assert, it } from "@effect/vitest"
import { Curves } from "../../src/manage/overview/Curves.ts"
import { LoadRecorder } from "../../src/manage/overview/LoadRecorder.ts"
import { TrafficWatch } from "../../src/manage/topicTree/TrafficWatch.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Observers } from "../../src/metrics/Observers.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { TimerWheel } from "../../src/base/otp/TimerWheel.ts"

const setUp = (maxBytes = 1e6) => {
  const scheduler = { now: 1_000_000, refresh: () => scheduler.now, clock: { toSystemTime: (time) => time } }
  const wheel = new TimerWheel(100, 64, scheduler.now)
  const services = { scheduler, wheel, counters: new Counters(), observers: new Observers() }
  const publish = (topic: string, text = "") =>
    services.observers.messageAccepted?.(
      Message.make({
        topic,
        payload: Buffer.from(text),
        qos: 0,
        retain: false,
        publisher: "p",
        properties: null,
        now: scheduler.now
      })
    )
  const pass = (seconds: number, eachTenth = () => {}) => {
    for (let tenth = 0; tenth < seconds * 10; tenth++) {
      eachTenth()
      wheel.advance(scheduler.now += 100, (timed) => timed.onTimer())
    }
  }
  return { pass, publish, services, watch: new TrafficWatch(services, () => maxBytes) }
}

it("a branch has the rate of all topics below it, and the rate falls to 0", () => {
  const { pass, publish, watch } = setUp()
  const { publishers, root, topics } = watch.look()
  pass(23, () => ["a/b", "a/c", "d"].forEach((topic) => publish(topic)))
  const rates = () => [topics.get("a/b"), root.children.get("a"), publishers.get("p")].map((one) => watch.rateOf(one))
  assert.deepStrictEqual(rates(), [10, 20, 30])
  pass(10)
  assert.deepStrictEqual(rates(), [0, 0, 0])
})

it("messages are counted only for two minutes after a look, and forgotten after an hour", () => {
  const { pass, publish, services, watch } = setUp()
  publish("before")
  watch.look()
  pass(119)
  publish("during")
  pass(3)
  publish("after")
  assert.deepStrictEqual([...watch.look().topics.keys()], ["during"])
  pass(3_602)
  assert.strictEqual(services.wheel.size, 0)
  assert.strictEqual(watch.look().topics.size, 0)
})

it("an open topic keeps ten messages of a flood, with the last one, until nobody asks", () => {
  const { pass, publish, watch } = setUp()
  const node = watch.look().add("a")
  watch.look().open(node)
  for (let number = 1; number <= 4_312; number++) publish("a", String(number))
  assert.deepStrictEqual(node.samples.all.map(({ start }) => Number(start)), [1, 2, 3, 4, 5, 6, 7, 8, 9, 4_312])
  pass(32)
  assert.deepStrictEqual([node.samples, node.last.start], [undefined, "4312"])
})

it("a flood on many topics is estimated, but an open topic stays exact", () => {
  const { publish, watch } = setUp()
  const traffic = watch.look()
  traffic.open(traffic.add("t/0"))
  for (let number = 0; number < 100_000; number++) publish(`t/${number % 1_000}`)
  const [open, ...others] = [...traffic.topics.values()].map(({ messages }) => messages)
  assert.strictEqual(open, 100)
  assert.isAbove(new Set(others).size, 1)
  // The tolerance is more than nine standard deviations.
  assert.closeTo(watch.rateOf(traffic.root.children.get("t")), 100_000, 15_000)
})

it("a full tree counts what it leaves out, and starts anew after ten minutes", () => {
  const { pass, publish, watch } = setUp(65_536)
  const traffic = watch.look()
  for (const topic of ["x".repeat(2_000), "/".repeat(40)]) publish(topic)
  assert.strictEqual(traffic.memory.leftOut(), 2)
  for (let number = 0; number < 1_000; number++) publish(`t/${number}`, "x".repeat(5_000))
  assert.strictEqual(watch.look().topics.size + traffic.memory.leftOut(), 1_002)
  assert.isBelow(traffic.topics.size, 150)
  assert.isBelow([...traffic.topics.values()].reduce((sum, { last }) => sum + last.start.length, 0), 32_768)
  pass(601)
  assert.isFalse(watch.look().memory.isFull)
})

it("the history has the load of one hour", () => {
  const { pass, services } = setUp()
  const recorder = new LoadRecorder(services, new Curves({ behind: 0 }, console), () => ({ broker: {}, parts: [] }))
  pass(3_700, () => services.counters.messages_received_qos1_total += 2)
  pass(30, () => services.counters.deliveries_dropped_queue_full_total++)
  const { dropped_per_second: dropped, in_per_second: received } = recorder.history
  assert.deepStrictEqual([received.length, received[0], received.at(-1), dropped[0], dropped.at(-1)], [
    360,
    20,
    0,
    0,
    10
  ])
  assert.strictEqual(recorder.current.dropped_per_second, 10)
})
