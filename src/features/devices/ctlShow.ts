// `emqttd ctl devices show`: joins the entry of a device with its credentials, session and events.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { namedArgument, tenantOfClient } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { type NamedClient, protocolName, sessionRows, subscriptionLines } from "../../manage/clients/ctl.ts"
import { isForbidden } from "../../manage/ctl/RemoteFailed.ts"
import { ask, print, tenantRows } from "../../manage/ctl/subcommand.ts"
import { askEvents, eventLines } from "../../manage/events/ctl.ts"
import type { KeptUser } from "../../manage/users/api.ts"
import { concernsDevice } from "./state/concernsDevice.ts"
import { stateText } from "./state/causes.ts"
import { timelineRows } from "./timeline/timelineRows.ts"

export const clientId = namedArgument("client-id", "The client id of the device")

export const when = (at: number | null, detail: string | null = null): string =>
  at === null ? "never" : detail === null ? timeText(at) : `${timeText(at)}: ${plain(detail)}`

/** A crash loses what has happened since the device was last written. */
const recorded = ({ cause }: { readonly cause: string | null }, at: number | null, detail: string | null): string =>
  at === null ? "none recorded" : `${cause === "broker_crashed" ? "not before " : ""}${when(at, detail)}`

const userState = ({ client_id, disabled }: KeptUser): string =>
  disabled ? "disabled" : client_id === undefined ? "enabled" : `bound to ${plain(client_id)}`

const askDetails = Effect.fnUntraced(function* ({ tenant, ...named }: NamedClient) {
  const device = yield* ask((api) => api.devices.show({ params: named, query: { tenant } }))
  const params = { clientId: device.connects_as ?? named.clientId }
  const found = yield* ask((api) =>
    Effect.catchTag(api.clients.show({ params, query: { tenant } }), "NotFound", Effect.succeed)
  )
  const client = found instanceof Error ? null : found
  const certified = device.tenant === undefined ? client?.connection?.certificate_name : undefined
  const name = certified ?? device.user_name ?? device.client_id
  const { users } = yield* ask((api) => api.users.list({ query: { name, tenant } }))
  // Certificates are closed to the principals of tenants.
  const { certificates } = yield* ask((api) =>
    api.certificates.listClients({ query: { name } }).pipe(
      Effect.catchIf(isForbidden, () => Effect.succeed({ certificates: [] }))
    )
  )
  const { events } = yield* askEvents(params.clientId, { tenant })
  const active = yield* ask((api) => api.alerts.active({ query: { tenant } }))
  const alerts = active.alerts.filter((alert) => concernsDevice(alert, device))
  return { ...device, client, users, certificates, events, alerts }
})

const detailLines = (
  { alerts, certificates, client, events, users, ...device }: Effect.Success<ReturnType<typeof askDetails>>
) => [
  ...aligned([
    ["device", plain(device.client_id)],
    ...tenantRows(device),
    ["name", plain(device.display_name || device.reported_name || "-")],
    ["state", stateText(device.status)],
    ...device.status_since ? [["since", timeText(device.status_since)]] : [],
    ...device.cause_text ? [["cause", plain(device.cause_text)], ["advice", plain(device.advice ?? "-")]] : [],
    ...alerts.map(({ message }) => ["alert", plain(message)]),
    ...device.timeline ? timelineRows(device.timeline) : [],
    ...device.gateway ? [["gateway", plain(device.gateway)]] : [],
    ...device.connects_as === undefined ? [] : [["connects as", plain(device.connects_as)]],
    ...device.login_shared_by === undefined ? [] : [["login shared by", plain(device.login_shared_by.join(", "))]],
    ["tags", plain(device.tags.join(",") || "-")],
    ["note", plain(device.note || "-")],
    ["first seen", when(device.first_seen_at)],
    ["last connect", when(device.connected_at)],
    ["last message", recorded(device, device.last_message_at, device.last_topic)],
    ["last disconnect", recorded(device, device.disconnected_at, device.disconnect_reason)],
    ["last refusal", when(device.refused_at, device.refusal_reason)],
    ["user", plain(device.user_name ?? "-")],
    ["address", plain(device.address ?? "-")],
    ["protocol", device.protocol === null ? "-" : `MQTT ${protocolName(device.protocol)}`],
    ...users.map((user) => ["stored user", `${plain(user.name)}, ${userState(user)}`]),
    ...certificates.map(({ expires_at, revoked_at, serial }) => [
      "certificate",
      `${serial}, ${revoked_at === null ? `valid until ${timeText(expires_at)}` : "revoked"}`
    ]),
    ...(client?.published_to ?? []).map((topic) => ["publishes to", plain(topic)]),
    ...client === null ? [["session", "none"]] : sessionRows(client)
  ]),
  ...client === null ? [] : subscriptionLines(client),
  ...events.length === 0 ? [] : ["", ...eventLines(events)]
]

export const showCommand = Command.make(
  "show",
  { clientId, tenant: tenantOfClient },
  (params) => Effect.flatMap(askDetails(params), (details) => print(details, detailLines))
).pipe(
  Command.withDescription(
    "Show the state of a device with its cause, and its last 30 days, alerts, credentials, topics, session and events. ctl queues show has its queued messages, ctl topics tree the last values, and ctl trace client its packets."
  ),
  Command.withShortDescription("Show all about a device"),
  Command.withExamples([{ command: "emqttd ctl devices show meter-17" }])
)
