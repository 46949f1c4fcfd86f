// Finds recent messages, on which the draft of a message rule or of a payload format is tried.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import { Message } from "../../mqtt/Message.ts"
import { matches } from "../../mqtt/Topic.ts"
import { Author } from "../Principal.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { openCursor } from "../streams/openRange.ts"
import { maxTriedMessages } from "./distinctMessages.ts"

export interface RecentMessage {
  readonly source: "given" | "latest" | "retained" | "stream"
  readonly message: Message
}

const maxFilters = 10
/** The search of each tree ends after this many topics. */
const maxTopics = 100_000
/** An editor runs its draft after each key. */
const largestPayload = 1024 * 1024
const streamMillis = 1_000

const newestFirst = (all: ReadonlyArray<RecentMessage>): ReadonlyArray<RecentMessage> =>
  all.toSorted((one, other) => other.message.receivedAt - one.message.receivedAt)

/** Asking makes the topic tree count for a while. So the next request gets the messages that came meanwhile. */
function* latestMessages(
  node: Parts<"trafficWatch">,
  filters: ReadonlyArray<string>
): Work<ReadonlyArray<RecentMessage>> {
  let found: ReadonlyArray<RecentMessage> = []
  let left = maxTopics
  for (const { last, topic } of node.trafficWatch.look().topics.values()) {
    if (left-- === 0) break
    yield filters.length
    // The tree keeps only the start of a long payload.
    if (last === undefined || last.start.length < last.bytes) continue
    if (last.at <= (found[maxTriedMessages - 1]?.message.receivedAt ?? 0)) continue
    if (!filters.some((filter) => matches(filter, topic))) continue
    const { at: now, publisher, retain } = last
    const payload = Buffer.from(last.start, "latin1")
    const qos = last.qos === 1 || last.qos === 2 ? last.qos : 0
    const message = Message.make({ topic, payload, qos, retain, publisher, properties: null, now })
    found = newestFirst([...found, { source: "latest", message }]).slice(0, maxTriedMessages)
    yield maxTriedMessages
  }
  return found
}

function* retainedMessages({ retainer }: Parts<"retainer">, filter: string): Work<ReadonlyArray<RecentMessage>> {
  const stepsAtOnce = 100
  const cursor = retainer.cursor(filter)
  const found: Array<RecentMessage> = []
  for (let steps = 0; steps < maxTopics && !cursor.done && found.length < maxTriedMessages; steps += stepsAtOnce) {
    const message = cursor.next(stepsAtOnce)
    if (message !== undefined) found.push({ source: "retained", message })
    yield stepsAtOnce
  }
  return found
}

/** Reads the streams of all nodes. A stream whose last messages are hard to find gives none. */
const streamMessages = Effect.fnUntraced(function* (node: Parts<"streams">, filter: string) {
  const { streams } = node
  const stream = streams.candidatesFor(filter)[0]?.name
  if (stream === undefined) return []
  const position = streams.positionAt(stream, { _tag: "Last", count: maxTriedMessages })
  const options = { subject: { stream, filter }, position, until: streams.parts.now(), principal: yield* Author }
  const messages = yield* openCursor(node, options).pipe(
    Effect.flatMap((cursor) => cursor.next(maxTriedMessages)),
    Effect.map((page) => page.messages),
    Effect.scoped,
    Effect.timeoutOrElse({ duration: streamMillis, orElse: () => Effect.succeed([]) })
  )
  return messages.toReversed().map((one): RecentMessage => ({
    source: "stream",
    message: one.toMessage(false)
  }))
})

/**
 * Finds recent messages of some topic filters on this node: in streams, in the topic tree, and among the retained ones.
 * The search has a limit, however many topics the node has. The same message may come from several sources.
 */
export const recentMessages = Effect.fnUntraced(
  function* (node: Parts<"retainer" | "scheduler" | "streams" | "trafficWatch">, topicFilters: ReadonlyArray<string>) {
    const filters = topicFilters.slice(0, maxFilters)
    const found = [
      ...yield* Effect.forEach(filters, (filter) => streamMessages(node, filter), { concurrency: "unbounded" }),
      ...yield* Effect.forEach(filters, (filter) => runInSlices(node, () => retainedMessages(node, filter))),
      yield* runInSlices(node, () => latestMessages(node, filters))
    ]
    return newestFirst(found.flat().filter(({ message }) => message.payloadLength <= largestPayload))
  }
)
