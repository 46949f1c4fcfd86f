// Writes the results that earlier settings of a message rule have made (Formats.ts). A batch is cut where the format or
// the templates change, and its parts are written one after the other, so the results keep their order.
import { Effect, Result } from "effect"
import type { MessageRuleInvalid } from "./checkRules.ts"
import type { Envelope } from "./Envelope.ts"
import type { Fitted, Formats } from "./Formats.ts"
import type { RuleDefinition } from "./RunningRule.ts"
import { SinkFailed, type SinkRefusal, type Writer, wrongSetting } from "./Sink.ts"

export type OpenFormer = (former: RuleDefinition) => Effect.Effect<Writer, MessageRuleInvalid>

interface FormerParts {
  readonly open: OpenFormer
  /** True if this many further dead letters push no others out. */
  readonly hasRoom: (count: number) => boolean
}

const isAlike = (one: Fitted, other: Fitted): boolean =>
  one.result.format === other.result.format && one.former === other.former && one.lacks === other.lacks

export const withFormerResults = (writer: Writer, formats: Formats, { hasRoom, open }: FormerParts): Writer => {
  const writers = new WeakMap<RuleDefinition, Writer>()

  const writeAlike = Effect.fnUntraced(function* ({ former, lacks }: Fitted, results: ReadonlyArray<Envelope>) {
    if (lacks !== undefined) {
      const message = `earlier settings have made this result, and it has no value for ${lacks}`
      if (!hasRoom(results.length)) {
        return yield* wrongSetting(`${message}. There is no room for more dead letters. Raise set_aside_messages`)
      }
      return yield* new SinkFailed({ kind: "data", message, refused: new Map(results.map((_, at) => [at, message])) })
    }
    if (former === undefined) return yield* writer.write(results)
    const own = writers.get(former) ?? (yield* Effect.mapError(open(former), ({ message }) => wrongSetting(message)))
    writers.set(former, own)
    yield* Effect.mapError(
      own.write(results),
      (failure) =>
        failure.kind === "setting"
          ? changed(failure, { message: `${failure.message} (with the earlier template that these results need)` })
          : failure
    )
  })

  /** A part is written when the part before it is done. `refused` and `from` count in the whole batch. */
  const writeParts = Effect.fnUntraced(function* (all: ReadonlyArray<Fitted>) {
    const refused = new Map<number, SinkRefusal>()
    let most = Infinity
    for (let from = 0, first = all[0]; first !== undefined; first = all[from]) {
      const head = first
      const other = all.findIndex((one, at) => at >= from && (at - from >= most || !isAlike(head, one)))
      const part = all.slice(from, other < 0 ? undefined : other).map(({ result }) => result)
      const outcome = yield* Effect.result(writeAlike(head, part))
      if (Result.isFailure(outcome)) {
        const { failure } = outcome
        if (part.length === all.length) return yield* failure
        if (failure.kind === "data" && failure.refused === undefined) {
          // The invalid result is unknown. The caller cannot halve the batch, because a part of it may be written.
          most = Math.ceil(part.length / 2)
          if (part.length > 1) continue
          refused.set(from, failure)
        }
        for (const [at, refusal] of failure.refused ?? []) refused.set(from + at, refusal)
        if (failure.kind !== "data") {
          const isLeft = (at: number) => at >= part.length || (failure.left?.has(at) ?? at >= (failure.done ?? 0))
          const left = new Set([...all.keys()].filter((at) => at >= from && isLeft(at - from)))
          return yield* changed(failure, { refused, left })
        }
      } else most *= 2
      from += part.length
    }
    if (refused.size > 0) return yield* new SinkFailed({ kind: "data", message: "some results are refused", refused })
  })

  return {
    ...writer,
    write: (results) =>
      results.every(({ format }) => format === formats.current)
        ? writer.write(results)
        : writeParts(results.map((result) => formats.fit(result)))
  }
}

const changed = (failure: SinkFailed, changes: Partial<Pick<SinkFailed, "left" | "message" | "refused">>) => {
  const { done, kind, left, message, refused, response, retryAfterMillis } = failure
  const positions = { ...done && { done }, ...left && { left }, ...refused && { refused } }
  return new SinkFailed({ kind, message, response, retryAfterMillis, ...positions, ...changes })
}
