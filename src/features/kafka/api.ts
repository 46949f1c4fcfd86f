// The endpoints for Kafka sources and their dead letters.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { type All, merged, missing } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { aboutDeletion, deletionQuery, preview } from "../../manage/preview/schemas.ts"
import { jointPreview } from "../../manage/preview/Preview.ts"
import { sourceStates } from "./source/SourceStatus.ts"

export const ListedKafkaSource = Schema.Struct({
  name: Schema.String,
  topic: Schema.String,
  group: Schema.String,
  /** The source publishes only to topics that match this. */
  publish_filter: Schema.String,
  /** The node that runs the source. Null if none does. */
  node: Schema.NullOr(Schema.String),
  /** "waiting": a request to Kafka has failed. "paused": the broker has no room. "elsewhere": it runs on `node`. */
  state: Schema.Literals(sourceStates),
  /** The reason for the state, in words. It may be empty. */
  reason: Schema.String,
  last_error: Schema.NullOr(Schema.Struct({ at: Schema.Finite, reason: Schema.String })),
  /** The offsets that are not read yet. Null until Kafka has told the end of the topic. */
  lag: Schema.NullOr(Schema.Finite),
  /** `offset` is the next one to read. */
  partitions: Schema.Array(
    Schema.Struct({ partition: Schema.Int, offset: Schema.Finite, lag: Schema.NullOr(Schema.Finite) })
  ),
  published: Schema.Int,
  /** Published records that had no subscriber and were not retained. */
  unreceived: Schema.Int,
  /** Records that were skipped because of max_age. */
  expired: Schema.Int,
  /** The average of the last seconds. */
  per_second: Schema.Finite,
  /** Records of this broker's own sinks that would have returned to their MQTT topic. */
  loops: Schema.Int,
  /** Offsets that were deleted or skipped before the source had read them. */
  missed: Schema.Finite,
  /** Headers that could not become properties. */
  headers_left_out: Schema.Int,
  /** Requests to Kafka that have failed. */
  errors: Schema.Int,
  /** The number of dead letters that are stored now. */
  dead_letters: Schema.Int
})
export type ListedKafkaSource = typeof ListedKafkaSource.Type

export const KafkaSourcesList = Schema.Struct({ sources: Schema.Array(ListedKafkaSource), missing })
export type KafkaSourcesList = typeof KafkaSourcesList.Type

/** Bytes that are not UTF-8 are in base64. */
const Bytes = Schema.NullOr(Schema.Union([Schema.String, Schema.Struct({ base64: Schema.String })]))
export type Bytes = typeof Bytes.Type

export const KafkaDeadLetters = Schema.Struct({
  total: Schema.Int,
  dead_letters: Schema.Array(Schema.Struct({
    at: Schema.Finite,
    reason: Schema.String,
    topic: Schema.String,
    partition: Schema.Int,
    offset: Schema.Finite,
    /** Null if it was unreadable or too large. Kafka has it until its retention ends. */
    record: Schema.NullOr(Schema.Struct({
      timestamp: Schema.Finite,
      key: Bytes,
      value: Bytes,
      headers: Schema.Array(Schema.Struct({ name: Bytes, value: Bytes }))
    }))
  }))
})
export type KafkaDeadLetters = typeof KafkaDeadLetters.Type

export const KafkaLetterCount = Schema.Struct({ removed: Schema.Int, left: Schema.Int, preview })
type KafkaLetterCount = typeof KafkaLetterCount.Type

/** The state is that of the node which runs the source. Other nodes may have run it before, so the counters add up. */
const combinedSource = (all: All<ListedKafkaSource>): ListedKafkaSource => {
  const total = (
    field: "dead_letters" | "errors" | "expired" | "headers_left_out" | "loops" | "missed" | "published" | "unreceived"
  ) => sumOf(all, (one) => one[field])
  return {
    ...all.find(({ state }) => state !== "elsewhere" && state !== "disabled") ?? all[0],
    published: total("published"),
    unreceived: total("unreceived"),
    expired: total("expired"),
    loops: total("loops"),
    missed: total("missed"),
    headers_left_out: total("headers_left_out"),
    errors: total("errors"),
    dead_letters: total("dead_letters")
  }
}

const combinedSources = (all: All<KafkaSourcesList>): KafkaSourcesList => ({
  sources: [...Map.groupBy(all.flatMap(({ sources }) => sources), ({ name }) => name).values()]
    .flatMap(([first, ...others]) => first === undefined ? [] : combinedSource([first, ...others]))
})

const combinedLetters = (all: All<KafkaDeadLetters>): KafkaDeadLetters => ({
  total: sumOf(all, ({ total }) => total),
  dead_letters: all.flatMap(({ dead_letters }) => dead_letters).sort((one, other) => one.at - other.at)
})

const combinedCount = (all: All<KafkaLetterCount>): KafkaLetterCount => ({
  removed: sumOf(all, ({ removed }) => removed),
  left: sumOf(all, ({ left }) => left)
})

const ofOne = { params: { name: Schema.String }, error: NotFound }
const ofLetters = { ...ofOne, success: KafkaLetterCount, error: [NotFound, Refused] as const }
const whole = { addsMissing: false }

export const KafkaSourcesApi = group("kafkaSources", {
  prefix: "/api/v1/kafka-sources",
  summary: "Kafka sources",
  description: "Topics of Kafka whose records the broker publishes."
}, [
  HttpApiEndpoint.get("list", "/", { success: KafkaSourcesList }).pipe(declared({
    summary: "List the Kafka sources",
    description: "Returns state, lag, rate and last error of each source.",
    combining: merged("members", combinedSources)
  })),
  HttpApiEndpoint.get("show", "/:name", { ...ofOne, success: ListedKafkaSource }).pipe(declared({
    summary: "Show a Kafka source",
    description: "Returns the same fields as the list.",
    combining: merged("members", combinedSource, whole)
  })),
  HttpApiEndpoint.get("deadLetters", "/:name/dead-letters", {
    ...ofOne,
    query: { skip: Schema.optional(Schema.FiniteFromString), limit: Schema.optional(Schema.FiniteFromString) },
    success: KafkaDeadLetters
  }).pipe(declared({
    summary: "List the dead letters of a Kafka source",
    description:
      "Returns the records that could not become messages, the oldest 100 of each node. limit returns fewer. skip leaves out this number on each node.",
    showsPayloads: true,
    combining: merged("members", combinedLetters, whole)
  })),
  HttpApiEndpoint.post("retry", "/:name/dead-letters/retry", { ...ofLetters }).pipe(declared({
    summary: "Publish the dead letters of a Kafka source",
    description:
      "Uses the present settings. Those that fail again stay. The messages come after later ones of their key.",
    combining: merged("members", combinedCount, whole)
  })),
  HttpApiEndpoint.delete("discard", "/:name/dead-letters", {
    ...ofLetters,
    query: deletionQuery,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Delete the dead letters of a Kafka source",
    description: `Their records stay in Kafka, but the source does not read them again. ${aboutDeletion}`,
    combining: merged<KafkaLetterCount>(
      "members",
      (all, byNode) => ({ ...combinedCount(all), preview: jointPreview(byNode) }),
      whole
    )
  }))
])
