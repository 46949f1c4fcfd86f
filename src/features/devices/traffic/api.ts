// The endpoints for the traffic of devices by day and month.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { trafficSorts } from "../../../manage/clients/trafficSorts.ts"
import { gathered, missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid, NotFound } from "../../../manage/errors.ts"
import { csvQuery, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../../../manage/pages.ts"

const PeriodTraffic = Schema.Struct({
  /** A day or a month in UTC, as in "2026-03-31" or "2026-03". */
  period: Schema.String,
  /** "in" is from the device to the broker. */
  bytes_in: Schema.Finite,
  bytes_out: Schema.Finite,
  messages_in: Schema.Finite,
  messages_out: Schema.Finite
})

const TrafficRow = Schema.Struct({
  /** "" is the sum of the clients that have no row of their own. */
  client_id: Schema.String,
  ...tenantOfRow,
  /** "" if it has none. */
  display_name: Schema.String,
  ...PeriodTraffic.fields
})

const TrafficPage = Schema.Struct({ ...pageFields, traffic: Schema.Array(TrafficRow) })

/** The latest periods come first. */
const TrafficHistory = Schema.Struct({
  months: Schema.Array(PeriodTraffic),
  days: Schema.Array(PeriodTraffic),
  missing
})

export type PeriodTraffic = typeof PeriodTraffic.Type
export type TrafficRow = typeof TrafficRow.Type
export type TrafficPage = typeof TrafficPage.Type
export type TrafficHistory = typeof TrafficHistory.Type

const selection = { ...tenantQuery, period: Schema.optional(Schema.String) }
const periods = "period is a day or a month in UTC, such as 2026-03-31 or 2026-03. The default is the present month."
const forAll = { forTenants: "Only the tenant's devices.", combining: gathered }

export const TrafficApi = group("traffic", {
  prefix: "/api/v1/traffic",
  summary: "Traffic",
  description: "The bytes and messages of each device by day and month, as sums of all nodes."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: { ...pageQuery, ...selection, sort: Schema.optional(Schema.Literals([...trafficSorts, "client_id"])) },
    success: TrafficPage,
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "Rank the devices by their traffic",
    description:
      `${periods} The default sort is bytes, the sum of both directions. Counts are sorted in descending order by default. The row with an empty client_id sums up the clients that have no row of their own. ${paging}`,
    ...forAll
  })),
  // A path of one level would hide a client id.
  HttpApiEndpoint.get("export", "/export/csv", {
    query: { ...selection, ...csvQuery },
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/csv" }),
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "Export the traffic of devices as CSV",
    description:
      `${periods} bom and separator work as in the export of devices. The header emqttd-missing names the nodes that do not respond.`,
    ...forAll
  })),
  HttpApiEndpoint.get("show", "/:clientId", {
    params: { clientId: Schema.String },
    query: tenantQuery,
    success: TrafficHistory,
    error: NotFound
  }).pipe(declared({
    summary: "Show the traffic of a device",
    description: "Returns the months and days in which it had traffic. Both lists are empty for an unknown device.",
    ...forAll
  }))
])
