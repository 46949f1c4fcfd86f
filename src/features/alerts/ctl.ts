// `emqttd ctl alerts`.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { clientsLockedOut, strangersRefused } from "../../access/alerts.ts"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { listFlags, numberFlag, onlyTenant, readLifetime, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { clientsReconnecting } from "../../broker/connection/alerts.ts"
import { defaultNodeName } from "../../config/defaultNodeName.ts"
import { isForbidden } from "../../manage/ctl/RemoteFailed.ts"
import { ask, askAndPrint, inHelp, print, wrongUsage } from "../../manage/ctl/subcommand.ts"
import type { Concern } from "../../manage/overview/api.ts"
import type { AlertRow } from "../../metrics/AlertRow.ts"
import type { Acknowledged, ActiveAlerts, AlertHistory, Silence } from "./api.ts"

/** The argument of `acknowledge`. The count keeps it from covering later losses. */
const ticketOf = ({ count, id }: AlertRow): string => `${id}:${count}`

const linesOfKind = (alerts: ActiveAlerts["alerts"]): ReadonlyArray<string> =>
  alerts.slice(0, 1).flatMap(({ kind, manual, needs_acknowledgement, severity, silenced, title }) => [
    "",
    `${severity}: ${plain(title)} (${plain(kind)}${silenced ? ", silenced" : ""})`,
    // Devices fail for different causes.
    ...[...Map.groupBy(alerts, ({ advice }) => advice)].flatMap(([advice, alike]) => [
      ...aligned(alike.map((alert) => [
        `  ${plain(alert.subject)}`,
        `since ${timeText(alert.started_at)}`,
        `on ${plain([alert.node, ...alert.also_on ?? []].join(", "))}`,
        ...needs_acknowledgement ? [ticketOf(alert)] : [],
        plain(alert.message)
      ])),
      `  ${plain(advice)}`
    ]),
    `  See ${plain(manual)}`
  ])

const activeLines = ({ alerts, health, missing, total }: ActiveAlerts): ReadonlyArray<string> => [
  `health: ${health}${missing?.length ? ", not counting the nodes that have not responded" : ""}`,
  ...total === 0 ? ["No alert is active."] : [],
  ...[...Map.groupBy(alerts, ({ kind, silenced }) => `${kind} ${silenced}`).values()].flatMap(linesOfKind),
  ...total > alerts.length ? ["", `${alerts.length} of ${total} alerts`] : [],
  ...alerts.some((alert) => alert.needs_acknowledgement)
    ? ["", "Alerts about lost messages stay until you run: emqttd ctl alerts acknowledge ID:COUNT..."]
    : []
]

const summingKinds = [clientsLockedOut, clientsReconnecting, strangersRefused].map(({ name }) => name)

/** A few refusals raise no alert, and many share one. But whoever sets up a device needs the reason for each. */
const askTroubledClients = Effect.fnUntraced(function* ({ alerts }: ActiveAlerts) {
  const concerns = yield* ask((api) =>
    api.overview.attention().pipe(
      Effect.map((response) => response.concerns),
      // The login of a tenant may read only its own alerts.
      Effect.catchIf(isForbidden, () => Effect.succeed([]))
    )
  )
  return concerns.filter(({ alert_kind, subject }) =>
    summingKinds.includes(alert_kind) && !alerts.some((alert) => alert.kind === alert_kind && alert.subject === subject)
  )
})

const troubleLines = (clients: ReadonlyArray<Concern>): ReadonlyArray<string> =>
  clients.length === 0 ? [] : [
    "",
    "Refused or disconnected in the last five minutes:",
    ...aligned(clients.map(({ message, subject }) => [`  ${plain(subject)}`, plain(message)]))
  ]

const list = Command.make("list", { tenant: onlyTenant }, (query) =>
  Effect.gen(function* () {
    const active = yield* ask((api) => api.alerts.active({ query }))
    const clients = query.tenant === undefined ? yield* askTroubledClients(active) : []
    yield* print({ ...active, troubled_clients: clients }, () => [...activeLines(active), ...troubleLines(clients)])
  })).pipe(
    Command.withDescription(
      "List the active alerts of all nodes, and what to do about them. The list ends with the reasons why clients were refused or keep reconnecting."
    ),
    Command.withShortDescription("List the active alerts of all nodes, and what to do about them")
  )

const historyTable = (alerts: AlertHistory["alerts"]): ReadonlyArray<string> => {
  const hasNames = alerts.some(({ node }) => node !== defaultNodeName)
  return aligned([
    ["STARTED", "ENDED", "KIND", "SUBJECT", ...hasNames ? ["NODE"] : [], "ACKNOWLEDGED BY", "MESSAGE"],
    ...alerts.map(({ acknowledged_by, ended_at, kind, message, node, started_at, subject }) =>
      [
        timeText(started_at),
        timeText(ended_at ?? 0),
        kind,
        subject,
        ...hasNames ? [node] : [],
        acknowledged_by ?? "-",
        message
      ].map(plain)
    )
  ])
}

const historyLines = ({ alerts, next, total }: AlertHistory): ReadonlyArray<string> => [
  ...historyTable(alerts),
  ...total > alerts.length ? [`${alerts.length} of ${total} alerts`] : [],
  ...typeof next === "string" ? [`next page: --after ${next}`] : []
]

const history = Command.make("history", {
  tenant: onlyTenant,
  kind: textFlag("kind", "KIND", "Show only alerts of this kind"),
  subject: textFlag("subject", "SUBJECT", "Show only alerts about this client, bridge, node or other subject"),
  search: textFlag("search", "TEXT", "Show only alerts whose subject contains this text"),
  limit: numberFlag("limit", "N", "Show at most this many alerts (default 100, at most 1,000)"),
  after: listFlags.after
}, (query) => askAndPrint((api) => api.alerts.history({ query }), historyLines)).pipe(
  Command.withDescription("List the alerts that have ended, the latest first")
)

const kinds = Command.make("kinds", {}, () =>
  askAndPrint((api) => api.alerts.kinds(), ({ kinds }) =>
    aligned([
      ["KIND", "SEVERITY", "ENDS", "TITLE"],
      ...kinds.map((kind) => [
        kind.name,
        kind.severity,
        kind.needs_acknowledgement ? "when acknowledged" : "by itself",
        kind.title
      ])
    ]))).pipe(Command.withDescription("List the kinds of alerts"))

const acknowledgedLines = ({ acknowledged, remaining }: Acknowledged): ReadonlyArray<string> => [
  ...acknowledged.length === 0 ? ["Nothing was acknowledged."] : [],
  ...aligned(acknowledged.map(({ kind, message, subject }) => ["acknowledged:", kind, subject, message].map(plain))),
  ...remaining > 0 ? [`alerts that still need an acknowledgement: ${remaining}`] : []
]

const acknowledge = Command.make("acknowledge", {
  tickets: Argument.String("id").pipe(
    Argument.withDescription("An alert as `alerts list` shows it: ID:COUNT, or ID for all its losses until now"),
    Argument.variadic()
  ),
  kind: textFlag("kind", "KIND", "Acknowledge all alerts of this kind"),
  all: switchFlag("all", "Acknowledge all alerts about lost messages")
}, ({ all, kind, tickets }) =>
  Effect.gen(function* () {
    if ([tickets.length > 0, kind !== undefined, all].filter(Boolean).length !== 1) {
      return yield* wrongUsage("give either the ids of alerts, or --kind, or --all")
    }
    const wrong = tickets.find((ticket) => !/^\w+(:[1-9]\d{0,14})?$/.test(ticket))
    if (wrong !== undefined) return yield* wrongUsage(`${plain(wrong)}: expected ID or ID:COUNT`)
    const alerts = tickets.map((ticket) => ticket.split(":"))
      .map(([id = "", count]) => count === undefined ? { id } : { id, count: Number(count) })
    const payload = all ? { all } : kind === undefined ? { alerts } : { kind }
    const response = yield* ask((api) => api.alerts.acknowledge({ payload }))
    yield* print(response, acknowledgedLines)
    const unknown = alerts.filter(({ id }) => !response.acknowledged.some((alert) => alert.id === id))
    const errors = unknown.map(({ id }) => `emqttd: no alert with the id ${id} waits for an acknowledgement`)
    if (errors.length > 0) return yield* exitWith(ExitCode.Refused, errors, "NotFound")
  })).pipe(
    Command.withDescription(
      "End alerts about lost messages. With a count, the losses that came after it stay active as a new alert."
    ),
    Command.withShortDescription("End alerts about lost messages"),
    Command.withExamples([
      { command: "emqttd ctl alerts acknowledge 3f9c01a7be52:10634" },
      { command: "emqttd ctl alerts acknowledge --all", description: "End all of them, and print what they said" }
    ])
  )

const selection = {
  kind: textFlag("kind", "KIND", "Select this kind of alert (default: all kinds)"),
  subject: textFlag("subject", "SUBJECT", "Select this client, bridge, node or other subject (default: all subjects)")
}

const requireSelection = ({ kind, subject }: { readonly kind?: unknown; readonly subject?: unknown }) =>
  kind === "" || subject === ""
    ? wrongUsage("--kind and --subject must not be empty")
    : (kind ?? subject) === undefined
    ? wrongUsage("give --kind, --subject, or both")
    : Effect.void

const selectionCells = ({ kind, subject }: Partial<Record<"kind" | "subject", string | null | undefined>>) =>
  [kind ?? "all kinds", subject ?? "all subjects"].map(plain)

const untilText = ({ until }: Silence): string => until === null ? "for ever" : `until ${timeText(until)}`

const durations = '"30m", "12h" or "7d"'

const silence = Command.make("silence", {
  ...selection,
  exact: switchFlag("exact", "Take a * in the subject as it stands. By default it stands for any text"),
  lifetime: textFlag("for", "DURATION", `End the silence after this time, as in ${durations} (default: never)`),
  note: textFlag("note", "TEXT", "Note the reason. `alerts silences` shows it.")
}, ({ exact, lifetime, ...rest }) =>
  Effect.gen(function* () {
    yield* requireSelection(rest)
    const { kind, subject } = rest
    const is_pattern = !exact && subject?.includes("*") === true
    const payload = { ...rest, is_pattern, milliseconds: yield* readLifetime(lifetime, durations) }
    const added = yield* ask((api) => api.alerts.silence({ payload }))
    const found = yield* ask((api) => api.alerts.matches({ query: { kind, subject, is_pattern: `${is_pattern}` } }))
    const matches = counted(found.alerts, "active alert") +
      (subject === undefined ? "" : `, ${counted(found.devices, "device")}`)
    yield* print(
      added,
      () => [`silenced: ${[...selectionCells(added), untilText(added)].join(", ")}`, `matches now: ${matches}`]
    )
    if (found.alerts === 0 && found.devices === 0) {
      printNotice("emqttd: the silence matches nothing yet. Compare it with: emqttd ctl alerts list")
    }
  })).pipe(
    Command.withDescription("Keep alerts from the channels and from health. They are still listed."),
    Command.withShortDescription("Silence a kind of alert, a subject, or both"),
    Command.withExamples([{ command: "emqttd ctl alerts silence --subject cloud --for 2h --note 'maintenance'" }])
  )

const unsilence = Command.make("unsilence", selection, (query) =>
  Effect.gen(function* () {
    yield* requireSelection(query)
    yield* ask((api) => api.alerts.unsilence({ query }))
    yield* print({ removed: query }, () => [`silence removed: ${selectionCells(query).join(", ")}`])
  })).pipe(Command.withDescription("Remove a silence"))

const silences = Command.make(
  "silences",
  {},
  () =>
    askAndPrint((api) => api.alerts.silences(), ({ silences }) =>
      aligned([
        ["KIND", "SUBJECT", "ENDS", "BY", "NOTE"],
        ...silences.map((one) => [...selectionCells(one), untilText(one), plain(one.by), plain(one.note)])
      ]))
).pipe(Command.withDescription("List the silences in force"))

export const alertsCommand = Command.make("alerts").pipe(
  Command.withDescription("Show what is wrong, and acknowledge or silence alerts"),
  Command.withSubcommands([list, history, kinds, acknowledge, silence, unsilence, silences]),
  inHelp("Overview", 2.5)
)
