// Downsamples a field of one topic over a range, for a chart. The work runs in slices, and only one batch of messages
// is in memory, however long the range is.
import { Effect } from "effect"
import { decodeSparkplug, valueAt, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { MetricNames, noNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError, ValueCount } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import type { Work } from "../../otp/inSlices.ts"
import { Decimal, type Json } from "../../platform/json/Json.ts"
import { lazyOf } from "../../platform/json/LazyJson.ts"
import { JsonError, readJson, readLazily } from "../../platform/json/readJson.ts"
import { unpackSparkplug } from "../../platform/unpackSparkplug.ts"
import { Position } from "../../stream/reading/Position.ts"
import type { StreamCursor, StreamLoss } from "../../stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../stream/reading/StreamMessage.ts"
import { Invalid } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { type ManagedNode, runInSlices } from "../server/ManagedNode.ts"
import { chartedNumber } from "../topicTree/chartedNumber.ts"
import type { Chart, ChartPoint, ChartQuery } from "./api.ts"
import { findStream, openCursor, openRange } from "./openRange.ts"

const defaultIntervals = 300
const maxIntervals = 5_000
const messagesAtOnce = 2_000
/** A payload is read in one step, which must stay short. A larger one is skipped. */
const maxPayloadBytes = 1024 * 1024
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
      payload.length > maxPayloadBytes ? undefined : reader.valueOf(payload, (bytes) => size += bytes)
    )
    yield costOfMessage + size / bytesPerStep
  }
  return index
}

export const reduceRange = Effect.fnUntraced(function* (node: ManagedNode, name: string, query: ChartQuery) {
  const { intervals: most = defaultIntervals, since, topic, until } = query
  yield* findStream(node, name)
  if (!validateTopicName(topic)) return yield* new Invalid({ message: "topic: expected a topic without wildcards" })
  if (!Number.isInteger(most) || most < 1 || most > maxIntervals) {
    return yield* new Invalid({ message: `intervals: expected a whole number from 1 to ${maxIntervals}, not ${most}` })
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

type Point = { -readonly [Field in keyof ChartPoint]: ChartPoint[Field] }

/**
 * Reduces values to the minimum, mean and maximum of each interval of a range, for the chart of a stream. The memory
 * depends on the number of intervals, and not on the number of values.
 */
class Intervals {
  private readonly since: number
  private readonly until: number
  private readonly millis: number
  private readonly points: Array<Point | undefined>
  private skipped = 0

  /** The times are in ms since 1970. An interval is a whole number of ms, so there may be fewer than `most`. */
  constructor(since: number, until: number, most: number) {
    this.since = Math.floor(Math.min(since, until))
    this.until = until
    this.millis = Math.max(1, Math.ceil((until - this.since) / most))
    this.points = Array.from({ length: Math.max(1, Math.ceil((until - this.since) / this.millis)) })
  }

  has(time: number): boolean {
    return time >= this.since && time <= this.until
  }

  /** A value outside the range counts for the nearest interval, because the clocks of nodes differ. */
  add(time: number, value: number | undefined): void {
    if (value === undefined) return void this.skipped++
    const index = Math.max(0, Math.min(this.points.length - 1, Math.floor((time - this.since) / this.millis)))
    const point = this.points[index] ??= {
      time: this.since + index * this.millis,
      min: value,
      mean: value,
      max: value,
      count: 0
    }
    point.count++
    point.min = Math.min(point.min, value)
    point.max = Math.max(point.max, value)
    // A sum, or the difference of value and mean, could exceed the largest number.
    point.mean += value / point.count - point.mean / point.count
  }

  result(): Omit<Chart, "lost" | "missing"> {
    const { millis, points, since, skipped, until } = this
    return { since, until, interval_millis: millis, points: points.filter((point) => point !== undefined), skipped }
  }
}

export interface ValueReader {
  /** Returns undefined if the payload has no such value. `onUnpacked` gets the real size of a compressed one. */
  readonly valueOf: (payload: Buffer, onUnpacked?: (bytes: number) => void) => number | undefined
  /** Messages from this time on need another reader. */
  readonly validBefore: number
}

/** Above this length, it is faster to read only the parts on the path. */
const shortText = 4_096

/** `field` is a JSON pointer [RFC6901] if it begins with a slash. Otherwise dots separate its keys. */
const keysOf = (field: string): ReadonlyArray<string> =>
  field.startsWith("/")
    ? field.slice(1).split("/").map((key) => key.replaceAll("~1", "/").replaceAll("~0", "~"))
    : field.split(".")

const partOf = (value: Json | undefined, key: string): Json | undefined => {
  if (typeof value !== "object" || value === null || value instanceof Decimal) return undefined
  const name = !Array.isArray(value) ? key : /^\d+$/.test(key) ? Number(key) : -1
  const lazy = lazyOf(value)
  if (lazy !== undefined) return lazy.part(name)
  return Object.hasOwn(value, name) ? Reflect.get(value, name) : undefined
}

/** Returns a function that reads the field of a payload. An empty `field` stands for the whole payload. */
export const fieldValue = (field: string): ValueReader["valueOf"] => {
  const keys = field === "" ? [] : keysOf(field)
  return (payload) => {
    const text = payload.toString()
    const json = text.length > shortText ? readLazily(text) : readJson(text)
    if (json instanceof JsonError) return keys.length === 0 ? chartedNumber(text) : undefined
    const value = keys.reduce(partOf, json)
    return chartedNumber(value instanceof Decimal ? value.text : value)
  }
}

/** Decoding this many values takes some 10 ms. A larger payload is skipped. */
const maxValues = 50_000
const birthsAtOnce = 100

const metricValue = (field: string, names: MetricNames): ValueReader["valueOf"] => (payload, onUnpacked) => {
  const decoded = decodeSparkplug(unpackSparkplug(payload, onUnpacked), names, new ValueCount(maxValues))
  return decoded instanceof ProtobufError ? undefined : chartedNumber(valueAt(valuesByName(decoded.metrics), field))
}

/**
 * Reads one metric of Sparkplug B in the messages of a topic, for a chart. A message is read with the last birth before
 * it, because each birth may give the aliases other meanings. Returns a function that gives the reader for a time. The
 * times must ascend. `first` counts until the first birth.
 */
const sparkplugMetric = (field: string, first: MetricNames, births: StreamCursor) => {
  let names = first
  /** The births that were read and are not in force yet, the oldest last. */
  let coming: Array<StreamMessage> = []
  let hasAllBirths = false
  const nextBirthAt = () => coming.at(-1)?.time ?? (hasAllBirths ? Infinity : 0)
  return Effect.fnUntraced(function* (time: number): Effect.fn.Return<ValueReader> {
    let birth: StreamMessage | undefined
    while (nextBirthAt() <= time) {
      birth = coming.pop() ?? birth
      if (coming.length > 0 || hasAllBirths) continue
      const { isAtEnd, messages } = yield* births.next(birthsAtOnce)
      coming = messages.toReversed()
      hasAllBirths = isAtEnd
    }
    const read = birth === undefined ? names : MetricNames.ofBirth(unpackSparkplug(birth.payload))
    names = read instanceof ProtobufError ? noNames : read
    return { valueOf: metricValue(field, names), validBefore: nextBirthAt() }
  })
}
