// Makes the metrics of the streams. A node without streams has none of them. Each node counts the messages that it
// keeps and its own readers, so the sum over all nodes is right.
import { sumOf } from "../../base/std/collections.ts"
import type { Stream, StreamTotals } from "../../broker/stream/Stream.ts"
import type { Streams } from "../../broker/stream/Streams.ts"
import { counter, type Family, gauge } from "../../metrics/Family.ts"
import { contentOf } from "./listStreams.ts"

export const streamFamilies = (all: Streams): ReadonlyArray<Family> => {
  const streams = all.all()
  const withParts = (stream: Stream) => [stream, ...all.ofTenants.partsOf(stream.name)]
  const added = (valueOf: (part: Stream) => number) => each((stream) => sumOf(withParts(stream), valueOf))
  if (streams.length === 0) return []
  const each = (valueOf: (stream: Stream) => number | undefined) =>
    streams.flatMap((stream) => {
      const value = valueOf(stream)
      return value === undefined ? [] : [[{ stream: stream.name }, value] as const]
    })
  const total = (name: keyof StreamTotals) => each(({ totals }) => totals[name])
  return [
    gauge(
      "stream_messages",
      "Messages that the stream has.",
      added(({ logs }) => sumOf(logs.values(), (log) => log.messages))
    ),
    gauge("stream_bytes", "Size of these messages in the store.", added(({ bytes }) => bytes)),
    gauge("stream_max_bytes", "Limit for the size on this node.", each(({ settings }) => settings?.maxBytes), "same"),
    gauge(
      "stream_oldest_seconds",
      "Age of the oldest message. No value if there is none.",
      each(oldestSeconds),
      "each"
    ),
    gauge("stream_readers", "Subscriptions and requests that read the stream.", added(({ readers }) => readers)),
    counter("stream_kept_total", "Messages that the stream has got.", total("kept")),
    counter(
      "stream_not_kept_total",
      "Messages with QoS 0 that came while the store failed or was full.",
      total("notKept")
    ),
    counter(
      "stream_expired_total",
      "Messages that were deleted because of this limit.",
      streams.flatMap(({ name: stream, totals }) => [
        [{ stream, limit: "max_age" }, totals.deletedByAge] as const,
        [{ stream, limit: "max_bytes" }, totals.deletedBySize] as const,
        [{ stream, limit: "store" }, totals.deletedForSpace] as const
      ])
    ),
    counter("stream_read_total", "Messages that readers have got.", total("read")),
    counter(
      "stream_readers_refused_total",
      "Readers that were refused because there are too many.",
      total("readersRefused")
    ),
    counter(
      "stream_losses_total",
      "How often a reader was told that messages at its position are lost.",
      total("losses")
    )
  ]
}

const oldestSeconds = (stream: Stream): number | undefined => {
  const { oldest_at } = contentOf(stream)
  return oldest_at === null ? undefined : Math.max(0, Date.now() - oldest_at) / 1000
}
