// Reduces a field of one topic over a range, for a chart.
// The work runs in slices, and only one batch of messages is in memory, however long the range is.
import { Effect } from "effect"
import { MetricNames, noNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import type { Work } from "../../otp/inSlices.ts"
import { Position } from "../../stream/reading/Position.ts"
import type { StreamLoss } from "../../stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../stream/reading/StreamMessage.ts"
import { Invalid } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { type ManagedNode, runInSlices } from "../server/ManagedNode.ts"
import type { Chart, ChartQuery } from "./api.ts"
import { fieldValue, type ValueReader } from "./fieldValue.ts"
import { Intervals } from "./Intervals.ts"
import { findStream, openCursor, openRange } from "./openRange.ts"
import { sparkplugMetric } from "./sparkplugMetric.ts"

const defaultIntervals = 300
const mostIntervals = 5_000
const messagesAtOnce = 2_000
/** A payload is read in one step, which must stay short. A larger one is skipped. */
const mostPayloadBytes = 1024 * 1024
/** The cost of reading a payload beside its bytes, and the bytes that cost one step (otp/inSlices.ts). */
const costOfMessage = 3
const bytesPerStep = 30

/** Returns a function that gives the reader for the messages from a time on. */
const valueReaders = Effect.fnUntraced(function* (node: ManagedNode, name: string, query: ChartQuery, until: number) {
  const { alias, datatype, field = "", topic } = query
  const filter = sparkplugTopic(topic)?.birthTopic
  if (filter === undefined) {
    return () => Effect.succeed<ValueReader>({ valueOf: fieldValue(field), validBefore: Infinity })
  }
  if (field === "") return yield* new Invalid({ message: "field: a topic of Sparkplug B needs the name of a metric" })
  const keepers = node.services.streams.covering(filter).map((stream) => stream.name)
  const stream = keepers.includes(name) ? name : keepers[0] ?? name
  const principal = (yield* CurrentPrincipal).name
  const births = yield* openCursor(node, { subject: { stream, filter }, position: new Position(0), until, principal })
  const known = node.services.publish.hooks.births?.of(topic)?.names ?? noNames
  // A member needs the aliases of its templates too, which the query cannot give.
  const names = alias === undefined && (datatype === undefined || known.withName(field)?.parent !== undefined)
    ? known
    : MetricNames.ofList([{ name: field, alias, datatype }])
  return sparkplugMetric(field, names, births)
})

/** Adds the messages from the index `from` on, as long as the reader is valid. Returns the index of the next one. */
function* add(intervals: Intervals, messages: ReadonlyArray<StreamMessage>, from: number, reader: ValueReader) {
  let index = from
  for (let next = messages[index]; next !== undefined && next.time < reader.validBefore; next = messages[++index]) {
    const { correctedTime, payload, time } = next
    let size = payload.length
    intervals.add(
      intervals.has(correctedTime) ? correctedTime : time,
      payload.length > mostPayloadBytes ? undefined : reader.valueOf(payload, (bytes) => size += bytes)
    )
    yield costOfMessage + size / bytesPerStep
  }
  return index
}

export const reduceRange = Effect.fnUntraced(function* (node: ManagedNode, name: string, query: ChartQuery) {
  const { intervals: most = defaultIntervals, since, topic, until } = query
  yield* findStream(node, name)
  if (!validateTopicName(topic)) return yield* new Invalid({ message: "topic: expected a topic without wildcards" })
  if (!Number.isInteger(most) || most < 1 || most > mostIntervals) {
    return yield* new Invalid({ message: `intervals: expected a whole number from 1 to ${mostIntervals}, not ${most}` })
  }
  const cursor = yield* openRange(node, name, { filter: topic, since, until })
  const readerAt = yield* valueReaders(node, name, query, cursor.until)
  const lost: Array<StreamLoss> = []
  let intervals: Intervals | undefined
  for (;;) {
    const { isAtEnd, losses, messages, missing } = yield* cursor.next(messagesAtOnce)
    // A range from the earliest message on begins with that message, and not in 1970.
    const filling = intervals ??= new Intervals(
      cursor.position.since || (messages[0]?.correctedTime ?? Infinity),
      cursor.until,
      most
    )
    for (let index = 0; index < messages.length;) {
      const reader = yield* readerAt(messages[index]?.time ?? 0)
      index = yield* runInSlices(node, (): Work<number> => add(filling, messages, index, reader))
    }
    lost.push(...losses)
    if (isAtEnd) return { ...filling.result(), lost, missing } satisfies Chart
  }
})
