// The writer of a rule: what becomes of each result when its target refuses some or takes only a few at a time.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { ResultWriter, type RunWrite } from "../../../src/features/messageRules/ResultWriter.ts"
import type { Taken } from "../../../src/features/messageRules/RuleReaders.ts"
import { SinkFailed, type Writer } from "../../../src/features/messageRules/Sink.ts"
import { eventually } from "../../support/eventually.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"

const taken = (count: number, clientId = "c"): ReadonlyArray<Taken> =>
  Array.from({ length: count }, (_, index) => ({
    done: () => {},
    bytes: 100,
    result: { id: `${clientId}${index}`, clientId, topic: "t", hops: 0, fields: {} },
    expiresAt: Infinity
  }))

const start = (write: Writer["write"]) => {
  const seen = { written: [] as Array<string>, refused: [] as Array<string>, errors: [] as Array<string | undefined> }
  const settings = { ...sinkDefaults, batchMillis: 0, retryMinMillis: 10, retryMaxMillis: 20 }
  const writer = new ResultWriter(settings, { write }, (effect, done) =>
    Effect.runFork(
      Effect.yieldNow.pipe(
        Effect.andThen(effect),
        Effect.match({ onFailure: (failure) => done(failure), onSuccess: (success) => done(success) })
      )
    ), {
    written: (all) => seen.written.push(...all.map(({ result }) => result.id)),
    refused: ({ result }) => seen.refused.push(result.id),
    expired: () => {},
    failing: (reason) => seen.errors.push(reason)
  })
  return { seen, writer }
}

describe("the writer of a rule", () => {
  it("goes on with all clients after a target that did not respond has refused the waiting result", async () => {
    let isAway = true
    const { seen, writer } = start((results) => {
      if (isAway) return Effect.fail(new SinkFailed({ kind: "passing", message: "away" }))
      return results[0]?.clientId === "c" ? Effect.fail(new SinkFailed({ kind: "data", message: "no" })) : Effect.void
    })
    writer.push(taken(1))
    await eventually("the target is failing", () => seen.errors.length > 0)
    // None of them shares the partition of the first.
    for (const clientId of ["d", "e", "f"]) writer.push(taken(1, clientId))
    isAway = false
    await eventually("the results of the others are written", () => seen.written.length === 3)
    assert.deepEqual([seen.refused, seen.errors.at(-1)], [["c0"], undefined])
    writer.stop()
  })

  it("goes on with other clients after the results that it has tried have expired", async () => {
    const old = taken(1).map((one) => ({ ...one }))
    const { seen, writer } = start(([first]) => {
      if (first?.clientId !== "c") return Effect.void
      for (const one of old) one.expiresAt = 0
      return Effect.fail(new SinkFailed({ kind: "passing", message: "away" }))
    })
    writer.push(old)
    await eventually("the target is failing", () => seen.errors.length > 0)
    writer.push(taken(1, "d"))
    await eventually("the result of the other client is written", () => seen.written.length === 1)
    writer.stop()
  })

  it("reports a defect of its sink as a failure, and dead-letters the result once others are written", async () => {
    const { seen, writer } = start((results) => {
      if (results.some(({ id }) => id === "c0")) throw new TypeError("private")
      return Effect.void
    })
    writer.push(taken(1))
    await eventually("the sink is failing", () => seen.errors.length > 0)
    assert.match(seen.errors[0] ?? "", /^the sink has failed with a defect \(TypeError at ResultWriter.test.ts:\d+\)$/)
    assert.isEmpty(seen.refused)
    writer.push(taken(4).slice(1))
    await eventually("it is dead-lettered", () => seen.refused.length > 0)
    await eventually("the others are written", () => seen.written.length === 3)
    assert.deepEqual([seen.written, seen.refused, seen.errors.at(-1)], [["c1", "c2", "c3"], ["c0"], undefined])
    writer.stop()
  })

  it("makes smaller batches of large results", async () => {
    const sizes: Array<number> = []
    const { seen, writer } = start((results) => Effect.sync(() => void sizes.push(results.length)))
    writer.push(taken(9).map((one) => ({ ...one, bytes: 400_000 })))
    await eventually("all are written", () => seen.written.length === 9)
    assert.strictEqual(Math.max(...sizes), 2)
    writer.stop()
  })

  /** Pushes a result each ms into a sink that needs 5 ms for a batch. Returns the sizes of the batches. */
  const batchesOf = (results: number, settings: Partial<ResultWriter["settings"]>): ReadonlyArray<number> => {
    const sizes: Array<number> = []
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    try {
      const run: RunWrite = (_, done) => {
        setTimeout(done, 5)
        return Effect.runFork(Effect.void)
      }
      const writer = new ResultWriter({ ...sinkDefaults, ...settings }, { write: () => Effect.void }, run, {
        written: (all) => sizes.push(all.length),
        refused: () => {},
        expired: () => {},
        failing: () => {}
      })
      for (const one of taken(results)) {
        writer.push([one])
        vi.advanceTimersByTime(1)
      }
      vi.advanceTimersByTime(sinkDefaults.batchMillis + 5)
    } finally {
      vi.useRealTimers()
    }
    return sizes
  }

  it("lets results that come during a write wait for a full batch, or for batch_time", () => {
    assert.deepEqual(batchesOf(130, { batchSize: 40 }), [40, 40, 40, 10])
    assert.deepEqual(batchesOf(230, {}), [100, 100, 30])
  })

  it("does not wait for more results than its window allows", () => {
    assert.deepEqual(batchesOf(30, { window: 40, poolSize: 4 }), [10, 10, 10])
  })

  it("tries one batch a minute during an outage of three days, and then writes all in order", () => {
    const minutes = 3 * 24 * 60
    const written: Array<string> = []
    let attempts = 0
    let isAway = true
    const write = () => {
      attempts++
      return isAway ? Effect.fail(new SinkFailed({ kind: "passing", message: "away" })) : Effect.void
    }
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    try {
      const run: RunWrite = (effect, done) => Effect.runFork(Effect.match(effect, { onFailure: done, onSuccess: done }))
      const writer = new ResultWriter(sinkDefaults, { write }, run, {
        written: (all) => written.push(...all.map(({ result }) => result.id)),
        refused: () => {},
        expired: () => {},
        failing: () => {}
      })
      for (const clientId of "cdef") writer.push(taken(20, clientId))
      vi.advanceTimersByTime(minutes * 60_000)
      assert.closeTo(attempts, minutes, 10)
      isAway = false
      vi.advanceTimersByTime(60_000)
    } finally {
      vi.useRealTimers()
    }
    for (const clientId of "cdef") {
      assert.deepEqual(
        written.filter((id) => id.startsWith(clientId)),
        taken(20, clientId).map(({ result }) => result.id)
      )
    }
  })

  it("does not repeat what a target has taken before it asked for a pause", async () => {
    const asked: Array<string> = []
    const { seen, writer } = start((results) => {
      asked.push(...results.slice(0, 3).map(({ id }) => id))
      return results.length <= 3
        ? Effect.void
        : Effect.fail(new SinkFailed({ kind: "passing", message: "busy", done: 3, refused: new Map([[1, "no"]]) }))
    })
    writer.push(taken(10))
    await eventually("all are written or refused", () => seen.written.length + seen.refused.length === 10)
    assert.deepEqual(asked.length, new Set(asked).size)
    writer.stop()
  })
})
