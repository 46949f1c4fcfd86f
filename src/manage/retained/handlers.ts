// Lists, shows and deletes retained messages. To delete one, it publishes an empty retained message. So the store and
// the other nodes learn of the deletion in the usual way.
// A request never deletes a message that arrived after the request.
import { Effect } from "effect"
import type { Action } from "../../access/rules/Rule.ts"
import type { Work } from "../../base/otp/inSlices.ts"
import { searchFor } from "../../base/std/text.ts"
import { publishAcknowledged, PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { AckMode, brokerSource } from "../../broker/publish/Source.ts"
import type { RetainedReading } from "../../broker/retain/RetainedTree.ts"
import { shortValueBytes } from "../../broker/stream/KeptTopics.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import { hasControl } from "../../mqtt/controlCharacters.ts"
import { Message } from "../../mqtt/Message.ts"
import { isSystemTopic, validateTopicFilter } from "../../mqtt/Topic.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { Invalid, refuse, Refused } from "../errors.ts"
import { decodedField } from "../messages/decodedField.ts"
import { shownPayload } from "../messages/messageFields.ts"
import { deletionOf } from "../preview/asOf.ts"
import { requireUnreserved, reservedTopics } from "../reservedTopics.ts"
import { ownScope, type Scope, scopeOf, wholeBroker } from "../Scope.ts"
import {
  changedNothing,
  changedOrNotFound,
  type Handlers,
  logChange,
  maySeePayloads,
  orNotFound
} from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { type Listing, makePage, pageResponse } from "../server/pageResponse.ts"
import { previewOf } from "../topicTree/previewOf.ts"
import { sampleBytes, sampleOf } from "../topicTree/Traffic.ts"
import type { ListedRetained, RetainedApi, RetainedFilter, RetainedMessage, RetainedQuery } from "./api.ts"

/** The number of messages that are deleted at a time. Their changes reach the disk before the next ones follow. */
const deletedAtOnce = 200
/** Nodes of the tree in one step (otp/inSlices.ts), about 0.5 µs. */
const nodesPerStep = 10

export const handlers: Handlers<
  typeof RetainedApi,
  Parts<
    | "auditLog"
    | "builtIn"
    | "counters"
    | "currentSettings"
    | "journal"
    | "log"
    | "publish"
    | "retainer"
    | "rules"
    | "scheduler"
    | "topics"
  >
> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    const filter = scope.topic(yield* checkFilter(query.filter))
    const showsPayloads = query.preview === "true" && (yield* maySeePayloads(node))
    return yield* pageResponse(node, "retained", query, () => ({
      ...listing(node, filter, { ...query, scope }),
      ...showsPayloads &&
        { rowOf: (one: Message) => ({ ...rowOf(node, scope, one), preview: shortPayload(node, one) }) }
    }))
  }),
  show: ({ params: { topic } }) =>
    Effect.flatMap(ownScope, (scope) => orNotFound(showRetained(node, scope.topic(topic), scope), noMessage(topic))),
  remove: Effect.fnUntraced(function* ({ params: { topic } }) {
    const scope = yield* ownScope
    yield* requireUnreserved(node, scope, "publish", topic)
    yield* changedOrNotFound(removeRetained(node, scope.topic(topic)), noMessage(topic))
  }),
  removeAll: Effect.fnUntraced(function* ({ query: { as_of, confirm, ...filter } }) {
    const scope = yield* scopeOf(node, filter)
    const dry_run = confirm === undefined ? "true" : "false"
    const { isDryRun, mark, preview } = yield* deletionOf(node, { as_of, dry_run }, [node.scheduler.refresh()])
    const counts = yield* removeAllRetained(
      node,
      { ...filter, scope, asOf: as_of === undefined ? undefined : mark[0] },
      confirm
    )
    const count = isDryRun ? counts.matching : counts.deleted
    return { ...counts, preview: preview({ effect: "deletes", of: "retained_messages", count, detail: "" }) }
  })
})

interface Selection extends RetainedFilter {
  /** It comes from `Scope.idOf`. */
  readonly publisher?: string
  readonly scope?: Scope
  /** Only the messages that matched at this time of the broker's clock. */
  readonly asOf?: number | undefined
}

const shortPayload = ({ publish }: Parts<"publish">, message: Message): string =>
  previewOf(
    sampleOf(message, 0, shortValueBytes),
    message.payloadLength > sampleBytes ? undefined : decodedField(publish.hooks, message, Infinity).decoded?.json
  )

const noMessage = (topic: string): string => `topic ${topic} has no retained message`

const listing = (
  node: Parts<"retainer" | "rules" | "scheduler">,
  filter: string,
  query: RetainedQuery & { readonly scope: Scope }
): Listing<Message, ListedRetained> => ({
  entries: messagesOf(node.retainer.cursor(filter)),
  nameOf: ({ topic }) => query.scope.shownTopic(topic),
  keyOf: query.sort === "payload_bytes"
    ? ({ payloadLength }) => payloadLength
    : query.sort === "received_at"
    ? ({ receivedAt }) => node.scheduler.clock.toSystemTime(receivedAt)
    : undefined,
  matches: matching(node, query, "subscribe"),
  rowOf: (message) => rowOf(node, query.scope, message)
})

/** Returns the first topic that matches a valid filter. */
export const firstRetainedTopic = (
  node: Parts<"retainer" | "rules" | "scheduler">,
  filter: string
): Effect.Effect<string | undefined> =>
  Effect.map(
    runInSlices(node, () => makePage({ limit: 1 }, listing(node, filter, { scope: wholeBroker }))),
    ({ rows }) => rows[0]?.topic
  )

export const showRetained = (
  node: Parts<"publish" | "retainer" | "rules" | "scheduler">,
  topic: string,
  scope = wholeBroker
): RetainedMessage | undefined => {
  if (reservedTopics(node, scope, "subscribe")(topic)) return undefined
  const message = node.retainer.get(topic)
  if (message === undefined) return undefined
  const row = rowOf(node, scope, message)
  return { ...row, ...shownPayload(message.payload), ...decodedField(node.publish.hooks, message, row.received_at) }
}

/** Returns false if the topic has no retained message. */
export const removeRetained = Effect.fnUntraced(
  function* (
    node: Parts<
      "auditLog" | "counters" | "currentSettings" | "journal" | "log" | "publish" | "retainer" | "scheduler" | "topics"
    >,
    topic: string
  ) {
    if (node.retainer.get(topic) === undefined) return false
    yield* deleteTopics(node, [topic])
    yield* logChange(node, "retained message deleted by the administrator", { topic })
    return true
  }
)

/** Deletes nothing unless `confirm` is the number of messages that match, or "any". */
export const removeAllRetained = Effect.fnUntraced(
  function* (
    node: Parts<
      | "auditLog"
      | "counters"
      | "currentSettings"
      | "journal"
      | "log"
      | "publish"
      | "retainer"
      | "rules"
      | "scheduler"
      | "topics"
    >,
    query: Selection,
    confirm: number | "any" | undefined
  ) {
    const { retainer } = node
    const filter = (query.scope ?? wholeBroker).topic(yield* checkFilter(query.filter))
    if (isSystemTopic(filter)) return yield* new Invalid({ message: "filter: the broker itself keeps $SYS topics" })
    const matches = matching(node, query, "publish")
    // Both cursors see the same messages, and none that come later.
    const counted = retainer.cursor(filter)
    const deleting = retainer.cursor(filter)
    const count = yield* runInSlices(node, () => countOf(counted, matches))
    if (confirm === undefined) return yield* Effect.as(changedNothing, { matching: count, deleted: 0 })
    if (confirm !== "any" && (query.asOf === undefined ? count !== confirm : count > confirm)) {
      return yield* refuse(`${count} messages match, not ${confirm}. Nothing was deleted. Confirm the present number.`)
    }
    let deleted = 0
    const deleteAll = Effect.gen(function* () {
      while (!deleting.done) {
        const found = yield* runInSlices(node, () => nextMessages(deleting, matches))
        // If a new message has replaced a counted one, the new message is not deleted.
        const topics = found.filter((one) => retainer.get(one.topic) === one).map(({ topic }) => topic)
        if (topics.length > 0) yield* deleteTopics(node, topics)
        deleted += topics.length
      }
    })
    // A deletion that ends halfway needs its entry too.
    yield* Effect.onExit(
      deleteAll,
      () =>
        logChange(node, "retained messages deleted by the administrator", {
          filter,
          search: query.search,
          publisher: query.publisher,
          messages: deleted
        })
    )
    return { matching: count, deleted }
  }
)

const rowOf = (
  { retainer, scheduler: { clock } }: Parts<"retainer" | "scheduler">,
  scope: Scope,
  message: Message
): ListedRetained => {
  const expiresAt = retainer.expiryOf(message)
  return {
    topic: scope.shownTopic(message.topic),
    qos: message.qos,
    payload_bytes: message.payloadLength,
    ...scope.publisher(message.publisher),
    received_at: clock.toSystemTime(message.receivedAt),
    expires_at: expiresAt === 0 ? null : clock.toSystemTime(expiresAt)
  }
}

const matching = (node: Parts<"rules" | "scheduler">, filter: Selection, action: Action) => {
  const { max_age_seconds = Infinity, max_bytes = Infinity, min_age_seconds = 0, min_bytes = 0, qos } = filter
  const { asOf, scope = wholeBroker } = filter
  const now = asOf ?? node.scheduler.refresh()
  const publisher = filter.publisher === undefined ? undefined : sessionIdOf(filter.publisher)
  const isReserved = reservedTopics(node, scope, action)
  const isFound = searchFor(filter.search ?? "")
  return (message: Message): boolean => {
    const seconds = (now - message.receivedAt) / 1000
    return (asOf === undefined || seconds >= 0) && message.payloadLength >= min_bytes &&
      message.payloadLength <= max_bytes &&
      (min_age_seconds === 0 || seconds >= min_age_seconds) && seconds <= max_age_seconds &&
      (qos === undefined || message.qos === qos) &&
      (publisher === undefined || message.publisher === publisher) && scope.hasTopic(message.topic) &&
      !isReserved(message.topic) && isFound(scope.shownTopic(message.topic))
  }
}

/** Completes when the deletions are on disk. Strict subscribers would disconnect at some topics, so they are not told. */
const deleteTopics = Effect.fnUntraced(
  function* (
    node: Parts<"counters" | "currentSettings" | "journal" | "publish" | "retainer" | "scheduler" | "topics">,
    topics: ReadonlyArray<string>
  ) {
    const { currentSettings: settings, journal, retainer } = node
    const isSilent = (topic: string) => settings.connection.refusesControl && hasControl(topic)
    const [silent, told] = [topics.filter(isSilent), topics.filter((topic) => !isSilent(topic))]
    if (silent.length > 0 && !journal.admission.takesDeletions) return yield* notDeleted(silent.length)
    for (const message of silent.flatMap((topic) => retainer.get(topic) ?? [])) retainer.purge(message, "this node")
    if (told.length > 0) yield* publishEmpty(node, told)
    if (silent.length > 0) {
      yield* Effect.mapError(awaitBatch(journal, journal.barrier()), () => notDeleted(silent.length))
    }
  }
)

const notDeleted = (count: number) =>
  refuse(`${count} messages were not deleted: the store or the retainer takes no changes`)

const publishEmpty = (
  node: Parts<"counters" | "journal" | "publish" | "scheduler" | "topics">,
  topics: ReadonlyArray<string>
): Effect.Effect<void, Refused> =>
  Effect.callback<void, Refused>((resume) => {
    const queue = new PublishQueue(node, { ...brokerSource, ackMode: AckMode.ReasonCode }, topics.length)
    let waiting = topics.length
    let refused = 0
    for (const topic of topics) {
      const message = Message.make({
        topic: node.topics.of(topic),
        payload: new Uint8Array(0),
        qos: 1,
        retain: true,
        publisher: "",
        properties: null,
        now: node.scheduler.now
      })
      publishAcknowledged(node, queue, message, ({ reasonCode }) => {
        if (reasonCode >= 0x80) refused++
        if (--waiting > 0) return
        resume(
          refused === 0 ? Effect.void : Effect.fail(notDeleted(refused))
        )
      })
    }
    // The response comes inside another turn. The caller must continue in its own.
  }).pipe(Effect.ensuring(Effect.yieldNow))

const checkFilter = (filter = "#"): Effect.Effect<string, Invalid> =>
  validateTopicFilter(filter)
    ? Effect.succeed(filter)
    : Effect.fail(new Invalid({ message: `filter: expected a topic filter, not ${JSON.stringify(filter)}` }))

function* messagesOf(cursor: RetainedReading): Iterable<Message | undefined> {
  while (!cursor.done) yield cursor.next(nodesPerStep)
}

function* countOf(cursor: RetainedReading, matches: (message: Message) => boolean): Work<number> {
  let count = 0
  for (const message of messagesOf(cursor)) {
    yield 1
    if (message !== undefined && matches(message)) count++
  }
  return count
}

function* nextMessages(cursor: RetainedReading, matches: (message: Message) => boolean): Work<ReadonlyArray<Message>> {
  const found: Array<Message> = []
  while (!cursor.done && found.length < deletedAtOnce) {
    yield 1
    const message = cursor.next(nodesPerStep)
    if (message !== undefined && matches(message)) found.push(message)
  }
  return found
}
