// For sinks that need a request for each result. If the target refuses a result because of bad data, the other results
// are still sent. Plain functions.
import { Effect, Result } from "effect"
import { SinkFailed } from "../Sink.ts"

type Write<A> = (result: A) => Effect.Effect<void, SinkFailed>

/**
 * `failures` are in the order of their results. Results count as done up to the first failure that is not caused by bad
 * data.
 */
const outcome = (failures: ReadonlyArray<readonly [index: number, SinkFailed]>): Effect.Effect<void, SinkFailed> => {
  const other = failures.findIndex(([, { kind }]) => kind !== "data")
  const refused = new Map(failures.slice(0, other < 0 ? undefined : other))
  const [done, failure] = failures[Math.max(0, other)] ?? []
  if (done === undefined || failure === undefined) return Effect.void
  const { response, message, retryAfterMillis, kind } = failure
  return Effect.fail(new SinkFailed({ kind, message, response, refused, done, retryAfterMillis }))
}

/** Sends the results one after the other. Stops at the first failure that is not caused by bad data. */
export const eachAlone = <A>(results: ReadonlyArray<A>, write: Write<A>): Effect.Effect<void, SinkFailed> =>
  Effect.gen(function* () {
    const failures: Array<readonly [number, SinkFailed]> = []
    for (const [index, result] of results.entries()) {
      const done = yield* Effect.result(write(result))
      if (Result.isSuccess(done)) continue
      failures.push([index, done.failure])
      if (done.failure.kind !== "data") break
    }
    yield* outcome(failures)
  })

/** All requests go out at once, in their order. */
export const together = <A>(results: ReadonlyArray<A>, write: Write<A>): Effect.Effect<void, SinkFailed> =>
  Effect.flatMap(
    Effect.forEach(results, (result) => Effect.result(write(result)), { concurrency: "unbounded" }),
    (all) => outcome(all.flatMap((done, index) => Result.isSuccess(done) ? [] : [[index, done.failure] as const]))
  )
