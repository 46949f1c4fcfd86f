// The part of the management API for retained messages. Api.ts includes it. All nodes of a cluster have the same ones.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup, HttpApiSchema } from "effect/http-api"
import { about } from "./about.ts"
import { Invalid, NotFound, Refused } from "../manage/faults.ts"
import { pageFields, pageQuery, paging } from "../manage/pages.ts"
import { Annotation } from "../manage/endpoint.ts"
import { alone } from "../manage/combining.ts"

export const ListedRetained = Schema.Struct({
  topic: Schema.String,
  qos: Schema.Int,
  payload_bytes: Schema.Int,
  /** Empty for a message of the broker or an administrator. */
  publisher: Schema.String,
  received_at: Schema.Finite,
  /** Null if the message never expires. */
  expires_at: Schema.NullOr(Schema.Finite)
})

export const RetainedPage = Schema.Struct({ ...pageFields, retained: Schema.Array(ListedRetained) })

export const retainedSorts = ["topic", "payload_bytes", "received_at"] as const

const filters = {
  /** A topic filter. "#" by default, which matches no topics that begin with "$". */
  filter: Schema.optional(Schema.String),
  qos: Schema.optional(Schema.FiniteFromString),
  min_bytes: Schema.optional(Schema.FiniteFromString),
  max_bytes: Schema.optional(Schema.FiniteFromString),
  min_age_seconds: Schema.optional(Schema.FiniteFromString),
  max_age_seconds: Schema.optional(Schema.FiniteFromString)
}

export const RetainedQuery = Schema.Struct({
  ...pageQuery,
  ...filters,
  sort: Schema.optional(Schema.Literals(retainedSorts))
})

export const RetainedFilter = Schema.Struct(filters)

export const RetainedMessage = Schema.Struct({
  ...ListedRetained.fields,
  /** The first MiB of the payload. It is text if it is valid UTF-8. */
  payload: Schema.String,
  payload_encoding: Schema.Literals(["text", "base64"]),
  /** True if the payload is longer. */
  truncated: Schema.Boolean
})

export const RetainedDeleted = Schema.Struct({ matching: Schema.Int, deleted: Schema.Int })

export type ListedRetained = typeof ListedRetained.Type
export type RetainedPage = typeof RetainedPage.Type
export type RetainedQuery = typeof RetainedQuery.Type
export type RetainedFilter = typeof RetainedFilter.Type
export type RetainedMessage = typeof RetainedMessage.Type
export type RetainedDeleted = typeof RetainedDeleted.Type

const params = { topic: Schema.String }

export class RetainedApi extends HttpApiGroup.make("retained").add(
  HttpApiEndpoint.get("list", "/", { query: RetainedQuery.fields, success: RetainedPage, error: Invalid })
    .annotateMerge(
      about(
        "List the retained messages",
        `filter is a topic filter. Size, age and QoS narrow the list further. ${paging}`
      )
    ),
  HttpApiEndpoint.get("show", "/:topic", { params, success: RetainedMessage, error: NotFound })
    .annotate(Annotation, { combining: alone, showsPayloads: true }).annotateMerge(
      about("Show a retained message", "Answers with the payload as text, or in base64 if it is not valid UTF-8.")
    ),
  HttpApiEndpoint.delete("remove", "/:topic", {
    params,
    success: HttpApiSchema.NoContent,
    error: [NotFound, Refused]
  }).annotateMerge(
    about(
      "Delete a retained message",
      "Publishes an empty retained message, as MQTT clients do it. Subscribers of the topic get that message."
    )
  ),
  HttpApiEndpoint.delete("removeAll", "/", {
    query: { ...filters, confirm: Schema.optional(Schema.FiniteFromString) },
    success: RetainedDeleted,
    error: [Invalid, Refused]
  }).annotateMerge(
    about(
      "Delete all retained messages that match",
      "Without confirm it only counts them. Send the request again with confirm=NUMBER to delete them. Nothing is deleted if the number has changed."
    )
  )
).prefix("/api/v1/retained").annotateMerge(
  about("Retained messages", "The messages that new subscribers get at once.")
) {}
