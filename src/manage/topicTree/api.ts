// The endpoints for the topics on which messages are published. Each node counts the messages of its own publishers
// and has its own part of each stream. All have the same retained messages.
// The size of a response is limited, however many topics and messages there are.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { naturally, sumOf } from "../../base/std/collections.ts"
import { type All, holder, merged, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { NotFound } from "../errors.ts"
import { tenantOfRow } from "../pages.ts"
import { DecodedPayload } from "../retained/api.ts"

export const maxBranches = 200

export const Branch = Schema.Struct({
  topic: Schema.String,
  /** The number of names in the next level. */
  children: Schema.Int,
  /** False if `children` may be too low, because several nodes have children or there are too many to compare. */
  children_exact: Schema.Boolean,
  /** The rate and `last_at` include all topics below this one. */
  messages_per_second: Schema.Finite,
  last_at: Schema.NullOr(Schema.Finite),
  retained: Schema.Boolean,
  /** The start of the last payload, as text, hex or its decoded value. Null without one, or if the principal may not read payloads. */
  preview: Schema.NullOr(Schema.String),
  /** The start of the retained payload, if the last message has another one. */
  retained_preview: Schema.optional(Schema.String)
})

export const Branches = Schema.Struct({
  /** The number of topics that match. In a cluster there may be more. */
  total: Schema.Int,
  branches: Schema.Array(Branch),
  /**
   * Messages whose topics are not in the tree. Either the tree is full (`http.topic_tree_memory`), or the topic is too
   * long.
   */
  left_out: Schema.Int,
  /** Present while a node has not read all of its streams. Topics with only old messages may be missing then. */
  streams_unread: Schema.optional(Schema.Literal(true)),
  missing
})

export const BranchesQuery = Schema.Struct({
  /** Without a parent, the response has the first level. */
  parent: Schema.optional(Schema.String),
  search: Schema.optional(Schema.String),
  /** The search for a text ignores case and accents. */
  loose: Schema.optional(Schema.Literals(["true", "false"]))
})

export const TopicValue = Schema.Struct({
  /** The same value has the same id in later responses. */
  id: Schema.String,
  at: Schema.Finite,
  publisher: Schema.String,
  ...tenantOfRow,
  qos: Schema.Int,
  retain: Schema.Boolean,
  /** At most the first 4 KiB, in base64. `payload_bytes` is the size of the whole payload. */
  payload: Schema.String,
  payload_bytes: Schema.Int,
  /** Only on a topic with a declared binary format, if the node has the whole payload. */
  decoded: Schema.optional(DecodedPayload),
  /** Present if the value was read from this stream. */
  stream: Schema.optional(Schema.String)
})

export const TopicValues = Schema.Struct({
  /** All messages that were counted on this topic. */
  messages: Schema.Int,
  /** The latest one comes last. */
  values: Schema.Array(TopicValue),
  /** The message that a new subscriber gets. */
  retained: Schema.optional(TopicValue),
  /** On a topic of Sparkplug B: the time of the last birth, if the broker knows one. */
  birth_at: Schema.optional(Schema.Finite),
  missing
})

export const KnownBirth = Schema.Struct({
  /** Null if the broker knows no birth. */
  at: Schema.NullOr(Schema.Finite),
  metrics: Schema.Array(Schema.Struct({
    /** A member of a template has the name of its metric, a slash, and its own name. */
    name: Schema.String,
    /** In decimal digits, because it has 64 bits. */
    alias: Schema.optional(Schema.String),
    datatype: Schema.optional(Schema.Int),
    /** For a member: the position of its template in this list, and its alias in this template. */
    parent: Schema.optional(Schema.Int),
    member_alias: Schema.optional(Schema.String)
  })),
  missing
})

export const NearMiss = Schema.Struct({
  /** False if a known topic matches, or if there are too many topics to tell. */
  matches_nothing: Schema.Boolean,
  /** A similar filter that matches a known topic. */
  suggestion: Schema.NullOr(Schema.String),
  missing
})

export type NearMiss = typeof NearMiss.Type
export type Branch = typeof Branch.Type
export type Branches = typeof Branches.Type
export type TopicValue = typeof TopicValue.Type
export type TopicValues = typeof TopicValues.Type
export type KnownBirth = typeof KnownBirth.Type

const combinedBranch = (one: Branch, other: Branch): Branch => {
  const [older, newer] = (one.last_at ?? 0) < (other.last_at ?? 0) ? [one, other] : [other, one]
  return {
    ...newer,
    children: Math.max(one.children, other.children),
    children_exact: one.children + other.children === 0,
    messages_per_second: one.messages_per_second + other.messages_per_second,
    retained: one.retained || other.retained,
    preview: newer.preview ?? older.preview
  }
}

export const combinedBranches = (all: All<Branches>): Branches => {
  const byTopic = Map.groupBy(all.flatMap(({ branches }) => branches), ({ topic }) => topic)
  return {
    total: Math.max(byTopic.size, ...all.map(({ total }) => total)),
    branches: [...byTopic.values()].map((same) => same.reduce(combinedBranch))
      .sort((one, other) => naturally(one.topic, other.topic)).slice(0, maxBranches),
    left_out: sumOf(all, ({ left_out }) => left_out),
    ...(all.some(({ streams_unread }) => streams_unread) && { streams_unread: true })
  }
}

export const combinedValues = (all: All<TopicValues>): TopicValues => {
  // Nodes that have counted no message respond with their copy of the retained message, or from a stream.
  const counting = all.filter(({ messages }) => messages > 0)
  const births = all.flatMap(({ birth_at }) => birth_at ?? [])
  const byTime = (one: TopicValue, other: TopicValue) => one.at - other.at
  const seen = counting.length === 0 ? all[0].values : counting.flatMap(({ values }) => values).sort(byTime)
  const kept = all.flatMap(({ values }) => values).filter(({ stream }) => stream !== undefined).sort(byTime).at(-1)
  return {
    messages: sumOf(counting, ({ messages }) => messages),
    values: kept === undefined || kept.at <= (seen.at(-1)?.at ?? 0)
      ? seen
      : [...counting.length === 0 ? [] : seen, kept],
    ...all[0].retained && { retained: all[0].retained },
    ...(births.length > 0 && { birth_at: Math.max(...births) })
  }
}

const latestBirth = (all: All<KnownBirth>): KnownBirth =>
  all.reduce((latest, one) => (one.at ?? 0) > (latest.at ?? 0) ? one : latest)

const combinedNearMiss = (all: All<NearMiss>): NearMiss => {
  const matches_nothing = all.every((one) => one.matches_nothing)
  const [suggestion = null] = matches_nothing ? all.flatMap((one) => one.suggestion ?? []) : []
  return { matches_nothing, suggestion }
}

export const TopicTreeApi = group("topicTree", {
  prefix: "/api/v1/topics",
  summary: "Topic tree",
  description: "The topics on which messages are published."
}, [
  HttpApiEndpoint.get("branches", "/tree", { query: BranchesQuery.fields, success: Branches }).pipe(declared({
    summary: "List one level of the topic tree",
    description:
      "Returns at most 200 topics directly below parent. With search it responds with topics at any depth that contain this text. With loose=true, case and accents of the text do not matter. If search has + or #, it is a topic filter, and the response has the topics that match it. The node counts messages for two minutes after each request. Retained topics and those that a stream holds are always there.",
    forTenants: "The tree begins at the tenant's mount point.",
    combining: merged("members", combinedBranches)
  })),
  HttpApiEndpoint.get("values", "/values", { query: { topic: Schema.String }, success: TopicValues }).pipe(declared({
    summary: "Show the last values of a topic",
    description:
      "After a request the node keeps up to ten messages a second of this topic, for 30 seconds. It responds with the last 20 of them, and always with the latest one. That may come from a stream.",
    showsPayloads: true,
    forTenants: "The tree begins at the tenant's mount point.",
    combining: merged("members", combinedValues)
  })),
  HttpApiEndpoint.get("nearMiss", "/near-miss", { query: { filter: Schema.String }, success: NearMiss }).pipe(declared({
    summary: "Suggest a topic filter for one that matches nothing",
    description:
      "Compares filter with the topics in the tree. The suggestion differs in case, in a slash at an end, by a missing level or by a typing error.",
    forTenants: "The tree begins at the tenant's mount point.",
    combining: merged("members", combinedNearMiss)
  })),
  HttpApiEndpoint.get("birth", "/birth", { query: { topic: Schema.String }, success: KnownBirth }).pipe(declared({
    summary: "Show the names of the metrics of Sparkplug B",
    description:
      "topic is any topic of a node or device of Sparkplug B. The response has the names, aliases and types from its last birth.",
    showsPayloads: true,
    forTenants: "The tree begins at the tenant's mount point.",
    combining: merged("members", latestBirth)
  })),
  HttpApiEndpoint.get("payload", "/payload", {
    query: { topic: Schema.String, id: Schema.String },
    success: HttpApiSchema.StreamUint8Array({ contentType: "application/octet-stream" }),
    error: NotFound
  }).pipe(declared({
    summary: "Download a whole payload",
    description:
      "id names a value of the topic. The node has the retained message, the last one in a stream, and the latest message since the values were requested.",
    showsPayloads: true,
    forTenants: "The tree begins at the tenant's mount point.",
    combining: holder
  }))
])
