// Finds recent messages of some topic filters on this node: in streams, in the topic tree, and among the retained ones.
// The search has a limit, however many topics the node has.
import { Effect } from "effect"
import { Message } from "../../mqtt/Message.ts"
import { matches } from "../../mqtt/Topic.ts"
import type { Work } from "../../otp/inSlices.ts"
import { Author } from "../Principal.ts"
import { type ManagedNode, runInSlices } from "../server/ManagedNode.ts"
import { openCursor } from "../streams/openRange.ts"
import { trafficWatchOf } from "../topicTree/TrafficWatch.ts"
import { mostTriedMessages, type TriedMessage } from "./api.ts"

export interface RecentMessage {
  readonly source: TriedMessage["source"]
  readonly message: Message
}

const mostFilters = 10
/** The search of each tree ends after this many topics. */
const mostTopics = 100_000
/** An editor runs the rule after each key. */
const largestPayload = 1024 * 1024
const streamMillis = 1_000

const newestFirst = (all: ReadonlyArray<RecentMessage>): ReadonlyArray<RecentMessage> =>
  all.toSorted((one, other) => other.message.receivedAt - one.message.receivedAt)

/** Asking makes the topic tree count for a while. So the next request gets the messages that came meanwhile. */
function* latestMessages(node: ManagedNode, filters: ReadonlyArray<string>): Work<ReadonlyArray<RecentMessage>> {
  let found: ReadonlyArray<RecentMessage> = []
  let left = mostTopics
  for (const { last, topic } of trafficWatchOf(node).look().topics.values()) {
    if (left-- === 0) break
    yield filters.length
    // The tree keeps only the start of a long payload.
    if (last === undefined || last.start.length < last.bytes) continue
    if (last.at <= (found[mostTriedMessages - 1]?.message.receivedAt ?? 0)) continue
    if (!filters.some((filter) => matches(filter, topic))) continue
    const { at: now, publisher, retain } = last
    const payload = Buffer.from(last.start, "latin1")
    const qos = last.qos === 1 || last.qos === 2 ? last.qos : 0
    const message = Message.make({ topic, payload, qos, retain, publisher, properties: null, now })
    found = newestFirst([...found, { source: "latest", message }]).slice(0, mostTriedMessages)
    yield mostTriedMessages
  }
  return found
}

function* retainedMessages({ services }: ManagedNode, filter: string): Work<ReadonlyArray<RecentMessage>> {
  const stepsAtOnce = 100
  const cursor = services.retainer.cursor(filter)
  const found: Array<RecentMessage> = []
  for (let steps = 0; steps < mostTopics && !cursor.done && found.length < mostTriedMessages; steps += stepsAtOnce) {
    const message = cursor.next(stepsAtOnce)
    if (message !== undefined) found.push({ source: "retained", message })
    yield stepsAtOnce
  }
  return found
}

/** Reads the streams of all nodes. A stream whose last messages are hard to find gives none. */
const streamMessages = Effect.fnUntraced(function* (node: ManagedNode, filter: string) {
  const { streams } = node.services
  const stream = streams.candidatesFor(filter)[0]?.name
  if (stream === undefined) return []
  const position = streams.positionAt(stream, { _tag: "Last", count: mostTriedMessages })
  const options = { subject: { stream, filter }, position, until: streams.parts.now(), principal: yield* Author }
  const messages = yield* openCursor(node, options).pipe(
    Effect.flatMap((cursor) => cursor.next(mostTriedMessages)),
    Effect.map((page) => page.messages),
    Effect.scoped,
    Effect.timeoutOrElse({ duration: streamMillis, orElse: () => Effect.succeed([]) })
  )
  return messages.toReversed().map((one): RecentMessage => ({
    source: "stream",
    message: one.toMessage(false)
  }))
})

/** The same message may come from several sources. */
export const recentMessages = Effect.fnUntraced(function* (node: ManagedNode, topicFilters: ReadonlyArray<string>) {
  const filters = topicFilters.slice(0, mostFilters)
  const found = [
    ...yield* Effect.forEach(filters, (filter) => streamMessages(node, filter), { concurrency: "unbounded" }),
    ...yield* Effect.forEach(filters, (filter) => runInSlices(node, () => retainedMessages(node, filter))),
    yield* runInSlices(node, () => latestMessages(node, filters))
  ]
  return newestFirst(found.flat().filter(({ message }) => message.payloadLength <= largestPayload))
})
