// The fiber that commits the Journal's batches, one after the other. A batch is tried until it is committed, in spite
// of failures and crashes. If the engine never accepts one change of a batch, bisection finds it, and only that change
// is skipped and logged.
import { Clock, Effect } from "effect"
import { Histogram } from "../metrics/Histogram.ts"
import { timed } from "../metrics/timed.ts"
import {
  type Changes,
  type DeliveryRow,
  type Engine,
  growingChanges,
  isOfTheChange,
  noChanges,
  type StoreFailure,
  storeFailure
} from "./Engine.ts"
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
    timed(caught("writer", () => Effect.flatMap(Clock.currentTimeMillis, (now) => engine.commit(changes, now))), times)
  const failed = (failure: StoreFailure) =>
    Effect.suspend(() => {
      journal.commits.batchFailed(failure)
      return Effect.sleep(journal.failing === null ? quickRetryMillis : options.retryMillis)
    })
  const commit = (changes: Changes, failures: number): Effect.Effect<void> =>
    Effect.catch(attempt(changes), (failure) => {
      const lasting = isOfTheChange(failure) ? failures + 1 : 0
      return Effect.andThen(
        failed(failure),
        Effect.suspend(() =>
          lasting < failuresOfAPart
            ? commit(journal.commits.underWay, lasting)
            : inParts(partsOf(journal.commits.underWay))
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
            journal.commits.batchCommitted()
          })
        )
    )
  )
}

/** After an interruption the journal still has the batch and returns it again. */
const nextBatch = (journal: Journal): Effect.Effect<Changes> =>
  Effect.callback<Changes>((resume) => {
    journal.commits.park((changes) => resume(Effect.succeed(changes)))
    return Effect.sync(() => journal.commits.unpark())
  }).pipe(Effect.tap(Effect.yieldNow))

/** A defect of the engine counts as a failure, so that it does not end the reader or the writer. */
export const caught = <A>(fiber: "reader" | "writer", ask: () => Effect.Effect<A, StoreFailure>) =>
  Effect.catchDefect(
    Effect.suspend(ask),
    (defect) => Effect.fail(storeFailure("other", `the store's ${fiber} failed: ${String(defect)}`))
  )

/** One row, or a message with all its deliveries, because the engine deletes a message without deliveries. */
export interface Part {
  readonly changes: Partial<Changes>
  /** The table, for the log. */
  readonly kind: string
  readonly row: unknown
}

const isOfMessages = (name: string) => name === "messages" || name === "deliveries"

/**
 * Splits a batch into the smallest parts that can be committed one by one. In this order they have the same effect as
 * the batch, however they are grouped.
 */
export const partsOf = (changes: Changes): ReadonlyArray<Part> => {
  const parts: Array<Part> = []
  for (const [kind, rows] of Object.entries(changes)) {
    if (kind === "messages") parts.push(...messagesOf(changes))
    if (!isOfMessages(kind)) { for (const row of rows) parts.push({ changes: { [kind]: [row] }, kind, row }) }
  }
  return parts
}

const messagesOf = ({ deliveries, messages }: Changes): ReadonlyArray<Part> => {
  const pending = Map.groupBy(deliveries, ({ message }) => message)
  const parts = messages.map((row): Part => {
    const own: ReadonlyArray<DeliveryRow> = pending.get(row.message) ?? []
    pending.delete(row.message)
    return { changes: { messages: [row], deliveries: own }, kind: "messages", row }
  })
  const rest = [...pending.values()].flat().map((row): Part => ({
    changes: { deliveries: [row] },
    kind: "deliveries",
    row
  }))
  return [...parts, ...rest]
}

export const merged = (parts: ReadonlyArray<Part>): Changes => {
  const all: { [part: string]: Array<unknown> } = { ...growingChanges() }
  for (const { changes } of parts) {
    for (const [kind, rows] of Object.entries(changes)) for (const row of rows) all[kind]?.push(row)
  }
  return { ...growingChanges(), ...all }
}

/** Fields by which an operator can recognise a part: the texts and numbers of its row, and its size. */
export const describePart = ({ kind, row }: Part): { readonly [field: string]: string | number } => {
  const fields: { [field: string]: string | number } = { part: kind }
  const add = (value: unknown) => {
    if (typeof value !== "object" || value === null) return
    for (const [name, field] of Object.entries(value)) {
      if (typeof field === "string" || typeof field === "number") fields[name] = field
      else if (field instanceof Uint8Array) fields[`${name}_bytes`] = field.length
      else if (name === "message") add(field)
    }
  }
  if (typeof row === "number") fields["session"] = row
  add(row)
  return fields
}
