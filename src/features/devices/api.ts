// The endpoints for devices: each client id that has logged in, whether it is connected or not.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { alone, gathered, holder, merged, mergedPages, missing, sumByName } from "../../manage/combining.ts"
import { changeOfOne, declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { csvQuery, nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../../manage/pages.ts"
import { states } from "./state/causes.ts"
import { DeviceTimeline } from "./timeline/DeviceTimeline.ts"

/** In ms since 1970. Null means never. */
const Time = Schema.NullOr(Schema.Finite)
const Text = Schema.NullOr(Schema.String)

const State = Schema.Literals(["online", "silent", "offline", "refused"])

export const DeviceRow = Schema.Struct({
  client_id: Schema.String,
  ...tenantOfRow,
  ...nodeField,
  /** "" if it has none. */
  display_name: Schema.String,
  /** A silent device is connected, but a watch misses its messages. */
  state: State,
  /** More exact than `state`. */
  status: Schema.Literals(states),
  status_since: Time,
  /** A code such as "wrong_password". Later releases may add codes. Null while it is online. */
  cause: Text,
  cause_text: Text,
  advice: Text,
  tags: Schema.Array(Schema.String),
  note: Schema.String,
  /** Its last connect, message or disconnect. */
  last_seen_at: Time,
  first_seen_at: Time,
  connected_at: Time,
  disconnected_at: Time,
  disconnect_reason: Text,
  last_message_at: Time,
  /** With the mount point of the client. */
  last_topic: Text,
  refused_at: Time,
  refusal_reason: Text,
  /** Set if a watch knows the device from messages: the id of its gateway, and the name that it has there. */
  gateway: Schema.optionalKey(Text),
  reported_name: Schema.optionalKey(Text),
  /** Set if the device is listed under its login: the client id of its last connection. */
  connects_as: Schema.optionalKey(Schema.String),
  /** Set while several clients on its node share its login: up to ten of their ids. */
  login_shared_by: Schema.optionalKey(Schema.Array(Schema.String)),
  user_name: Text,
  address: Text,
  /** The protocol level: 3 for MQTT 3.1, 4 for 3.1.1, 5 for 5. */
  protocol: Schema.NullOr(Schema.Int)
})

/** The timeline is null unless the device is named or watched. */
export const DeviceDetails = Schema.Struct({
  ...DeviceRow.fields,
  timeline: Schema.optional(Schema.NullOr(DeviceTimeline)),
  /** The subject of the alert that reports its failure together with others. That alert names only the latest 50. */
  summary_subject: Schema.optional(Schema.String)
})

/** `counts` has each value of `status`. */
export const DeviceCounts = Schema.Struct({ counts: Schema.Record(Schema.String, Schema.Int), missing })

export const DevicesPage = Schema.Struct({ ...pageFields, devices: Schema.Array(DeviceRow) })

export const DevicesQuery = Schema.Struct({
  ...pageQuery,
  ...tenantQuery,
  sort: Schema.optional(Schema.Literals(["client_id", "name", "last_seen", "first_seen"])),
  failures_first: Schema.optional(Schema.Literals(["true", "false"])),
  state: Schema.optional(State),
  one_time: Schema.optional(Schema.Literals(["hide", "only"])),
  status: Schema.optional(DeviceRow.fields.status),
  tag: Schema.optional(Schema.String)
})

export const ExportQuery = Schema.Struct({
  ...tenantQuery,
  search: pageQuery.search,
  state: DevicesQuery.fields.state,
  status: DevicesQuery.fields.status,
  tag: DevicesQuery.fields.tag,
  ...csvQuery
})

/** A missing field keeps its value. */
export const LabelChange = Schema.Struct({
  display_name: Schema.optional(Schema.String),
  tags: Schema.optional(Schema.Array(Schema.String)),
  note: Schema.optional(Schema.String)
})

export type DeviceRow = typeof DeviceRow.Type
export type DeviceDetails = typeof DeviceDetails.Type
export type DeviceCounts = typeof DeviceCounts.Type
export type DevicesPage = typeof DevicesPage.Type
export type DevicesQuery = typeof DevicesQuery.Type
export type ExportQuery = typeof ExportQuery.Type
export type LabelChange = typeof LabelChange.Type

const Newcomers = Schema.Struct({
  /** The latest come first. */
  clients: Schema.Array(Schema.Struct({
    /** "" if the client has sent none. */
    client_id: Schema.String,
    address: Schema.String,
    reason: Schema.String,
    refused_at: Schema.Finite
  })),
  missing
})
export type Newcomers = typeof Newcomers.Type

const params = { clientId: Schema.String }

export const DevicesApi = group("devices", {
  prefix: "/api/v1/devices",
  summary: "Devices",
  description: "The client ids that have logged in, also those that are offline."
}, [
  HttpApiEndpoint.get("list", "/", { query: DevicesQuery.fields, success: DevicesPage, error: [Invalid, NotFound] })
    .pipe(declared({
      summary: "List the devices",
      description:
        `status, state and tag narrow the list. failures_first=true puts refused, offline, silent and flapping devices before the others. one_time hides or selects the offline client ids that came once, unless they have a label or a watch. search looks into client id, display name, tags, note, user name and address, and ignores letter case. ${paging}`,
      forTenants: "Only the tenant's devices.",
      combining: mergedPages
    })),
  HttpApiEndpoint.get("newcomers", "/status/newcomers", { success: Newcomers }).pipe(declared({
    summary: "List the refused clients that have not logged in yet",
    description:
      "They are no devices, because anybody can claim a client id. Each node names the last 50 of five minutes, one for each address and user name. Only private addresses count, and those from which a client has logged in.",
    combining: merged<Newcomers>("members", (all) => ({
      clients: all.flatMap(({ clients }) => clients).sort((one, other) => other.refused_at - one.refused_at)
    }))
  })),
  HttpApiEndpoint.get("counts", "/status/counts", {
    query: {
      ...tenantQuery,
      search: pageQuery.search,
      tag: DevicesQuery.fields.tag,
      one_time: DevicesQuery.fields.one_time
    },
    success: DeviceCounts,
    error: NotFound
  }).pipe(declared({
    summary: "Count the devices in each state",
    description: "Returns a count for each value of status. The filters work as in the list.",
    forTenants: "Only the tenant's devices.",
    combining: merged<DeviceCounts>("members", (all) => ({ counts: sumByName(all.map(({ counts }) => counts)) }))
  })),
  // A path of one level would hide a client id.
  HttpApiEndpoint.get("export", "/export/csv", {
    query: ExportQuery.fields,
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/csv" }),
    error: NotFound
  }).pipe(declared({
    summary: "Export the devices as CSV",
    description:
      "search, status, state, tag and tenant work as in the list. A broker with tenants adds the column tenant. With bom=true a spreadsheet recognizes the CSV as UTF-8. Excel needs separator=semicolon in countries with a decimal comma. The header emqttd-missing names the nodes that do not respond.",
    forTenants: "Only the tenant's devices.",
    combining: gathered
  })),
  HttpApiEndpoint.get("show", "/:clientId", { params, query: tenantQuery, success: DeviceDetails, error: NotFound })
    .pipe(
      declared({
        summary: "Show a device",
        description:
          "Returns its state, its label, and when it was last connected and sent its last message. A named or watched device has a timeline of 30 days.",
        forTenants: "Only the tenant's devices.",
        combining: holder
      })
    ),
  HttpApiEndpoint.put("set", "/:clientId", {
    params,
    query: tenantQuery,
    payload: LabelChange,
    success: changeOfOne.success,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Set the display name, tags or note of a device",
    description:
      "A missing field keeps its value. A device with any of the three never expires, and is listed even if it has never connected.",
    forTenants: "Only the tenant's devices.",
    combining: alone
  }))
])
