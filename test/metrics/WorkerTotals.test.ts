// The sums of a node's workers while workers restart and do not respond.
import { assert, describe, it } from "@effect/vitest"
import { combineFamilies, type Family, gauge } from "../../src/metrics/Family.ts"
import { WorkerTotals } from "../../src/metrics/WorkerTotals.ts"

const counted = (value: number, buckets?: ReadonlyArray<number>): Family => ({
  name: "emqttd_events_total",
  type: buckets === undefined ? "counter" : "histogram",
  help: "",
  across: "sum",
  samples: [{ labels: {}, value, buckets }]
})
const shown = (families: ReadonlyArray<Family>) =>
  families.flatMap(({ name, samples }) =>
    samples.map(({ buckets, labels, value }) => [
      `${name.replace("emqttd_", "")}${Object.values(labels).map((label) => ` ${label}`).join("")}`,
      value,
      ...(buckets ?? [])
    ])
  )

describe("combineFamilies", () => {
  it("adds values up, keeps the worker where they cannot be added, and shows equal ones once", () => {
    const of = (worker: number) => ({
      worker,
      families: [
        gauge("clients", "", worker),
        gauge("age_seconds", "", [[{ of: "a" }, worker]], "each"),
        gauge("retained", "", 7, "same"),
        counted(worker, [worker, 1])
      ]
    })
    assert.deepStrictEqual(shown(combineFamilies([of(1), of(2)])), [
      ["clients", 3],
      ["age_seconds a 1", 1],
      ["age_seconds a 2", 2],
      ["retained", 7],
      ["events_total", 3, 3, 2]
    ])
  })
})

describe("WorkerTotals", () => {
  const start = 1_000_000

  it("keeps the counts of a worker that restarts, or does not respond", () => {
    const totals = new WorkerTotals(start)
    const take = (startedAt: number, value: number) => shown(totals.take(2, startedAt, [counted(value)]))
    assert.deepStrictEqual(totals.missing(2), [])
    assert.deepStrictEqual(take(start, 5), [["events_total", 5]])
    assert.deepStrictEqual(take(start, 8), [["events_total", 8]])
    assert.deepStrictEqual(shown(totals.missing(2)), [["events_total", 8]])
    assert.deepStrictEqual(take(start + 60_000, 1), [["events_total", 9]])
    assert.deepStrictEqual(shown(totals.missing(2)), [["events_total", 9]])
    assert.deepStrictEqual(take(start + 90_000, 2), [["events_total", 11]])
  })

  it("begins at 0 when only the first worker has restarted", () => {
    const totals = new WorkerTotals(start)
    const take = (value: number, buckets: ReadonlyArray<number>) =>
      shown(totals.take(2, start - 60_000, [gauge("clients", "", 3), counted(value, buckets)]))
    assert.deepStrictEqual(take(100, [60, 40]), [["clients", 3], ["events_total", 0, 0, 0]])
    assert.deepStrictEqual(take(103, [61, 42]), [["clients", 3], ["events_total", 3, 1, 2]])
  })
})
