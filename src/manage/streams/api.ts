// The endpoints for streams: their state, a range of their messages, its export, and the reduction for a chart.
// The node that gets a request for messages reads them from all nodes itself, and names those that are absent.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { type All, gathered, joinByName, merged, Missing, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { MessageProperties } from "../messages/api.ts"
import { aboutDeletion, deletionQuery, preview } from "../preview/schemas.ts"
import { jointPreview } from "../preview/Preview.ts"
import { DecodedPayload } from "../retained/api.ts"

const content = {
  messages: Schema.Int,
  bytes: Schema.Int,
  /** The times of the first and the last message. Null if there is none. */
  oldest_at: Schema.NullOr(Schema.Finite),
  newest_at: Schema.NullOr(Schema.Finite),
  /** The subscriptions and requests that read the stream now. */
  readers: Schema.Int
}

/** The part of a stream that one node or worker keeps. */
export const StreamPart = Schema.Struct({ node: Schema.String, ...content })

export const ListedStream = Schema.Struct({
  name: Schema.String,
  /** Empty if the settings do not have the stream any more. */
  filters: Schema.Array(Schema.String),
  /** Each tenant has its own history. The filters lack the mount point, and the limits apply to each tenant. */
  per_tenant: Schema.optional(Schema.Boolean),
  /** Null if the age of a message has no limit. */
  max_age_seconds: Schema.NullOr(Schema.Finite),
  /** The limit applies to each node. */
  max_bytes: Schema.Int,
  ...content,
  nodes: Schema.Array(StreamPart)
})

export const StreamsList = Schema.Struct({ streams: Schema.Array(ListedStream), missing })

export const KeptMessage = Schema.Struct({
  /** The time at which the broker received the message. */
  time: Schema.Finite,
  topic: Schema.String,
  /** The whole payload. It is text if it is valid UTF-8. */
  payload: Schema.String,
  payload_encoding: Schema.Literals(["text", "base64"]),
  decoded: Schema.optional(DecodedPayload),
  qos: Schema.Int,
  retain: Schema.Boolean,
  /** The client id. It is empty for a message of the broker. */
  publisher: Schema.String,
  properties: Schema.optional(MessageProperties)
})

const gaps = {
  /** Messages of these nodes have expired before they were read, or the store has lost them. The cause "not_kept": it was full; "gone": the node was removed, or has lost its disk. */
  lost: Schema.Array(
    Schema.Struct({
      node: Schema.String,
      reason: Schema.Literals(["expired", "damaged"]),
      cause: Schema.optional(Schema.String)
    })
  ),
  /** The nodes that have not responded. Their messages can be read when they are back. */
  missing: Schema.Array(Missing)
}

export const MessagesPage = Schema.Struct({
  messages: Schema.Array(KeptMessage),
  /** The value of `cursor` for the next page. Null if the range has ended on all nodes that have responded. */
  next: Schema.NullOr(Schema.String),
  /** The position after this page. A later request with it gets the messages that have come since, or were missing. */
  cursor: Schema.String,
  ...gaps
})

export const ChartPoint = Schema.Struct({
  /** The start of the interval. */
  time: Schema.Finite,
  min: Schema.Finite,
  mean: Schema.Finite,
  max: Schema.Finite,
  /** The number of values in the interval. */
  count: Schema.Int
})

export const ChartState = Schema.Struct({
  /** The start of the interval. */
  time: Schema.Finite,
  /** The different states in the interval, at most eight. The last one is the latest. */
  seen: Schema.Array(Schema.String)
})

export const Chart = Schema.Struct({
  since: Schema.Finite,
  until: Schema.Finite,
  interval_millis: Schema.Finite,
  /** An interval without a value has no point. */
  points: Schema.Array(ChartPoint),
  /** Only for a field with booleans or short texts, and with no other numbers than 0 and 1. */
  states: Schema.optional(Schema.Array(ChartState)),
  /** The states in the last messages before the range, each with its own time. The last one may still hold. */
  earlier_states: Schema.optional(Schema.Array(ChartState)),
  /** The number of messages in the range in which the field is missing, or is neither a number nor a boolean. */
  skipped: Schema.Int,
  ...gaps
})

const range = {
  /** An age such as 1h, an ISO time, milliseconds since 1970, "last10" or "earliest". The default is "earliest". */
  since: Schema.optional(Schema.String),
  /** An age, an ISO time or milliseconds since 1970. The default is now. */
  until: Schema.optional(Schema.String)
}

/** A topic filter. By default all messages of the stream match. */
const filter = Schema.optional(Schema.String)

export const MessagesQuery = Schema.Struct({
  filter,
  ...range,
  limit: Schema.optional(Schema.FiniteFromString),
  /** `next` or `cursor` of an earlier response. It replaces `since`. */
  cursor: Schema.optional(Schema.String)
})

export const ExportQuery = Schema.Struct({
  filter,
  ...range,
  format: Schema.optional(Schema.Literals(["jsonl", "csv"])),
  /** "true" begins the file with a byte order mark. A table of columns always has one. */
  bom: Schema.optional(Schema.Literals(["true", "false"])),
  /** TOPIC or TOPIC#FIELD, with a field as in a chart. The export is then CSV with one column for each. */
  column: Schema.optional(Schema.Union([Schema.String, Schema.Array(Schema.String)])),
  /** The default is "point". */
  decimal: Schema.optional(Schema.Literals(["point", "comma"])),
  /** The default is "semicolon" with a decimal comma, and else "comma". */
  separator: Schema.optional(Schema.Literals(["comma", "semicolon"])),
  /** A name such as Europe/Berlin. The default is UTC. */
  time_zone: Schema.optional(Schema.String)
})

export const ChartQuery = Schema.Struct({
  topic: Schema.String,
  /**
   * A path such as ENERGY.Power or values.0, or a JSON pointer such as /a.b/c. On a topic of Sparkplug B it is the name
   * of a metric. Without it, the whole payload is the value.
   */
  field: Schema.optional(Schema.String),
  /** The alias and the type of a Sparkplug metric. They count until the first birth that a stream has kept. */
  alias: Schema.optional(Schema.String),
  datatype: Schema.optional(Schema.FiniteFromString),
  ...range,
  intervals: Schema.optional(Schema.FiniteFromString)
})

export const StreamCleared = Schema.Struct({ deleted: Schema.Int, preview, missing })

export type StreamCleared = typeof StreamCleared.Type
export type StreamPart = typeof StreamPart.Type
export type ListedStream = typeof ListedStream.Type
export type StreamsList = typeof StreamsList.Type
export type KeptMessage = typeof KeptMessage.Type
export type MessagesPage = typeof MessagesPage.Type
export type ChartPoint = typeof ChartPoint.Type
export type ChartState = typeof ChartState.Type
export type Chart = typeof Chart.Type
export type MessagesQuery = typeof MessagesQuery.Type
export type ExportQuery = typeof ExportQuery.Type
export type ChartQuery = typeof ChartQuery.Type

/** Adds up the parts of each stream. The first node that has a stream gives its filters and limits. */
const combinedStreams = (all: All<StreamsList>): StreamsList => ({
  streams: joinByName(all.flatMap(({ streams }) => streams), withParts)
})

const withParts = (stream: ListedStream, other: ListedStream): ListedStream => {
  const nodes = [...stream.nodes, ...other.nodes]
  const times = nodes.flatMap(({ newest_at, oldest_at }) => [oldest_at, newest_at]).filter((time) => time !== null)
  return {
    ...stream,
    messages: sumOf(nodes, ({ messages }) => messages),
    bytes: sumOf(nodes, ({ bytes }) => bytes),
    oldest_at: times.length === 0 ? null : Math.min(...times),
    newest_at: times.length === 0 ? null : Math.max(...times),
    readers: sumOf(nodes, ({ readers }) => readers),
    nodes
  }
}

const params = { name: Schema.String }
const error = [Invalid, NotFound, Refused] as const

const aboutRange =
  "since and until take an age such as 1h, an ISO time, or milliseconds since 1970. since also takes earliest, which is the default, and last10 for the last ten messages."

const ownMessages = "A tenant reads only its own history. Topics and filters lack its mount point."

export const StreamsApi = group("streams", {
  prefix: "/api/v1/streams",
  summary: "Streams",
  description: "The history of topics. Each table [streams.NAME] of the settings keeps the messages of its filters."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: { covering: Schema.optional(Schema.String) },
    success: StreamsList,
    error: Invalid
  }).pipe(declared({
    summary: "List the streams",
    description:
      "Returns the filters, limits and size of each stream, and the part that each node keeps. covering is a topic or a topic filter. It selects the streams that keep all of its messages.",
    forTenants: "A tenant gets the streams with per_tenant, and the figures of its own history.",
    combining: merged("members", combinedStreams)
  })),
  HttpApiEndpoint.get("messages", "/:name/messages", {
    params,
    query: MessagesQuery.fields,
    success: MessagesPage,
    error
  }).pipe(declared({
    summary: "Read a range of messages",
    description:
      `Returns the messages of all nodes, the oldest first. filter is a topic filter. ${aboutRange} limit is 1,000 by default and at most 10,000. Large payloads end a page earlier. next in the response is the value of cursor for the next page. missing names the nodes that have not responded.`,
    showsPayloads: true,
    forTenants: ownMessages,
    combining: gathered
  })),
  HttpApiEndpoint.get("export", "/:name/export", {
    params,
    query: ExportQuery.fields,
    headers: { "emqttd-gaps": Schema.optional(Schema.String) },
    success: HttpApiSchema.StreamUint8Array({ contentType: "application/x-ndjson" }),
    error
  }).pipe(declared({
    summary: "Export a range of messages",
    description:
      `Returns one line for each message. The header emqttd-missing names the nodes that do not respond. If the range has any other gap, the response breaks off after the last readable message. With the request header emqttd-gaps: append, it ends with a zero byte and the reason instead. format is jsonl, which is the default, or csv. With bom=true a spreadsheet recognizes the CSV as UTF-8. filter is a topic filter. column is TOPIC or TOPIC#FIELD, and may be repeated. It makes a table for a spreadsheet, with one column for each field. decimal, separator and time_zone adapt that table to a country. ${aboutRange}`,
    showsPayloads: true,
    forTenants: ownMessages,
    combining: gathered
  })),
  HttpApiEndpoint.get("chart", "/:name/chart", { params, query: ChartQuery.fields, success: Chart, error }).pipe(
    declared({
      summary: "Reduce a field for a chart",
      description:
        `Divides the range into intervals, and responds with the minimum, mean and maximum of a field in each. intervals is 300 by default and at most 5,000. field is a path such as ENERGY.Power, a JSON pointer, or the name of a Sparkplug metric. Without it, the whole payload is the value. true counts as 1 and false as 0. For a field of booleans or short texts, states has the labels of each interval, and earlier_states those of the last 20 messages before the range. ${aboutRange}`,
      showsPayloads: true,
      forTenants: ownMessages,
      combining: gathered
    })
  ),
  HttpApiEndpoint.delete("clear", "/:name/messages", {
    params,
    query: deletionQuery,
    success: StreamCleared,
    error: [Invalid, NotFound, Refused]
  })
    .pipe(declared({
      summary: "Delete the messages of a stream",
      description:
        `Each node deletes the messages that it keeps, and the stream goes on with new ones. Readers that are behind are told. A node in missing keeps its messages. ${aboutDeletion}`,
      forTenants: "A tenant deletes only its own history.",
      combining: merged<StreamCleared>(
        "members",
        (all, byNode) => ({ deleted: sumOf(all, ({ deleted }) => deleted), preview: jointPreview(byNode) })
      )
    }))
])
