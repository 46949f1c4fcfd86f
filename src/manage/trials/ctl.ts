// `emqttd ctl token`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { askOnce } from "../../base/terminal/askPassword.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { textFlag } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { ask, inHelp, nodeClient, print, wrongUsage } from "../ctl/subcommand.ts"
import type { TokenDryRun } from "./api.ts"

type Row = readonly [name: string, value: string]

const loginRows = (login: NonNullable<TokenDryRun["login"]>): ReadonlyArray<Row> => [
  ["user", `${login.user_name ?? "none"}${login.superuser ? " (superuser)" : ""}`],
  ["client id", login.client_id ?? "any"],
  ["expires", login.expires_at === null ? "never" : timeText(login.expires_at)],
  ...login.rules.map((rule): Row => ["rule", rule]),
  ...login.decisions.map(({ action, allowed, by, topic }): Row => [
    action,
    `${topic}: ${allowed ? "allowed" : "denied"} by ${by}`
  ])
]

const testLines = ({ claims = {}, login, reason, warnings }: TokenDryRun): ReadonlyArray<string> => [
  plain(reason === undefined ? "accepted" : `refused: ${reason}`),
  ...warnings.map((warning) => plain(`warning: ${warning}`)),
  ...aligned([
    ...login === undefined ? [] : loginRows(login),
    ...Object.entries(claims).map(([name, value]): Row => ["claim", `${name} = ${JSON.stringify(value)}`])
  ].map((row) => row.map(plain)))
]

const test = Command.make(
  "test",
  {
    topic: textFlag("topic", "TOPIC", "Show whether the client may publish and subscribe to it (default: #)"),
    client_id: textFlag("client", "ID", "The client id (default: that of the token)"),
    listener: textFlag("listener", "NAME", "The listener, for access rules that name one (default: tcp)")
  },
  Effect.fnUntraced(function* (flags) {
    yield* nodeClient
    const token = yield* Effect.catch(
      askOnce("Token"),
      () => wrongUsage("paste the token, or send it to standard input")
    )
    const tested = yield* ask((api) => api.trials.token({ payload: { ...flags, token } }))
    yield* print(tested, testLines)
    if (!tested.ok) return yield* exitWith(ExitCode.Refused, [])
  })
).pipe(
  Command.withDescription(
    "Read a JWT from standard input, and show its user, rights and claims. The exit code is 1 if it is refused"
  ),
  Command.withShortDescription("Show the user and the rights of a token")
)

export const tokenCommand = Command.make("token").pipe(
  Command.withDescription("Test the token (JWT) of a client"),
  Command.withExamples([{ command: "emqttd ctl token test --topic plant/1/state" }]),
  Command.withSubcommands([test]),
  inHelp("Access", 2.5)
)
