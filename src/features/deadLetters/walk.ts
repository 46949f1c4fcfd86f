// Reads the letters of an entry in their order, one page of the store in each step.
import { Effect } from "effect"
import { refuse, type Refused } from "../../manage/errors.ts"
import { readCommitted } from "../../manage/queues/readCommitted.ts"
import { DeliveryState, hasMore, type StoredDelivery } from "../../store/Engine.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import { comparePlaces, endOf, type Entry, type Part, type Place } from "./Entry.ts"

export interface Letter extends StoredDelivery {
  readonly part: Part
}

export const placeOf = ({ part, sequence }: Letter): Place => [part.at, part.number, sequence]

/** True if the letter has QoS 2, and its receiver may have got it. */
export const isDoubtful = ({ part, qos, state }: Letter): boolean =>
  qos === 2 && (part.isDoubtful || state !== DeliveryState.Queued)

const readPage = ({ node }: DeadLetters, { number }: Part, after: number, limit: number) =>
  Effect.map(readCommitted(node, { session: number, after, limit }), ({ page }) => page)

/** Two walks may read the same rows, and the store must get the end of each only once. */
const deletedSequences = new WeakMap<Part, Set<number>>()

/** After its PUBREC, a client has the message. */
const deleteReceived = (letters: DeadLetters, part: Part, rows: ReadonlyArray<Letter>): void => {
  for (const row of rows.filter(({ state }) => state === DeliveryState.AwaitingPubcomp)) {
    const deleted = deletedSequences.get(part) ?? new Set()
    if (!deleted.has(row.sequence)) letters.delete(part, [row])
    deletedSequences.set(part, deleted.add(row.sequence))
  }
}

/** Removes the part if no letter is left in it. */
const tidy = Effect.fnUntraced(function* (letters: DeadLetters, part: Part) {
  const { lastSequence } = part
  const page = yield* readPage(letters, part, 0, 1)
  if (page.length === 0 && !hasMore(page, 1) && lastSequence === part.lastSequence) letters.removeEmptied(part)
})

export interface Walk {
  readonly after: Place
  /** The last place that counts. A resent message may become a letter again, and must not make the walk endless. */
  readonly until: Place
  readonly pageSize: number
  /** The walk ends after the step that reaches this time, so that a request ends within the time limit between nodes. */
  readonly maxMillis: number
  /** Gets the letters of one part. To end the walk, it returns the number of those that it has dealt with. */
  readonly take: (page: ReadonlyArray<Letter>, part: Part) => Effect.Effect<number | undefined, Refused>
}

/** Returns the place after which the next walk begins, or null at the end. */
export const walk = Effect.fnUntraced(function* (letters: DeadLetters, entry: Entry, options: Walk) {
  const { maxMillis, pageSize, take, until } = options
  const { scheduler } = letters.node
  const deadline = scheduler.refresh() + maxMillis
  for (let { after } = options, steps = 0;; steps++) {
    const from = after
    const part = entry.parts.find((one) => comparePlaces(endOf(one), from) > 0)
    if (part === undefined || comparePlaces(after, until) >= 0) return null
    if (comparePlaces([part.at, part.number, 0], until) > 0) return null
    if (steps > 0 && scheduler.refresh() > deadline) return after
    const end = endOf(part)
    const page = yield* readPage(letters, part, part.number === after[1] ? after[2] : 0, pageSize)
    const rows = part.isRemoved ? [] : page.map((row): Letter => ({ ...row, part }))
    deleteReceived(letters, part, rows)
    const found = rows.filter((row) =>
      row.state !== DeliveryState.AwaitingPubcomp && comparePlaces(placeOf(row), until) <= 0
    )
    const taken = found.length === 0 ? undefined : yield* take(found, part)
    const stop = taken === undefined ? undefined : found[taken]
    if (stop !== undefined) return [part.at, part.number, stop.sequence - 1] as const
    const last = rows.at(-1)
    const isLastPage = last === undefined || !hasMore(page, pageSize) || last.sequence >= end[2]
    after = isLastPage ? end : placeOf(last)
    if (isLastPage && !part.isRemoved) yield* tidy(letters, part)
    if (taken !== undefined) return comparePlaces(after, until) < 0 ? after : null
  }
})

/** Two changes of an entry at once could both send the same letter. */
export const exclusively = <A, E, R>(entry: Entry, change: Effect.Effect<A, E, R>): Effect.Effect<A, E | Refused, R> =>
  Effect.suspend((): Effect.Effect<A, E | Refused, R> => {
    if (entry.isBusy) return Effect.fail(refuse("another request is changing these dead letters. Try again."))
    entry.isBusy = true
    return Effect.ensuring(change, Effect.sync(() => entry.isBusy = false))
  })
