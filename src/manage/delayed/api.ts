// The endpoints for delayed messages. Each message waits on one node.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { holder, merged, mergedPages, missing } from "../combining.ts"
import { changeOfOne, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutDeletion, deletionQuery, preview } from "../preview/schemas.ts"
import { jointPreview } from "../preview/Preview.ts"
import { shownPayloadFields } from "../retained/api.ts"

export const ListedDelayed = Schema.Struct({
  id: Schema.String,
  /** The topic to which the message will be published, with its mount point. */
  topic: Schema.String,
  qos: Schema.Int,
  retain: Schema.Boolean,
  payload_bytes: Schema.Int,
  /** The client id, or a name such as "rule:NAME". */
  publisher: Schema.String,
  ...tenantOfRow,
  user_name: Schema.NullOr(Schema.String),
  received_at: Schema.Finite,
  due_at: Schema.Finite,
  ...nodeField
})

export const DelayedPage = Schema.Struct({ ...pageFields, delayed: Schema.Array(ListedDelayed) })

/** A message has to meet all conditions that are given. */
export const DelayedFilter = Schema.Struct({
  /** Only the messages of this tenant's clients. `publisher` is then one of them. */
  ...tenantQuery,
  /** A topic or a topic filter. */
  filter: Schema.optional(Schema.String),
  publisher: Schema.optional(Schema.String),
  user_name: Schema.optional(Schema.String)
})

export const ShownDelayed = Schema.Struct({
  ...ListedDelayed.fields,
  ...shownPayloadFields
})

export const DelayedCancelled = Schema.Struct({ cancelled: Schema.Int, preview, missing })

export type ListedDelayed = typeof ListedDelayed.Type
export type DelayedPage = typeof DelayedPage.Type
export type DelayedFilter = typeof DelayedFilter.Type
export type ShownDelayed = typeof ShownDelayed.Type
export type DelayedCancelled = typeof DelayedCancelled.Type

const params = { id: Schema.String }
const query = { ...pageQuery, ...DelayedFilter.fields, sort: Schema.optional(Schema.Literals(["due_at", "topic"])) }

export const DelayedApi = group("delayed", {
  prefix: "/api/v1/delayed",
  summary: "Delayed messages",
  description: "The messages to $delayed/SECONDS/TOPIC that wait for their time."
}, [
  HttpApiEndpoint.get("list", "/", { query, success: DelayedPage, error: [Invalid, NotFound] }).pipe(declared({
    summary: "List the delayed messages",
    description:
      `The next one that is due comes first by default. filter is a topic filter. The name of a message is its topic. ${paging}`,
    forTenants: "Only the messages that the tenant has published.",
    combining: mergedPages
  })),
  HttpApiEndpoint.get("show", "/:id", { params, success: ShownDelayed, error: [NotFound, Refused] }).pipe(declared({
    summary: "Show a delayed message",
    description: "Returns the payload as text, or in base64 if it is not valid UTF-8.",
    showsPayloads: true,
    forTenants: "Only the messages that the tenant has published.",
    combining: holder
  })),
  HttpApiEndpoint.delete("cancel", "/:id", { params, ...changeOfOne }).pipe(declared({
    summary: "Cancel a delayed message",
    description: "The message is deleted and will not be published.",
    forTenants: "Only the messages that the tenant has published.",
    combining: holder
  })),
  HttpApiEndpoint.delete("cancelAll", "/", {
    query: { ...DelayedFilter.fields, ...deletionQuery },
    success: DelayedCancelled,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Cancel all delayed messages that match",
    description:
      `The request needs a topic filter, a publisher or a user name. The nodes in missing may have kept their messages. ${aboutDeletion}`,
    exampleQuery: { filter: "pump/#" },
    forTenants: "Only the messages that the tenant has published.",
    combining: merged<DelayedCancelled>(
      "members",
      (all, byNode) => ({ cancelled: sumOf(all, (one) => one.cancelled), preview: jointPreview(byNode) })
    )
  }))
])
