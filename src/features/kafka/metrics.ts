// Makes the metrics of the Kafka sources. A node without sources has none of them. In a cluster one node runs a source,
// so the sum over all nodes is right.
import { counter, type Family, gauge } from "../../metrics/Family.ts"
import type { SourceStatus } from "./source/SourceStatus.ts"

export const kafkaSourceFamilies = (sources: ReadonlyArray<SourceStatus>): ReadonlyArray<Family> => {
  if (sources.length === 0) return []
  const each = (valueOf: (source: SourceStatus) => number | undefined) =>
    sources.flatMap((source) => {
      const value = valueOf(source)
      return value === undefined ? [] : [[{ source: source.name }, value] as const]
    })
  return [
    gauge(
      "kafka_source_reading",
      "1 while the source reads all partitions, 0 while it should. No value if it is disabled or on another node.",
      each(({ state }) => state === "disabled" || state === "elsewhere" ? undefined : Number(state === "reading"))
    ),
    gauge("kafka_source_lag", "Offsets that the source has yet to read, in all partitions.", each(({ lag }) => lag)),
    counter(
      "kafka_source_records_total",
      "Records that the source has read, by what became of them.",
      sources.flatMap(({ name: source, tally: { expired, loops, published, refused } }) =>
        Object.entries({ published, dead_letter: refused, loop: loops, expired })
          .map(([outcome, count]) => [{ source, outcome }, count] as const)
      )
    ),
    counter(
      "kafka_source_unreceived_total",
      "Published records that had no subscriber, and were not retained.",
      each(({ tally }) => tally.unreceived)
    ),
    counter(
      "kafka_source_missed_total",
      "Offsets that were deleted or passed over before the source had read them.",
      each(({ tally }) => tally.missed)
    ),
    counter(
      "kafka_source_headers_left_out_total",
      "Headers that could not become properties of a message.",
      each(({ tally }) => tally.headersLeftOut)
    ),
    counter("kafka_source_errors_total", "Requests to Kafka that have failed.", each(({ tally }) => tally.errors)),
    gauge("kafka_source_dead_letters", "Dead letters that this node keeps.", each(({ deadLetters }) => deadLetters))
  ]
}
