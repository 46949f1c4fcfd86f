// Sends letters to their receiver again, on this node or on another one.
// Invariants: a letter is deleted only in or after the batch that queues it. On this node that is the same batch. Before a
// letter with QoS 2 goes to another node, the store marks it as sent, so that no crash can make it arrive twice unasked.
import { Effect } from "effect"
import { redeliver, type Redelivery, type RedeliveryRequest } from "../../broker/session/redeliver.ts"
import { refuse } from "../../manage/errors.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { DurableDelivery } from "../../store/DurableDelivery.ts"
import { DeliveryState } from "../../store/Engine.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import type { DeadLettersService } from "./DeadLettersService.ts"
import type { Part } from "./Entry.ts"
import type { Letter } from "./walk.ts"

/** Returns the function that takes the mark back from the letters that have certainly not left. */
export const markAsSent = Effect.fnUntraced(function* (letters: DeadLetters, page: ReadonlyArray<Letter>) {
  const { journal } = letters.node
  const marked = new Set(page.filter(({ qos, state }) => qos === 2 && state === DeliveryState.Queued))
  const mark = (some: Iterable<Letter>, isSent: boolean) => {
    for (const one of some) {
      if (marked.has(one) && !one.part.isRemoved) letters.markSent(DurableDelivery.stored(one), isSent)
    }
  }
  mark(marked, true)
  if (marked.size > 0) {
    yield* Effect.mapError(awaitBatch(journal, journal.barrier()), ({ message }) => {
      mark(marked, false)
      return refuse(`the store fails: ${message}`)
    })
  }
  return (stayed: Iterable<Letter>) => mark(stayed, false)
})

interface Resend extends Pick<RedeliveryRequest, "acceptsDoubt" | "isDryRun"> {
  readonly page: ReadonlyArray<Letter>
  readonly part: Part
}

/** Returns the outcome of each letter of the page. */
export const resend = Effect.fnUntraced(
  function* (
    { letters, others }: DeadLettersService["Service"],
    { sessions }: Parts<"sessions">,
    { acceptsDoubt, isDryRun, page, part }: Resend
  ) {
    const { addressee } = part.entry
    const outcomes = new Map<Letter, Redelivery>()
    const settle = (rows: ReadonlyArray<Letter>, results: ReadonlyArray<Redelivery>) => {
      for (const [index, row] of rows.entries()) outcomes.set(row, results[index] ?? "busy")
      const queued = isDryRun ? [] : rows.filter((row) => outcomes.get(row) === "queued")
      letters.delete(part, queued)
      letters.node.counters.dead_letters_resent_total += queued.length
    }
    yield* Effect.callback<void>((resume) =>
      redeliver(sessions, { addressee, rows: page, isDryRun, acceptsDoubt }, (results) => {
        settle(page, results)
        resume(Effect.void)
      })
    )
    // The session's turn is over before anything else happens.
    yield* Effect.yieldNow
    if (others === undefined) return outcomes
    const unplaced = () => page.filter((row) => outcomes.get(row) === "no_session")
    const ask = (node: string, rows: ReadonlyArray<Letter>, isDryRun: boolean) =>
      others.redeliver(node, { addressee, rows, isDryRun, acceptsDoubt })
    // Only a node that has the session gets the page, so the silence of another one leaves no letter in doubt.
    const probe = unplaced().slice(0, 1)
    const found = yield* Effect.forEach(probe.length === 0 ? [] : others.names(), (node) =>
      ask(node, probe, true).pipe(
        Effect.map((results) => results === undefined || results[0] === "no_session" ? [] : [node])
      ), { concurrency: "unbounded" })
    for (const node of found.flat()) {
      const rows = unplaced()
      if (rows.length === 0) break
      const unmark = yield* markAsSent(letters, isDryRun ? [] : rows)
      const results = yield* ask(node, rows, isDryRun)
      if (results === undefined) {
        return yield* refuse(`${node} has not responded. The letters stay, but the receiver may get some of them.`)
      }
      settle(rows, results)
      unmark(rows.filter((row) => outcomes.get(row) !== "queued"))
    }
    return outcomes
  },
  Effect.uninterruptible
)
