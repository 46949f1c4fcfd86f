// Downsamples a field of one topic over a range, for a chart. The work runs in slices, and only one batch of messages
// is in memory, however long the range is.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import { Position } from "../../broker/stream/reading/Position.ts"
import type { StreamLoss } from "../../broker/stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { Invalid } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { chartedNumber, chartedState } from "../topicTree/chartedNumber.ts"
import type { Chart, ChartPoint, ChartQuery, ChartState } from "./api.ts"
import { findStream, locate, openCursor, openRange } from "./openRange.ts"
import { costOfReading, maxPayloadBytes, type ValueReader, valueReaders } from "./valueReaders.ts"

const defaultIntervals = 300
const maxIntervals = 5_000
const messagesAtOnce = 2_000
const maxStatesOfInterval = 8
/** So many messages show whether a device repeats its state, and at which pace. */
const earlierMessages = 20

function* valueOf(message: StreamMessage, reader: ValueReader): Work<unknown> {
  let size = message.payload.length
  const value = size > maxPayloadBytes ? undefined : reader.valueOf(message, (bytes) => size += bytes)
  yield costOfReading(size)
  return value
}

/** Adds the messages from the index `from` on, as long as the reader is valid. Returns the index of the next one. */
function* add(intervals: Intervals, messages: ReadonlyArray<StreamMessage>, from: number, reader: ValueReader) {
  let index = from
  for (let next = messages[index]; next !== undefined && next.time < reader.validBefore; next = messages[++index]) {
    const { correctedTime, time } = next
    intervals.add(intervals.has(correctedTime) ? correctedTime : time, yield* valueOf(next, reader))
  }
  return index
}

/** Returns no states if the field has been a number, or if the store has lost messages that may have changed it. */
const statesBefore = Effect.fnUntraced(
  function* (
    node: Parts<"rules" | "scheduler" | "services" | "streams" | "tenants">,
    name: string,
    query: ChartQuery,
    since: number
  ) {
    const cursor = yield* openCursor(node, {
      ...yield* locate(node, name, query.topic),
      position: new Position(0, earlierMessages),
      until: since - 1,
      principal: (yield* CurrentPrincipal).name
    })
    const readerAt = yield* valueReaders(node, name, query, cursor.until)
    const states: Array<ChartState> = []
    for (;;) {
      const { isAtEnd, losses, messages } = yield* cursor.next(earlierMessages)
      if (losses.some(({ reason }) => reason === "damaged")) return []
      for (const message of messages) {
        const reader = yield* readerAt(message.time)
        const found = yield* runInSlices(node, () => valueOf(message, reader))
        const state = chartedState(found)
        if (state !== undefined) states.push({ time: message.correctedTime, seen: [state] })
        else if (chartedNumber(found) !== undefined) return []
      }
      if (isAtEnd) return states
    }
  }
)

export const reduceRange = Effect.fnUntraced(
  function* (
    node: Parts<
      "currentSettings" | "log" | "requestLimits" | "rules" | "scheduler" | "services" | "streams" | "tenants"
    >,
    name: string,
    query: ChartQuery
  ) {
    const { intervals: most = defaultIntervals, since, topic, until } = query
    yield* findStream(node, name)
    if (!validateTopicName(topic)) return yield* new Invalid({ message: "topic: expected a topic without wildcards" })
    if (!Number.isInteger(most) || most < 1 || most > maxIntervals) {
      return yield* new Invalid({
        message: `intervals: expected a whole number from 1 to ${maxIntervals}, not ${most}`
      })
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
      if (!isAtEnd) continue
      const result = filling.result()
      const looksBack = cursor.position.since > 0 && (result.states !== undefined || result.points.length === 0)
      const earlier = looksBack ? yield* statesBefore(node, name, query, result.since) : []
      return { ...result, ...(earlier.length > 0 && { earlier_states: earlier }), lost, missing } satisfies Chart
    }
  }
)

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
  /** The states of each interval, the latest last. Undefined once a number has shown that the field is no state. */
  private states: Map<number, Set<string>> | undefined = new Map()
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
  add(time: number, found: unknown): void {
    const index = Math.max(0, Math.min(this.points.length - 1, Math.floor((time - this.since) / this.millis)))
    const value = chartedNumber(found)
    const state = this.states && chartedState(found)
    if (state !== undefined) this.addState(index, state)
    else if (value !== undefined) this.states = undefined
    if (value === undefined) return void this.skipped++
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

  private addState(index: number, state: string): void {
    const seen = this.states?.get(index) ?? new Set()
    seen.delete(state)
    const [oldest = ""] = seen
    if (seen.size === maxStatesOfInterval) seen.delete(oldest)
    this.states?.set(index, seen.add(state))
  }

  result(): Omit<Chart, "lost" | "missing"> {
    const { millis, points, since, skipped, until } = this
    const states = [...this.states ?? []].sort(([one], [other]) => one - other)
      .map(([index, seen]) => ({ time: since + index * millis, seen: [...seen] }))
    return {
      since,
      until,
      interval_millis: millis,
      points: points.filter((point) => point !== undefined),
      ...(states.length > 0 && { states }),
      skipped
    }
  }
}
