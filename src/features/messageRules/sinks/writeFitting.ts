// A sink first converts each result to the format of its target. A value that the target would change is refused there,
// and the other results of the batch are written.
import { Effect, Result } from "effect"
import { SinkFailed, type SinkRefusal } from "../Sink.ts"

/** Thrown for a value that would not arrive unchanged. The message reaches the log, so it never quotes the value. */
export class Unfit extends Error {
  readonly _tag = "Unfit"
}

/** UTF-8 has no form for half of a surrogate pair, which JSON can contain. */
export const wellFormed = (text: string): string => {
  if (text.isWellFormed()) return text
  throw new Unfit("the text has half of a surrogate pair, which is no character")
}

/** `name` is that of the sink. `form` throws Unfit. The positions in the failure of `write` are those of its list. */
export const writeFitting = <A, Formed>(
  name: string,
  results: ReadonlyArray<A>,
  form: (result: A) => Formed,
  write: (formed: ReadonlyArray<Formed>) => Effect.Effect<void, SinkFailed>
): Effect.Effect<void, SinkFailed> => {
  const formed: Array<Formed> = []
  const refused = new Map<number, SinkRefusal>()
  results.forEach((result, index) => {
    try {
      formed.push(form(result))
    } catch (error) {
      if (!(error instanceof Unfit)) throw error
      refused.set(index, `${name}: ${error.message}`)
    }
  })
  if (refused.size === 0) return write(formed)
  const positions = [...results.keys()].filter((index) => !refused.has(index))
  const unfit = new SinkFailed({ kind: "data", message: `${name}: some values do not fit`, refused })
  if (formed.length === 0) return Effect.fail(unfit)
  return Effect.matchEffect(write(formed), {
    onSuccess: () => Effect.fail(unfit),
    onFailure: (failure) => {
      const { response, done = 0, message, retryAfterMillis, kind } = failure
      if (kind === "data" && failure.refused === undefined) return Effect.fail(failure)
      for (const [index, refusal] of failure.refused ?? []) refused.set(positions[index] ?? index, refusal)
      const rest = { response, retryAfterMillis, done: done === 0 ? 0 : positions[done] ?? results.length }
      const inOrder = new Map([...refused].toSorted(([a], [b]) => a - b))
      return Effect.fail(new SinkFailed({ kind, message, refused: inOrder, ...rest }))
    }
  })
}

// --- a request for each result ---------------------------------------------------------------------------------------
// If the target refuses a result because of bad data, the other results are still sent.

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
export const eachAlone = Effect.fnUntraced(function* <A>(results: ReadonlyArray<A>, write: Write<A>) {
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
