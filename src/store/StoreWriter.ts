// The fiber that commits the Journal's batches, one after the other.
// Invariants: a batch is tried until it is committed, in spite of failures and crashes. If the engine never accepts one
// change of a batch, only that change is skipped and logged.
import { Clock, Effect } from "effect"
import { type Changes, type Engine, isOfTheChange, noChanges, type StoreFailure, storeFailure } from "./Engine.ts"
import { merged, type Part, partsOf } from "./batchParts.ts"
import { Histogram } from "../metrics/Histogram.ts"
import { timed } from "../metrics/timed.ts"
import type { Journal } from "./Journal.ts"

export interface WritingOptions {
  /** The back-off while the store counts as down. */
  readonly retryMillis: number
  /** Gets the time of each attempt. */
  readonly times?: Histogram
  /** Called after a batch was committed and before its waiters are woken. */
  readonly onCommitted?: () => void
  /** Called when the engine repeatedly rejected this change alone but accepts others. The change is not stored. */
  readonly onSkipped: (part: Part, failure: StoreFailure) => void
}

/**
 * After this number of lasting failures a batch is committed in parts. A part that fails this many times is skipped.
 */
const failuresOfAPart = 3

/** The back-off while clients wait for the store. */
const quickRetryMillis = 100

/** Never ends. */
export const writing = (
  journal: Journal,
  engine: Pick<Engine, "commit">,
  options: WritingOptions
): Effect.Effect<never> => {
  const { times = new Histogram() } = options
  const attempt = (changes: Changes) =>
    timed(caught(() => Effect.flatMap(Clock.currentTimeMillis, (now) => engine.commit(changes, now))), times)
  const failed = (failure: StoreFailure) =>
    Effect.suspend(() => {
      journal.batchFailed(failure)
      return Effect.sleep(journal.failing === null ? quickRetryMillis : options.retryMillis)
    })
  const commit = (changes: Changes, failures: number): Effect.Effect<void> =>
    Effect.catch(attempt(changes), (failure) => {
      const lasting = isOfTheChange(failure) ? failures + 1 : 0
      return Effect.andThen(
        failed(failure),
        Effect.suspend(() =>
          lasting < failuresOfAPart ? commit(journal.underWay, lasting) : inParts(partsOf(journal.underWay))
        )
      )
    })
  const inParts = (parts: ReadonlyArray<Part>): Effect.Effect<void> =>
    Effect.catch(attempt(merged(parts)), (failure) => {
      const [part] = parts
      if (part === undefined || !isOfTheChange(failure)) return Effect.andThen(failed(failure), inParts(parts))
      if (parts.length > 1) {
        const half = parts.length >> 1
        return Effect.andThen(inParts(parts.slice(0, half)), Effect.suspend(() => inParts(parts.slice(half))))
      }
      return Effect.andThen(failed(failure), alone(part, 1))
    })
  const alone = (part: Part, failures: number): Effect.Effect<void> =>
    Effect.catch(attempt(merged([part])), (failure) => {
      if (!isOfTheChange(failure)) return Effect.andThen(failed(failure), alone(part, failures))
      if (failures + 1 < failuresOfAPart) return Effect.andThen(failed(failure), alone(part, failures + 1))
      return Effect.matchEffect(attempt(noChanges), {
        onSuccess: () => Effect.sync(() => options.onSkipped(part, failure)),
        // The store accepts nothing at the moment, so this part is not the cause.
        onFailure: (other) => Effect.andThen(failed(other), alone(part, failures))
      })
    })
  return Effect.forever(
    Effect.flatMap(
      nextBatch(journal),
      (changes) =>
        Effect.andThen(
          commit(changes, 0),
          Effect.sync(() => {
            options.onCommitted?.()
            journal.batchCommitted()
          })
        )
    )
  )
}

/** After an interruption the journal still has the batch and returns it again. */
const nextBatch = (journal: Journal): Effect.Effect<Changes> =>
  Effect.callback<Changes>((resume) => {
    journal.park((changes) => resume(Effect.succeed(changes)))
    return Effect.sync(() => journal.unpark())
  }).pipe(Effect.tap(Effect.yieldNow))

/** A defect of the engine counts as a failure, so that it does not end the writer. */
const caught = (commit: () => Effect.Effect<void, StoreFailure>): Effect.Effect<void, StoreFailure> =>
  Effect.catchDefect(
    Effect.suspend(commit),
    (defect) => Effect.fail(storeFailure("other", `the store's writer failed: ${String(defect)}`))
  )
