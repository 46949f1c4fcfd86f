// Finds messages in the stored queues and the dead letters of this node. Both are rows of sessions with deliveries, so
// one walk in the order of their numbers covers them, and a queue that ends meanwhile keeps its place.
import { Effect } from "effect"
import { hasExpired } from "../../../broker/session/doubt/heldMessages.ts"
import { groupOfRow } from "../../../broker/session/groups/SubQueue.ts"
import { sessionIdOfRow, tenantOfSession } from "../../../config/sessionIds.ts"
import { refuse } from "../../../manage/errors.ts"
import { seesQueue } from "../../../manage/queues/groupOwnership.ts"
import { reservedTopics } from "../../../manage/reservedTopics.ts"
import type { Scope } from "../../../manage/Scope.ts"
import { type Parts, selectInSlices } from "../../../manage/server/NodeParts.ts"
import { matches } from "../../../mqtt/Topic.ts"
import { DeliveryState, type Engine, hasMore, type SessionRow, type StoredDelivery } from "../../../store/Engine.ts"
import { readableMessage } from "../../../store/storedMessage.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { DeadLettersService } from "../DeadLettersService.ts"
import { type Entry, letterId } from "../Entry.ts"
import { type ShownReceiver, shownReceiver } from "../shownReceiver.ts"
import type { Span } from "../../../manage/spanOf.ts"
import type { FoundMessage } from "./api.ts"

export type StoreNeeds = Parts<"extensions" | "groups" | "journal" | "rules" | "scheduler" | "topics">

export interface StoreSearch extends Span {
  readonly scope: Scope
  readonly filter: string
  readonly publisher: string | undefined
  readonly limit: number
  /** The search goes on in the row with this number, after this delivery. */
  readonly from: readonly [session: number, sequence: number]
}

interface Holder {
  readonly receiver: ShownReceiver
  readonly entry?: Entry
}

const pageSize = 256
const walkMillis = 300
const readSeconds = 5

/** Undefined if the row is outside the scope, or its letters are gone. */
const holderOf = (
  { groups }: Parts<"groups">,
  scope: Scope,
  row: SessionRow,
  entries: ReadonlyMap<number, Entry>
): Holder | undefined => {
  if (row.deadLetters !== undefined) {
    const entry = entries.get(row.session)
    if (entry === undefined || !scope.includes(entry.tenant)) return undefined
    return {
      entry,
      receiver: shownReceiver(scope, entry.addressee, entry.tenant)
    }
  }
  const key = groupOfRow(row)
  if (key === undefined) {
    const id = sessionIdOfRow(row)
    return scope.has(id) ? { receiver: shownReceiver(scope, { receiver: id }, tenantOfSession(id)) } : undefined
  }
  const queue = groups.get(key)
  const isSeen = scope.tenant === undefined || (queue !== undefined && scope.hasFilter(key) && seesQueue(scope, queue))
  return isSeen ? { receiver: shownReceiver(scope, { receiver: key, isGroup: true }) } : undefined
}

/** Returns a function that makes the row of a delivery, if that matches. */
const matcher = (node: StoreNeeds, { filter, publisher: wanted, scope, since, until }: StoreSearch) => {
  const isReserved = reservedTopics(node, scope, "subscribe")
  return (
    { entry, receiver }: Holder,
    { sequence, session, state, stored }: StoredDelivery
  ): FoundMessage | undefined => {
    // After its PUBREC, a client has the message.
    if (state === DeliveryState.AwaitingPubcomp || stored.receivedAt < since || stored.receivedAt > until) return
    const { publisher } = scope.publisher(stored.publisher)
    // The queue reports a damaged message when it gets there.
    const message = publisher === (wanted ?? publisher) ? readableMessage(stored, node.topics, () => {}) : undefined
    if (message === undefined || isReserved(message.topic)) return
    const topic = scope.shownTopic(message.topic)
    if (!matches(filter, topic)) return
    const received_at = node.scheduler.clock.toSystemTime(message.receivedAt)
    const fields = { topic, publisher, received_at, payload_bytes: message.payloadLength, ...receiver }
    if (entry !== undefined) {
      const id = letterId({ session, sequence })
      return { place: "dead_letters", ...fields, entry: entry.id, id, reason: entry.reason }
    }
    const isSent = state !== DeliveryState.Queued && receiver.kind !== "group"
    return {
      place: "queue",
      ...fields,
      state: isSent ? "in_flight" : hasExpired(node, message) ? "expired" : "waiting"
    }
  }
}

const entriesOf = Effect.fnUntraced(function* (node: StoreNeeds, rows: ReadonlyArray<SessionRow>) {
  const numbers = new Set(rows.flatMap(({ deadLetters, session }) => deadLetters === undefined ? [] : session))
  const all = numbers.size === 0 ? [] : node.extensions.get(DeadLettersService)?.letters.parts ?? []
  const parts = yield* selectInSlices(node, all, ({ number }) => numbers.has(number))
  return new Map(parts.map(({ entry, number }) => [number, entry]))
})

/** `next` is null at the end of the store. */
export const searchStore = Effect.fnUntraced(
  function* (node: StoreNeeds, engine: Engine, search: StoreSearch) {
    const { journal, scheduler } = node
    const { from, limit, scope } = search
    const match = matcher(node, search)
    const messages: Array<FoundMessage> = []
    const stopAt = (...next: StoreSearch["from"]) => ({ messages, next })
    yield* awaitBatch(journal, journal.barrier())
    const deadline = scheduler.refresh() + walkMillis
    for (let last = Math.max(0, from[0] - 1);;) {
      const sessions = yield* engine.readSessions(last, pageSize)
      if (sessions.length === 0) return { messages, next: null }
      const entries = yield* entriesOf(node, sessions.map(({ row }) => row))
      for (const { lastSequence, pending, row } of sessions) {
        last = row.session
        const holder = pending === 0 ? undefined : holderOf(node, scope, row, entries)
        for (let after = last === from[0] ? from[1] : 0; holder !== undefined && after < lastSequence;) {
          const page = yield* engine.readDeliveries(last, after, pageSize)
          for (const delivery of page) {
            const found = match(holder, delivery)
            if (found !== undefined && messages.length >= limit) return stopAt(last, after)
            if (found !== undefined) messages.push(found)
            after = delivery.sequence
          }
          if (page.length === 0 || !hasMore(page, pageSize)) after = lastSequence
          if (scheduler.refresh() > deadline) return stopAt(last, after)
          // An engine may respond from memory, without a turn of the event loop.
          yield* Effect.yieldNow
        }
      }
      if (scheduler.refresh() > deadline) return stopAt(last + 1, 0)
      yield* Effect.yieldNow
    }
  },
  Effect.mapError(({ message }) => refuse(`the store fails: ${message}`)),
  Effect.timeoutOrElse({
    duration: `${readSeconds} seconds`,
    orElse: () => Effect.fail(refuse(`the store has not responded within ${readSeconds} seconds`))
  })
)
