// Which messages are measured on their way through the broker, and until when.
import { assert, describe, it } from "@effect/vitest"
import { bucketMillis, Histogram } from "../../src/metrics/Histogram.ts"
import { PublishTimes } from "../../src/metrics/PublishTimes.ts"

const countOf = ({ counts }: Histogram): number => counts.reduce((sum, count) => sum + count, 0)

const setUp = () => {
  const tasks: Array<{ run(): void }> = []
  const scheduler = { now: 1_000, turns: 0, enqueue: (task: { run(): void }) => void tasks.push(task) }
  const times = new PublishTimes()
  /** As a connection does it. */
  const bytesArrive = () => {
    if (scheduler.now >= times.dueAt) times.arrived(scheduler)
  }
  const publishHandled = (): number => times.arrivedAt === 0 ? 0 : times.take(scheduler)
  return { bytesArrive, publishHandled, scheduler, tasks, times }
}

describe("PublishTimes", () => {
  it("measures one message every 10 ms", () => {
    const { bytesArrive, publishHandled, scheduler } = setUp()
    const measured: Array<number> = []
    for (let millis = 0; millis < 30; millis++) {
      bytesArrive()
      scheduler.turns++
      for (let message = 0; message < 3; message++) if (publishHandled() > 0) measured.push(millis)
      scheduler.now++
    }
    assert.deepStrictEqual(measured, [0, 10, 20])
  })

  it("does not take the arrival of other packets for that of a later PUBLISH", () => {
    const { bytesArrive, publishHandled, scheduler } = setUp()
    bytesArrive()
    scheduler.turns += 2
    assert.strictEqual(publishHandled(), 0)
    bytesArrive()
    scheduler.turns++
    assert.isAbove(publishHandled(), 0)
  })

  it("ends a delivery after the subscribers have had their turn, at its end", async () => {
    const { scheduler, tasks, times } = setUp()
    times.published(performance.now(), scheduler)
    times.published(performance.now(), scheduler)
    assert.strictEqual(tasks.length, 1)
    tasks[0]?.run()
    assert.strictEqual(countOf(times.delivered), 0)
    await Promise.resolve()
    assert.strictEqual(countOf(times.delivered), 1)
  })
})

describe("Histogram", () => {
  it("puts a time into the bucket with the lowest limit that is not below it", () => {
    const histogram = new Histogram()
    for (const millis of [0, 0.1, 0.11, 10_000, 10_001]) histogram.record(millis)
    const filled = [...histogram.counts].flatMap((count, bucket) => count === 0 ? [] : [[bucketMillis[bucket], count]])
    assert.deepStrictEqual(filled, [[0.1, 2], [0.25, 1], [10_000, 1], [undefined, 1]])
    assert.closeTo(histogram.sumMillis, 20_001.21, 0.001)
  })
})
