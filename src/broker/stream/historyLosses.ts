// Says which messages of a stream lower limits would delete. It follows `expire` and `deleteExcess` of Stream.ts on the
// sizes and times of the segments, and reads none of them.
import { sum } from "../../base/std/collections.ts"
import type { StreamSettings } from "../../config/Settings.ts"
import { keptAt, messagesIn } from "./log/StreamLog.ts"
import { segmentBytesOf, type Stream } from "./Stream.ts"

interface Piece {
  readonly messages: number
  readonly bytes: number
}

export interface HistoryLosses {
  readonly atOnce: ReadonlyArray<Piece>
  /** Segments with messages on both sides of the limit. Each is deleted as a whole, when its time has come. */
  readonly soon: ReadonlyArray<Piece>
}

/** Returns undefined if no limit is lower. `now` is on the broker's clock. */
export const historyLosses = (
  stream: Stream,
  next: StreamSettings,
  workers: number,
  now: number
): HistoryLosses | undefined => {
  const { maxAgeMillis, maxBytes } = stream.limits
  if (next.maxAgeMillis >= maxAgeMillis && next.maxBytes >= maxBytes) return undefined
  const oldestAllowed = next.maxAgeMillis < maxAgeMillis ? now - next.maxAgeMillis : -Infinity
  const spans = [...stream.logs.values()].flatMap(({ head, headSpan, row, segments }) => [
    ...segments.map((one, at) => ({
      ...one,
      messages: messagesIn(one),
      isNewest: row.state === "open" && at === segments.length - 1
    })),
    ...head.count === 0 ? [] : [{ ...headSpan, messages: head.count, isNewest: true }]
  ]).sort((one, other) => keptAt(one) - keptAt(other))
  const share = Math.floor(next.maxBytes / Math.max(1, workers))
  const room = next.maxBytes < maxBytes
    ? Math.max(share, next.maxBytes - sum(stream.bytesOfWorkers.values()))
    : Infinity
  const headRoom = Math.max(0, segmentBytesOf(share, stream.bytes) - stream.headBytes)
  const [atOnce, soon]: [Array<Piece>, Array<Piece>] = [[], []]
  let { bytes } = stream
  for (const span of spans) {
    const isOver = bytes + headRoom > room
    if (keptAt(span) < oldestAllowed || (isOver && !span.isNewest)) atOnce.push(span)
    else if (isOver || span.firstTime - span.behind < oldestAllowed) soon.push(span)
    if (isOver || keptAt(span) < oldestAllowed) bytes -= span.bytes
  }
  return { atOnce, soon }
}
