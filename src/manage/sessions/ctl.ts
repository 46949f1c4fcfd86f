// `emqttd ctl sessions`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { choiceFlag, listFlags, sortFlag } from "../../terminal/flags.ts"
import { plain, timeText } from "../../terminal/render.ts"
import { clientId, showClient, userFlag } from "../clients/ctl.ts"
import { ask, askForPage, print } from "../ctl/subcommand.ts"

const list = Command.make("list", {
  ...listFlags,
  sort: sortFlag(["client_id", "owed", "expires_at"]),
  user_name: userFlag,
  connected: choiceFlag(
    "connected",
    ["true", "false"],
    "Show only sessions of clients that are connected, or only of those that are away"
  )
}, (query) =>
  askForPage((api) => api.sessions.list({ query }), {
    field: "sessions",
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

const show = Command.make("show", { clientId }, showClient).pipe(
  Command.withDescription("Show a session, like `emqttd ctl clients show`")
)

const remove = Command.make("delete", { clientId }, ({ clientId }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.sessions.end({ params: { clientId } }))
    yield* print({ deleted: clientId }, () => [`deleted: ${plain(clientId)}`])
  })).pipe(
    Command.withDescription(
      "End a session: its subscriptions and waiting messages are deleted, its will is published, and its client is disconnected."
    ),
    Command.withShortDescription("End a session and delete its messages"),
    Command.withExamples([{ command: "emqttd ctl sessions delete meter-17" }])
  )

export const sessionsCommand = Command.make("sessions").pipe(
  Command.withDescription("List, show and end sessions, also of clients that are away"),
  Command.withSubcommands([list, show, remove])
)
