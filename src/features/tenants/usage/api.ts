// The endpoints for the daily usage of tenants.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { gathered, missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid } from "../../../manage/errors.ts"
import { csvQuery } from "../../../manage/pages.ts"

const UsageRow = Schema.Struct({
  /** In UTC, as in "2026-03-31". */
  day: Schema.String,
  tenant: Schema.String,
  /** Tells apart the tenants that have had this name. Only the operator gets it. */
  generation: Schema.optional(Schema.Int),
  removed: Schema.Boolean,
  messages_in: Schema.Finite,
  messages_out: Schema.Finite,
  /** Both byte counts cover only payloads. */
  bytes_in: Schema.Finite,
  bytes_out: Schema.Finite,
  /** Whole PUBLISH packets, with topics and properties. */
  packet_bytes_in: Schema.Finite,
  packet_bytes_out: Schema.Finite,
  /** Accepted MQTT connections, and the most that were open at once. */
  connects: Schema.Finite,
  peak_connections: Schema.Finite,
  /** At the end of the day, or now. */
  stored_bytes: Schema.Finite
})
export type UsageRow = typeof UsageRow.Type

const UsagePage = Schema.Struct({
  usage: Schema.Array(UsageRow),
  /** The value of `from` for the next page. */
  next: Schema.NullOr(Schema.String),
  /** False if the sums lack a node. */
  complete: Schema.Boolean,
  missing
})
export type UsagePage = typeof UsagePage.Type

const UsageQuery = Schema.Struct({
  tenant: Schema.optional(Schema.String),
  from: Schema.optional(Schema.String),
  until: Schema.optional(Schema.String)
})
export type UsageQuery = typeof UsageQuery.Type

const range =
  "from and until are days in UTC, such as 2026-03-31, and both count. from is the first day of the present month by default, or of the month of until."

export const UsageApi = group("usage", {
  prefix: "/api/v1/usage",
  summary: "Usage",
  description: "What each tenant has sent, received and stored on each day, for billing."
}, [
  HttpApiEndpoint.get("list", "/", { query: UsageQuery.fields, success: UsagePage, error: Invalid }).pipe(declared({
    summary: "List the daily usage of tenants",
    description:
      `Returns the sums of the whole cluster. ${range} A page has whole days, and next is the from of the next page. complete is false if a node has not responded, or has lost its store.`,
    forTenants: "A tenant gets only its own usage.",
    combining: gathered
  })),
  HttpApiEndpoint.get("export", "/csv", {
    query: { ...UsageQuery.fields, ...csvQuery },
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/csv" }),
    error: Invalid
  }).pipe(declared({
    summary: "Export the daily usage of tenants as CSV",
    description:
      `${range} bom and separator work as in the export of devices. If a node does not respond, the column complete is false, and the header emqttd-missing names the node.`,
    forTenants: "A tenant gets only its own usage.",
    combining: gathered
  }))
])
