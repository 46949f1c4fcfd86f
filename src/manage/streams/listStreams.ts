// Describes the part of each stream that this node keeps, for the API and for the metrics.
import { sumOf } from "../../std/collections.ts"
import type { Stream } from "../../stream/Stream.ts"
import type { ListedStream, StreamPart } from "./api.ts"

export const contentOf = ({ bytes, logs, readers }: Stream): Omit<StreamPart, "node"> => {
  const filled = [...logs.values()].filter(({ messages }) => messages > 0)
  const spans = filled.flatMap((
    { head, segments }
  ) => [...segments.filter(({ blocks }) => blocks > 0), ...head.count > 0 ? [head] : []])
  // A segment that has lost its first messages may not know its first time.
  const times = spans.flatMap(({ firstTime, lastTime }) => [firstTime || lastTime, lastTime])
  return {
    messages: sumOf(filled, ({ messages }) => messages),
    bytes,
    oldest_at: times.length === 0 ? null : times.reduce((one, other) => Math.min(one, other)),
    newest_at: times.length === 0 ? null : times.reduce((one, other) => Math.max(one, other)),
    readers
  }
}

/** A stream that the settings do not have any more is listed without filters, until its messages have expired. */
export const listStreams = (streams: ReadonlyArray<Stream>, node: string): ReadonlyArray<ListedStream> =>
  streams.flatMap((stream) => {
    const { logs: [[, log] = []], name, settings } = stream
    const limits = settings ?? log?.row
    if (limits === undefined) return []
    const content = contentOf(stream)
    return {
      name,
      filters: settings?.filters ?? [],
      max_age_seconds: limits.maxAgeMillis === Infinity ? null : limits.maxAgeMillis / 1000,
      max_bytes: limits.maxBytes,
      ...content,
      nodes: [{ node, ...content }]
    }
  })
