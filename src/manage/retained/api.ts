// The endpoints for retained messages. All nodes of a cluster have the same ones.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { changeOfOne, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { deletionQuery, preview } from "../preview/schemas.ts"

export const ListedRetained = Schema.Struct({
  topic: Schema.String,
  qos: Schema.Int,
  payload_bytes: Schema.Int,
  /** Empty for a message of the broker or an administrator. */
  publisher: Schema.String,
  ...tenantOfRow,
  received_at: Schema.Finite,
  /** Null if the message never expires. */
  expires_at: Schema.NullOr(Schema.Finite)
})

const RetainedRow = Schema.Struct({
  ...ListedRetained.fields,
  /** With preview=true: the start of the payload, as text, hex or its decoded value, if the principal may read it. */
  preview: Schema.optional(Schema.String)
})

export const RetainedPage = Schema.Struct({ ...pageFields, retained: Schema.Array(RetainedRow) })

const filters = {
  /** Only the topics below the mount point of this tenant. */
  ...tenantQuery,
  /** A topic filter. "#" by default, which matches no topics that begin with "$". */
  filter: Schema.optional(Schema.String),
  /** A part of the topic. */
  search: pageQuery.search,
  qos: Schema.optional(Schema.FiniteFromString),
  min_bytes: Schema.optional(Schema.FiniteFromString),
  max_bytes: Schema.optional(Schema.FiniteFromString),
  min_age_seconds: Schema.optional(Schema.FiniteFromString),
  max_age_seconds: Schema.optional(Schema.FiniteFromString)
}

export const RetainedQuery = Schema.Struct({
  ...pageQuery,
  ...filters,
  preview: Schema.optional(Schema.Literals(["true", "false"])),
  sort: Schema.optional(Schema.Literals(["topic", "payload_bytes", "received_at"]))
})

export const RetainedFilter = Schema.Struct(filters)

/** The value of a binary payload on a topic with a format. It has either `json` or `error`. */
export const DecodedPayload = Schema.Struct({
  /** As in "CBOR". */
  format: Schema.String,
  /** A text, because many readers of JSON would round its numbers. */
  json: Schema.optional(Schema.String),
  error: Schema.optional(Schema.String)
})
export type DecodedPayload = typeof DecodedPayload.Type

export const shownPayloadFields = {
  decoded: Schema.optional(DecodedPayload),
  /** The first MiB of the payload. It is text if it is valid UTF-8. */
  payload: Schema.String,
  payload_encoding: Schema.Literals(["text", "base64"]),
  /** True if the payload is longer. */
  truncated: Schema.Boolean
}

export const RetainedMessage = Schema.Struct({
  ...ListedRetained.fields,
  ...shownPayloadFields
})

export const RetainedDeleted = Schema.Struct({ matching: Schema.Int, deleted: Schema.Int, preview })

export type ListedRetained = typeof ListedRetained.Type
export type RetainedPage = typeof RetainedPage.Type
export type RetainedQuery = typeof RetainedQuery.Type
export type RetainedFilter = typeof RetainedFilter.Type
export type RetainedMessage = typeof RetainedMessage.Type
export type RetainedDeleted = typeof RetainedDeleted.Type

const params = { topic: Schema.String }

export const RetainedApi = group("retained", {
  prefix: "/api/v1/retained",
  summary: "Retained messages",
  description: "The messages that new subscribers get at once."
}, [
  HttpApiEndpoint.get("list", "/", { query: RetainedQuery.fields, success: RetainedPage, error: [Invalid, NotFound] })
    .pipe(
      declared({
        summary: "List the retained messages",
        description: `filter is a topic filter. Size, age and QoS narrow the list further. ${paging}`,
        forTenants: "Only the tenant's topics.",
        combining: alone
      })
    ),
  HttpApiEndpoint.get("show", "/:topic", { params, success: RetainedMessage, error: NotFound }).pipe(declared({
    summary: "Show a retained message",
    description: "Returns the payload as text, or in base64 if it is not valid UTF-8.",
    showsPayloads: true,
    forTenants: "Only the tenant's topics.",
    combining: alone
  })),
  HttpApiEndpoint.delete("remove", "/:topic", { params, ...changeOfOne }).pipe(declared({
    summary: "Delete a retained message",
    description:
      "Publishes an empty retained message, as MQTT clients do it. Subscribers of the topic get that message.",
    forTenants: "Only the tenant's topics.",
    combining: alone
  })),
  HttpApiEndpoint.delete("removeAll", "/", {
    query: { ...filters, confirm: Schema.optional(Schema.FiniteFromString), as_of: deletionQuery.as_of },
    success: RetainedDeleted,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Delete all retained messages that match",
    description:
      "Without confirm it only counts them. Send the request again with confirm=NUMBER to delete them. Nothing is deleted if the number has changed. With the value as_of of the preview, it spares the messages that have come since, and fewer than NUMBER may match.",
    forTenants: "Only the tenant's topics.",
    combining: alone
  }))
])
