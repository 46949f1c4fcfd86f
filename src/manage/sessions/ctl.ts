// `emqttd ctl sessions`.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { parseDuration } from "../../base/std/Quantity.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  choiceFlag,
  listFlags,
  onlyTenant,
  optional,
  optionalArgument,
  sortFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { clientId, showClient, userFlag } from "../clients/ctl.ts"
import { ask, askForPage, inHelp, print, wrongUsage } from "../ctl/subcommand.ts"
import { costLines, previewAndChange, previewFlags, previewIn, withPreview, withResponse } from "../preview/ctl.ts"
import type { SessionsDeleted } from "./api.ts"

/** A number without a unit is refused, because "7" would be read as 7 ms. */
const offlineFor = optional(
  Flag.String("offline-for").pipe(
    Flag.withMetavar("DURATION"),
    Flag.map((text) => /\d\s*$/.test(text) ? NaN : (parseDuration(text) ?? NaN) / 1000),
    Flag.filter((seconds) => seconds > 0 && seconds < Infinity, () => "a duration, as in 7d or 12h")
  ),
  "Only sessions of clients that have been away for at least this time, such as 7d"
)

const list = Command.make("list", {
  ...listFlags,
  tenant: onlyTenant,
  sort: sortFlag(["client_id", "owed", "expires_at"]),
  user_name: userFlag,
  connected: choiceFlag(
    "connected",
    ["true", "false"],
    "Show only sessions of clients that are connected, or only of those that are away"
  ),
  offline_for_seconds: offlineFor
}, (query) =>
  askForPage((api) => api.sessions.list({ query }), {
    field: "sessions",
    tenantAfter: 1,
    headings: ["CLIENT ID", "USER", "CONNECTED", "EXPIRES", "SUBSCRIPTIONS", "PENDING"],
    cells: (session) => [
      plain(session.client_id),
      plain(session.user_name ?? "-"),
      session.connected ? "yes" : "no",
      session.expires_at === null ? "-" : timeText(session.expires_at),
      String(session.subscriptions),
      String(session.owed)
    ]
  })).pipe(
    Command.withDescription("List the sessions with their end and the number of messages that wait in them"),
    Command.withExamples([{
      command: "emqttd ctl sessions list --connected false --sort owed --order desc",
      description: "Find absent clients for which many messages wait"
    }])
  )

const show = Command.make("show", { clientId, tenant: tenantOfClient }, showClient).pipe(
  Command.withDescription("Show a session, like `emqttd ctl clients show`")
)

const deletedLines = ({ connected, dry_run, messages, sessions }: SessionsDeleted): ReadonlyArray<string> => [
  ...(dry_run ? ["dry run: nothing was deleted"] : []),
  `${dry_run ? "matching" : "deleted"} sessions: ${sessions}, connected: ${connected}, waiting messages: ${messages}`
]

const remove = Command.make("delete", {
  clientId: optionalArgument("client-id", "The client id of one session"),
  offline_for_seconds: offlineFor,
  user_name: textFlag("user", "NAME", "Only sessions with this user name"),
  prefix: textFlag("prefix", "TEXT", "Only sessions whose client id begins with this text"),
  connected: choiceFlag(
    "connected",
    ["true", "false"],
    "Only sessions of clients that are connected, or only of those that are away"
  ),
  tenant: tenantOfClient,
  ...previewFlags
}, ({ clientId, isConfirmed, isDryRun, tenant, ...filter }) =>
  Effect.gen(function* () {
    const values = [clientId, ...Object.values(filter)]
    if (values.includes("")) return yield* wrongUsage("<client-id>, --user or --prefix is empty")
    if ((clientId === undefined) !== Object.values(filter).some((value) => value !== undefined)) {
      return yield* wrongUsage("name either one client id, or filters such as --offline-for 7d.")
    }
    if (clientId === undefined) {
      const deleted = yield* withPreview({ isConfirmed, isDryRun }, ({ as_of, dry_run }) =>
        ask((api) =>
          api.sessions.endAll({ query: { ...filter, tenant, as_of, dry_run: dry_run ?? "false" } })
        ))
      return yield* print(deleted, deletedLines)
    }
    const done = yield* previewAndChange({ isConfirmed, isDryRun }, ({ confirm, dry_run }) =>
      ask((api) =>
        previewIn(api.sessions.end({ params: { clientId }, query: { tenant, confirm, dry_run }, ...withResponse }))
      ))
    if (done) {
      yield* print({ deleted: clientId, ...done }, () => [`deleted: ${plain(clientId)}`, ...costLines(done)])
    }
  })).pipe(
    Command.withDescription(
      "End one session, or all that match the filters. Subscriptions and waiting messages are deleted, the will is published, and the client is disconnected."
    ),
    Command.withShortDescription("End sessions and delete their messages"),
    Command.withExamples([
      { command: "emqttd ctl sessions delete meter-17" },
      { command: "emqttd ctl sessions delete --offline-for 7d --dry-run", description: "Count abandoned sessions" },
      { command: "emqttd ctl sessions delete --offline-for 7d --user app", description: "Delete those of one user" }
    ])
  )

const assign = Command.make("assign", {
  client_id: optionalArgument("client-id", "The client id of one session"),
  user_name: textFlag("user", "NAME", "Only the sessions of this user, which may be deleted"),
  to: textFlag("to", "USER", "The user who gets the sessions"),
  tenant: tenantOfClient
}, ({ tenant, to, ...filter }) =>
  Effect.gen(function* () {
    if (to === undefined) return yield* wrongUsage("name the user who gets the sessions with --to.")
    if ((filter.client_id ?? filter.user_name) === undefined) return yield* wrongUsage("name a client id, or --user.")
    const assigned = yield* ask((api) => api.sessions.assign({ query: { tenant }, payload: { ...filter, to } }))
    yield* print(
      assigned,
      ({ messages, sessions }) => [`assigned sessions: ${sessions}, waiting messages: ${messages}`]
    )
    if (assigned.sessions === 0) return yield* exitWith(ExitCode.Refused, ["emqttd: no session matches"])
  })).pipe(
    Command.withDescription(
      "Give one session, or all sessions of a user, to another user, with their subscriptions and waiting messages. A client of the former user is disconnected."
    ),
    Command.withShortDescription("Give sessions to another user"),
    Command.withExamples([
      { command: "emqttd ctl sessions assign meter-17 --to meter-17", description: "A device gets its own login" },
      { command: "emqttd ctl sessions assign --user bob --to bob", description: "A new bob continues the deleted one" }
    ])
  )

export const sessionsCommand = Command.make("sessions").pipe(
  Command.withDescription("List, show, assign and end sessions, also of clients that are away"),
  Command.withSubcommands([list, show, assign, remove]),
  inHelp("Clients", 2)
)
