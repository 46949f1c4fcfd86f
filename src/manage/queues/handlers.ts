// Shows and deletes the messages in the queue of a session or a shared group.
import { Effect } from "effect"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { sumOf } from "../../base/std/collections.ts"
import { groupKeyOf } from "../../broker/router/Queues.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import { deleteWaiting, isDeletable, type WaitingMessage } from "../../broker/session/outgoing/waitingMessages.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"
import { Invalid, NotFound, type Refused } from "../errors.ts"
import { shownMessage } from "../messages/shownMessage.ts"
import { deletionOf } from "../preview/asOf.ts"
import { Author } from "../Principal.ts"
import { reservedTopics } from "../reservedTopics.ts"
import { type Scope, scopeOf } from "../Scope.ts"
import { awaitDisk, changedNothing, type Handlers, logRequest } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { findSession } from "../sessions/handlers.ts"
import type { QueueDeletionQuery, QueuedMessage, QueueQuery, QueuesApi } from "./api.ts"
import { requireAllMembers, seesQueue } from "./groupOwnership.ts"
import { discardKept, listKept, resumeKept } from "./keptQueues.ts"
import { queueOfGroup, queueOfSession } from "./queueTurns.ts"
import {
  type Cursor,
  cursorBefore,
  cursorText,
  idOf,
  type Queue,
  readCursor,
  start,
  startAgain,
  walkQueue
} from "./walkQueue.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "journal"
  | "log"
  | "rules"
  | "scheduler"
  | "services"
  | "sessions"
>

const defaultLimit = 100
/** A page ends with the message that reaches this size. */
const pageBytes = 1024 * 1024
const searchedAtOnce = 1_024
/** The mark of a preview has to fit into an address. */
const maxMarkedSubQueues = 8

interface NamedQueue extends Queue {
  /** Names the queue in the audit log. */
  readonly fields: LogFields
  /** True if only one node has the queue. */
  readonly isWhole: boolean
  readonly scope: Scope
}

/** The audit entries of deletions that a further request may continue. */
type Deletions = BoundedMap<string, { readonly key: string; readonly messages: number }>

export const handlers: Handlers<typeof QueuesApi, Needs> = (node) => {
  const deletions: Deletions = new BoundedMap(100, { unshared: "an evicted deletion only gets a second audit entry" })
  const ofSession = (clientId: string, query: QueueQuery) =>
    Effect.map(scopeOf(node, query), (scope) => sessionQueue(node, scope, scope.idOf(clientId)))
  const ofGroup = (group: string, query: QueueQuery, isDeletion = false) =>
    Effect.flatMap(scopeOf(node, query), (scope) => groupQueue(node, scope, group, isDeletion))
  return {
    kept: () => Effect.sync(() => ({ queues: listKept(node) })),
    resume: ({ params }) => resumeKept(node, params.name),
    discard: ({ params, query }) => discardKept(node, params.name, query),
    ofSession: ({ params, query }) =>
      Effect.flatMap(ofSession(params.clientId, query), (one) => show(node, one, query)),
    deleteOfSession: ({ params, query }) =>
      Effect.flatMap(ofSession(params.clientId, query), (one) => remove(node, one, query, deletions)),
    ofGroup: ({ params, query }) => Effect.flatMap(ofGroup(params.group, query), (one) => show(node, one, query)),
    deleteOfGroup: ({ params, query }) =>
      Effect.flatMap(ofGroup(params.group, query, true), (one) => remove(node, one, query, deletions))
  }
}

const sessionQueue = (node: Parts<"sessions">, scope: Scope, clientId: string): NamedQueue => ({
  fields: { client_id: clientId },
  scope,
  isWhole: true,
  ...queueOfSession(Effect.suspend(() => findSession(node, clientId)))
})

const groupQueue = Effect.fnUntraced(
  function* (
    node: Parts<"clusteredNode" | "scheduler" | "services">,
    scope: Scope,
    group: string,
    isDeletion: boolean
  ): Effect.fn.Return<NamedQueue, NotFound | Refused> {
    const key = groupKeyOf(scope.filter(group))
    if (key === undefined) {
      return yield* new NotFound({
        message: `${JSON.stringify(group)} is not a shared group such as $share/workers/jobs`
      })
    }
    const found = node.services.groups.get(key)
    const isSeen = found !== undefined && seesQueue(scope, found)
    if (isSeen && isDeletion) yield* requireAllMembers(node, scope, found)
    return {
      fields: { topic_filter: key },
      isWhole: false,
      scope,
      ...queueOfGroup(node.services, isSeen ? key : undefined)
    }
  }
)

const matching = (scope: Scope, filter: string | undefined): Effect.Effect<(one: WaitingMessage) => boolean, Invalid> =>
  filter === undefined || validateTopicFilter(filter)
    ? Effect.succeed(({ message }) => filter === undefined || matches(filter, scope.shownTopic(message.topic)))
    : new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(filter)}` })

/** Null if this node has reached the end of its part. */
const cursorOf = Effect.fnUntraced(
  function* (node: Parts<"currentSettings" | "services">, queue: NamedQueue, after: string | undefined) {
    const cursor = after === undefined ? start : yield* readCursor(node, after)
    return cursor === null && queue.isWhole ? yield* startAgain() : cursor
  }
)

const sizeOf = (queue: Queue) =>
  queue.inTurn((subQueues) => sumOf(subQueues, ({ inflight, queuedMessages }) => queuedMessages + inflight.size))

const show = Effect.fnUntraced(
  function* (
    node: Parts<"currentSettings" | "rules" | "scheduler" | "services">,
    queue: NamedQueue,
    query: QueueQuery
  ) {
    const { after, filter, limit = defaultLimit } = query
    const isMatch = yield* matching(queue.scope, filter)
    const isHidden = reservedTopics(node, queue.scope, "subscribe")
    const total = yield* sizeOf(queue)
    const from = yield* cursorOf(node, queue, after)
    const messages: Array<QueuedMessage> = []
    let bytes = 0
    const take = (subQueue: Outgoing, found: ReadonlyArray<WaitingMessage>) => {
      for (const [index, one] of found.entries()) {
        // A queue drops an expired message only when its turn comes.
        const isExpired = !one.isInFlight && one.message.isExpired(node.scheduler.now)
        if (isExpired || !isMatch(one) || isHidden(one.message.topic)) continue
        if (messages.length >= limit || bytes >= pageBytes) return index
        messages.push(rowOf(node, queue.scope, subQueue, one))
        bytes += one.message.end - one.message.start
      }
      return undefined
    }
    const pageSize = filter === undefined ? Math.ceil(limit) + 1 : searchedAtOnce
    const next = from && (yield* walkQueue(node.services, queue, { from, pageSize, isChange: false, take }))
    return { total, messages, next: cursorText(node, next) }
  }
)

/**
 * The mark is a time, and pairs of a stored sub-queue and its last message. A message that a member gives back, or that
 * another node has kept, may be older than its place in the queue. So the time decides only if the mark has no place.
 */
const wasThereAt = ([time = Infinity, ...ends]: ReadonlyArray<number>, subQueue: Outgoing, one: WaitingMessage) => {
  const at = one.kind === "stored"
    ? ends.findIndex((number, at) => at % 2 === 0 && number === subQueue.durable?.number)
    : -1
  return at < 0 ? one.message.receivedAt <= time : one.number <= (ends[at + 1] ?? 0)
}

/** All requests of a deletion share one audit entry. Each updates it, so one that ends halfway is audited too. */
const remove = Effect.fnUntraced(
  function* (
    node: Parts<"auditLog" | "currentSettings" | "journal" | "log" | "rules" | "services">,
    queue: NamedQueue,
    query: QueueDeletionQuery,
    deletions: Deletions
  ) {
    const { after, all, dry_run, filter, id } = query
    if ([all, filter, id].filter((one) => one !== undefined).length !== 1) {
      return yield* new Invalid({ message: "expected exactly one of id, filter and all=true" })
    }
    const isMatch = yield* matching(queue.scope, filter)
    const isReserved = reservedTopics(node, queue.scope, "publish")
    // Only the holder of a session may judge the cursor.
    const ends = yield* queue.inTurn((subQueues) =>
      subQueues.slice(0, maxMarkedSubQueues).flatMap(({ durable }) =>
        durable ? [durable.number, durable.lastSequence] : []
      )
    )
    const { mark, preview } = yield* deletionOf(node, query, [node.services.scheduler.refresh(), ...ends])
    const from = id === undefined || after !== undefined
      ? yield* cursorOf(node, queue, after)
      : yield* queue.inTurn((subQueues) => cursorBefore(node, subQueues, id))
    const isChange = dry_run === "false"
    const counts = { messages: 0, in_flight: 0 }
    let hasLooked = false
    const take = (subQueue: Outgoing, found: ReadonlyArray<WaitingMessage>) => {
      const selected = found.filter(id === undefined ? isMatch : (one) => idOf(node, subQueue, one) === id)
        .filter((one) => !isReserved(one.message.topic) && wasThereAt(mark, subQueue, one))
      const deleted = selected.filter((one) => isDeletable(subQueue, one))
      counts.messages += deleted.length
      counts.in_flight += selected.length - deleted.length
      if (isChange && deleted.length > 0) {
        deleteWaiting(subQueue, deleted)
        const event = { event: "messages_dropped", reason: "deleted by the administrator" } as const
        if (queue.isWhole) node.services.log.history.record(subQueue.session.clientId, event, deleted.length)
      }
      // The message with the id is in the first step, or nowhere.
      hasLooked = id !== undefined
      return hasLooked ? found.length : undefined
    }
    const hasChanged = () => isChange && counts.messages > 0
    const chosen = { ...queue.fields, ...id === undefined ? filter === undefined ? { all: true } : { filter } : { id } }
    const by = yield* Author
    const nameAt = (cursor: Cursor | null) => JSON.stringify([by, chosen, cursorText(node, cursor)])
    let deletion = isChange ? deletions.get(nameAt(from)) : undefined
    if (isChange) deletions.delete(nameAt(from))
    const audit = Effect.gen(function* () {
      yield* changedNothing
      if (!hasChanged()) return
      const messages = (deletion?.messages ?? 0) + counts.messages
      const action = "queued messages deleted by the administrator"
      yield* logRequest(node, action, { ...chosen, messages: counts.messages })
      deletion = { key: yield* node.auditLog.add(by, action, { ...chosen, messages }, deletion?.key), messages }
    })
    const walk = from === null
      ? Effect.succeed(null)
      : walkQueue(node.services, queue, { from, pageSize: id === undefined ? searchedAtOnce : 1, isChange, take })
    const next = yield* Effect.onExit(walk, () => audit)
    if (next !== null && deletion !== undefined) deletions.set(nameAt(next), deletion)
    if (hasChanged()) yield* awaitDisk(node)
    return {
      dry_run: !isChange,
      ...counts,
      preview: preview({ effect: "deletes", of: "queued_messages", count: counts.messages, detail: "from the queue" }),
      next: hasLooked ? null : cursorText(node, next)
    }
  }
)

const rowOf = (
  node: Parts<"currentSettings" | "services">,
  scope: Scope,
  subQueue: Outgoing,
  one: WaitingMessage
): QueuedMessage => ({
  id: idOf(node, subQueue, one),
  qos: one.qos,
  in_flight: one.isInFlight,
  ...shownMessage(node.services, scope, one.message)
})
