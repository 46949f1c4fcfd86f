// The endpoint that finds messages in queues, among the dead letters and in streams.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { gathered, Missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../../manage/errors.ts"
import { nodeField, tenantOfRow, tenantQuery } from "../../../manage/pages.ts"
import { ListedEntry } from "../api.ts"

const ofMessage = {
  topic: Schema.String,
  /** Empty for a message of the broker or an administrator. */
  publisher: Schema.String,
  received_at: Schema.Finite,
  payload_bytes: Schema.Int
}

const ofReceiver = { kind: ListedEntry.fields.kind, receiver: Schema.String, ...tenantOfRow, ...nodeField }

/** A message has one row for each place that has it. */
export const FoundMessage = Schema.Union([
  Schema.Struct({
    place: Schema.Literal("queue"),
    ...ofMessage,
    ...ofReceiver,
    state: Schema.Literals(["waiting", "in_flight", "expired"])
  }),
  Schema.Struct({
    place: Schema.Literal("dead_letters"),
    ...ofMessage,
    ...ofReceiver,
    /** The id of the entry, and that of the message in it. */
    entry: Schema.String,
    id: Schema.String,
    reason: Schema.String
  }),
  Schema.Struct({ place: Schema.Literal("stream"), ...ofMessage, stream: Schema.String })
])

/** The result of a search is the union of its pages, in each of the lists. */
export const SearchPage = Schema.Struct({
  messages: Schema.Array(FoundMessage),
  /** The places whose end this request has reached, such as "stored queues", "dead letters" and "stream history". */
  searched: Schema.Array(Schema.String),
  /** Sentences about what the search cannot see. They name the missing nodes too. */
  not_searched: Schema.Array(Schema.String),
  missing: Schema.Array(Missing),
  /** The value of `after` for the next request. Null at the end. */
  next: Schema.NullOr(Schema.String)
})

export const SearchQuery = Schema.Struct({
  /** A topic filter. */
  filter: Schema.String,
  /** A client id. */
  publisher: Schema.optional(Schema.String),
  /** When the broker received the message. Each is an age such as 1h, an ISO time or a Unix time. */
  since: Schema.optional(Schema.String),
  until: Schema.optional(Schema.String),
  ...tenantQuery,
  /** The default is 100. */
  limit: Schema.optional(
    Schema.FiniteFromString.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: 1_000 }))
  ),
  after: Schema.optional(Schema.String),
  /** Searches only the queues and dead letters of the node that gets the request. */
  local: Schema.optional(Schema.Literal("true"))
})

export type FoundMessage = typeof FoundMessage.Type
export type SearchPage = typeof SearchPage.Type
export type SearchQuery = typeof SearchQuery.Type

export const MessageSearchApi = group("messageSearch", {
  prefix: "/api/v1/message-search",
  summary: "Message search",
  description: "Where a message is: in a queue, among the dead letters, or in a stream."
}, [
  HttpApiEndpoint.get("find", "/", {
    query: SearchQuery.fields,
    success: SearchPage,
    error: [Invalid, NotFound, Refused]
  })
    .pipe(declared({
      summary: "Find messages by topic, publisher and time",
      description:
        "Searches the stored queues and the dead letters of all nodes, and then the streams. Returns no payloads. filter is a topic filter, and publisher a client id. since and until are ages such as 1h, or ISO times. searched names the places that the request has finished, and not_searched says what the search cannot see. A page may be shorter than limit, or empty: repeat the request with after=NEXT until next is null. local=true searches only the queues and dead letters of the node or worker that gets the request.",
      exampleQuery: { filter: "orders/#", since: "24h" },
      forTenants: "Only the tenant's clients, groups and history.",
      combining: gathered
    }))
])
