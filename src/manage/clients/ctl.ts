// `emqttd ctl clients`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  listFlags,
  namedArgument,
  numberFlag,
  onlyTenant,
  sortFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askForPage, inHelp, print, tenantRows } from "../ctl/subcommand.ts"
import { askEvents, eventLines, lastSeenLines } from "../events/ctl.ts"
import type { ClientDetails } from "./api.ts"
import { trafficSorts } from "./trafficSorts.ts"

export const clientId = namedArgument("client-id", "The id of the client")
export const userFlag = textFlag("user", "NAME", "Show only clients with this user name")

const protocols: ReadonlyMap<number, string> = new Map([[3, "3.1"], [4, "3.1.1"], [5, "5"]])

export const protocolName = (level: number): string => protocols.get(level) ?? String(level)

const knownBytes = (bytes: number | undefined): string => bytes === undefined ? "-" : bytesText(bytes)

const list = Command.make("list", {
  ...listFlags,
  tenant: onlyTenant,
  sort: sortFlag(["client_id", "owed", "connected_at", ...trafficSorts]),
  user_name: userFlag,
  address: textFlag("address", "NETWORK", "Show only clients from this address or network, as in 10.0.0.0/8"),
  listener: textFlag("listener", "NAME", "Show only clients of this listener"),
  protocol: numberFlag("protocol", "LEVEL", "Show only clients with this protocol: 3 (MQTT 3.1), 4 (3.1.1) or 5")
}, (query) =>
  askForPage((api) => api.clients.list({ query }), {
    field: "clients",
    noun: "connections",
    tenantAfter: 1,
    headings: ["CLIENT ID", "USER", "PEER", "LISTENER", "MQTT", "SUBSCRIPTIONS", "PENDING", "BYTES IN", "BYTES OUT"],
    cells: (client) => [
      plain(client.client_id),
      plain(client.user_name ?? "-"),
      client.peer,
      client.listener,
      protocolName(client.protocol),
      String(client.subscriptions),
      String(client.owed),
      knownBytes(client.bytes_in),
      knownBytes(client.bytes_out)
    ]
  })).pipe(
    Command.withDescription(
      "List the connected clients with user, address, and the number of messages that wait for them"
    ),
    Command.withExamples([
      { command: "emqttd ctl clients list", description: "Show the first thousand" },
      { command: "emqttd ctl clients list --sort owed --order desc --limit 10", description: "Find slow clients" },
      { command: "emqttd ctl clients list --limit 10000 --json", description: "Print JSON for a program" }
    ])
  )

const expiryText = (seconds: number | null): string =>
  seconds === null ? "never expires" : seconds === 0 ? "ends with the connection" : `expires after ${seconds} s`

export const sessionRows = (
  { in_flight, queue, session, will }: ClientDetails
): ReadonlyArray<ReadonlyArray<string>> => [
  [
    "session",
    `${expiryText(session.expiry_seconds)}${session.stored ? ", on disk" : ""}${
      session.expires_at === null ? "" : `, ends ${timeText(session.expires_at)}`
    }`
  ],
  [
    "queue",
    `${queue.in_memory + queue.on_disk} messages, ${bytesText(queue.bytes)} in memory${
      queue.withheld === undefined ? "" : `, ${queue.withheld} withheld by the access rules`
    }`
  ],
  ["in flight", `${in_flight.total} messages`],
  ["will", will === null ? "none" : `${plain(will.topic)}, ${bytesText(will.payload_bytes)}, QoS ${will.qos}`],
  ["subscriptions", String(session.subscriptions)]
]

export const withheldText = (
  { by, partial }: NonNullable<ClientDetails["subscriptions"][number]["withheld"]>
): string => `${partial ? "partly " : ""}withheld (${plain(by)})`

export const subscriptionLines = ({ session, subscriptions }: ClientDetails): ReadonlyArray<string> => [
  ...subscriptions.map(({ qos, topic_filter, withheld }) =>
    `  ${plain(topic_filter)} (QoS ${qos})${
      withheld === undefined
        ? ""
        : `: ${withheldText(withheld)} since ${timeText(withheld.since)}, ${withheld.missed} messages missed`
    }`
  ),
  ...(session.subscriptions > subscriptions.length ? ["  …"] : [])
]

const detailLines = (client: ClientDetails): ReadonlyArray<string> => {
  const { connection, events } = client
  return [
    ...aligned([
      ["client", plain(client.client_id)],
      ...tenantRows(client),
      ["user", client.user_name === null ? "-" : plain(client.user_name)],
      ...(connection === null ? [["connected", "no"]] : [
        ["connected", `since ${timeText(connection.connected_at)} from ${connection.peer} on ${connection.listener}`],
        ["protocol", `MQTT ${protocolName(connection.protocol)}, keep alive ${connection.keep_alive_seconds} s`],
        ["messages", `${connection.messages_in} in, ${connection.messages_out} out`],
        ["bytes", `${knownBytes(connection.bytes_in)} in, ${knownBytes(connection.bytes_out)} out`]
      ]),
      ...sessionRows(client)
    ]),
    ...subscriptionLines(client),
    ...(events.length === 0 ? [] : ["", ...eventLines(events)])
  ]
}

export interface NamedClient {
  readonly clientId: string
  readonly tenant: string | undefined
}

export const showClient = Effect.fnUntraced(function* ({ tenant, ...params }: NamedClient) {
  const client = yield* ask((api) =>
    Effect.catchTag(api.clients.show({ params, query: { tenant } }), "NotFound", Effect.succeed)
  )
  if (!(client instanceof Error)) return yield* print(client, detailLines)
  // The events say why the client is gone, or was never let in.
  const { events, last_seen_at } = yield* askEvents(params.clientId, { tenant })
  if (events.length === 0) {
    return yield* exitWith(
      ExitCode.Refused,
      [`emqttd: ${plain(client.message)}`, ...lastSeenLines(last_seen_at)],
      "NotFound"
    )
  }
  yield* print({ client_id: params.clientId, connection: null, session: null, events }, () => [
    ...aligned([["client", plain(params.clientId)], ["connected", "no"], ["session", "none"]]),
    "",
    ...eventLines(events)
  ])
})

const show = Command.make("show", { clientId, tenant: tenantOfClient }, showClient).pipe(
  Command.withDescription(
    "Show the details of a client: connection, session, subscriptions, waiting messages, will and latest events. Also works while it is away."
  ),
  Command.withShortDescription("Show the details of a client"),
  Command.withExamples([{ command: "emqttd ctl clients show meter-17" }])
)

const kick = Command.make("kick", {
  clientId: namedArgument("client-id", "The id of the client to disconnect"),
  tenant: tenantOfClient
}, ({ clientId, tenant }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.clients.kick({ params: { clientId }, query: { tenant } }))
    yield* print({ kicked: clientId }, () => [`disconnected: ${plain(clientId)}`])
  })).pipe(
    Command.withDescription("Disconnect a client. Its session stays. An MQTT 5 client gets DISCONNECT 0x98."),
    Command.withShortDescription("Disconnect a client"),
    Command.withExamples([{ command: "emqttd ctl clients kick meter-17" }])
  )

export const clientsCommand = Command.make("clients").pipe(
  Command.withDescription("List, show and disconnect clients"),
  Command.withSubcommands([list, show, kick]),
  inHelp("Clients", 1)
)
