// The curves of a node through restarts, wrong clocks and a full store, with a clock that the test moves.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { Curves } from "../../src/manage/overview/Curves.ts"
import { LoadRecorder } from "../../src/manage/overview/LoadRecorder.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { sumOf } from "../../src/base/std/collections.ts"
import { features } from "../../src/app/features.ts"
import { loadDefinition } from "../../src/manage/resources.ts"

const { combiningAt } = await loadDefinition(features)

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]

const setUp = (messagesPerStep = 10) => {
  const records = new Map<string, Uint8Array>()
  const written = { bytes: 0, times: new Set<number>() }
  const warnings: Array<string> = []
  const clock = { behind: 0, now: () => scheduler.now, toSystemTime: (at) => at + clock.behind }
  const scheduler = { now: 20_000 * day, clock }
  const journal = {
    admission: { takesOptionalRecords: true },
    putRecordLazily: (_, key, value) => {
      records.set(key, value)
      written.bytes += key.length + value.length
      written.times.add(scheduler.now)
    },
    deleteRecordLazily: (_, key) => records.delete(key)
  }
  const readRecords = (kind, after, limit) =>
    Effect.succeed(
      [...records.keys()].sort().filter((key) => key > after).slice(0, limit)
        .map((key) => ({ kind, key, value: records.get(key) }))
    )
  const figures = { broker: { subscriptions: 1 }, parts: [] }
  const counters = new Counters()
  let curves, recorder
  const start = () => {
    curves = new Curves(clock, { warning: (line) => warnings.push(line) })
    recorder = new LoadRecorder(
      { scheduler, counters, wheel: { schedule() {} } },
      curves,
      () => figures
    )
    Effect.runSync(curves.restore({ readRecords }, journal))
  }
  start()
  return {
    ...{ clock, figures, journal, records, warnings, written },
    run: (millis: number, eachStep = () => {}) => {
      for (const end = scheduler.now + millis; scheduler.now < end; recorder.onTimer()) {
        scheduler.now += 10_000
        counters.messages_received_qos0_total += messagesPerStep
        eachStep()
      }
    },
    restart: (downtime: number, behind = clock.behind) => {
      curves.save()
      scheduler.now += downtime
      clock.behind = behind
      start()
    },
    history: () => recorder.history,
    /** Each value with the number of its repeats. */
    shape: (range, curve = "subscriptions", kind = "broker", name = "") => {
      const values = recorder.curvesOf(kind, name, range).curves[curve]
      const starts = [...values.keys()].filter((at) => at === 0 || values[at] !== values[at - 1])
      return starts.map((at, index) => `${(starts[index + 1] ?? values.length) - at}×${values[at]}`).join(" ")
    }
  }
}

it("curves survive a restart, downtime is a gap, and a step goes on with its mean", () => {
  const { figures, history, restart, run, shape } = setUp()
  run(10 * minute)
  restart(10 * minute)
  figures.broker.subscriptions = 4
  run(5 * minute)
  assert.strictEqual(shape("hour"), "210×null 60×1 60×null 30×4")
  assert.strictEqual(shape("day"), "283×null 2×1 2×null 1×4")
  assert.strictEqual(shape("week"), "335×null 1×2")
  assert.strictEqual(shape("week", "store_bytes"), "336×null")
  assert.lengthOf(history().clients, 30)
})

it("the store gets a small write every five minutes, and its records stop growing after a week", () => {
  const { records, run, shape, written } = setUp()
  run(8 * day)
  assert.strictEqual(shape("week"), "336×1")
  assert.strictEqual(written.times.size, 8 * 288)
  assert.isBelow(written.bytes / written.times.size, 3_500)
  // Up to six hours of old chunks wait for their deletion.
  assert.isAtMost(records.size, 86 + 187)
  assert.isBelow(sumOf([...records.values()], ({ length }) => length), 150_000)
})

it("without messages, the store gets four writes a day", () => {
  const { run, written } = setUp(0)
  run(2 * day)
  assert.strictEqual(written.times.size, 2 * 4)
  assert.isBelow(written.bytes, 2 * 100_000)
})

it.each([
  ["a year ahead", 365 * day + hour, 0, -365 * day],
  ["not set", 0, -19_000 * day, hour]
])("the past is at its time again after a start with a clock that is %s", (_, downtime, wrong, right) => {
  const { clock, restart, run, shape } = setUp()
  run(2 * hour)
  restart(downtime, wrong)
  run(hour / 2)
  clock.behind = right
  assert.strictEqual(shape("day"), "246×null 24×1 12×null 6×1")
  restart(0)
  assert.strictEqual(shape("day"), "246×null 24×1 12×null 6×1")
})

it("a full store gets no write, and later all that it has missed", () => {
  const { journal, records, restart, run, shape, warnings } = setUp()
  journal.admission.takesOptionalRecords = false
  run(hour)
  assert.lengthOf(warnings, 1)
  assert.strictEqual(records.size, 0)
  journal.admission.takesOptionalRecords = true
  restart(0)
  assert.strictEqual(shape("hour"), "360×1")
})

it("a damaged record costs its own steps, and is deleted", () => {
  const { records, restart, run, shape, warnings } = setUp()
  run(hour)
  restart(0)
  const [key] = [...records.keys()].filter((one) => one.startsWith("hour")).slice(10)
  records.set(key, new Uint8Array(528).fill(255)).set("runs", Buffer.from("x")).set("other", new Uint8Array(3))
  restart(0)
  assert.deepStrictEqual([shape("hour"), shape("day"), warnings.length], ["120×1 12×null 228×1", "276×null 12×1", 3])
  run(5 * minute)
  assert.isFalse(records.has(key) || records.has("other"))
})

it("parts have rates and a limit, and removed ones give way or expire", () => {
  const { figures, records, restart, run, shape, warnings } = setUp()
  const stream = (name: string, total = 0) => ({ kind: "stream", name, figures: { in_per_second: total } })
  const stored = () => new Set([...records.keys()].flatMap((key) => key.split(" stream ").slice(1)))
  const totals = [10, 20, 50, 20]
  run(40_000, () => figures.parts = [stream("a b", totals.shift())])
  assert.strictEqual(shape("hour", "in_per_second", "stream", "a b"), "356×null 2×1 1×3 1×2")
  figures.parts = Array.from({ length: 70 }, (_, number) => stream(`s${number}`))
  run(5 * minute)
  assert.deepStrictEqual([stored().size, stored().has("a b"), warnings.length], [64, false, 1])
  figures.parts = []
  restart(6 * day)
  run(5 * minute)
  assert.strictEqual(stored().size, 64)
  restart(2 * day)
  run(5 * minute)
  assert.strictEqual(stored().size, 0)
})

it("the curves of nodes are aligned, and only what each has for itself is added up", () => {
  const of = (until: number, values: Array<number | null>) => ({
    node: "",
    response: {
      until,
      step_seconds: 10,
      curves: { clients: values, retained_messages: values, store_room_bytes: values },
      left_out: 0
    }
  })
  const { curves, until } = combiningAt("GET", "/api/v1/load/curves")
    .merge([of(50_000, [null, 1, 2, 3]), of(40_000, [null, null, 10, 20]), of(day, [null, null, null, 100])])
  assert.strictEqual(until, 40_000)
  assert.deepStrictEqual(curves, {
    clients: [null, null, 11, 22],
    retained_messages: [null, null, 10, 20],
    store_room_bytes: [null, null, 1, 2]
  })
})
