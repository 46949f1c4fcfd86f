// `emqttd ctl channels`.
import { Effect } from "effect"
import { Argument, Command } from "effect/cli"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { namedArgument, switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../../base/terminal/render.ts"
import { changeSettings, readAssignments } from "../../../manage/config/ctl.ts"
import { ask, askAndPrint, inHelp, print, wrongUsage } from "../../../manage/ctl/subcommand.ts"
import type { SinkDryRun } from "../../../manage/trials/api.ts"
import { channelTypes } from "../settings/channels.ts"
import type { ChannelList } from "./api.ts"

const name = namedArgument("name", "The name of the channel, as in [channels.<name>]")

const listLines = ({ channels, missing = [] }: ChannelList): ReadonlyArray<string> => [
  ...channels.length === 0
    ? ["no channels, so nobody is told about alerts. Add one: emqttd ctl channels add"]
    : aligned([
      ["CHANNEL", "TYPE", "TARGET", "FROM SEVERITY", "LAST SENT", "WAITING", "STATE"],
      ...channels.map(({ error, kinds, last_sent_at, min_severity, name, state, target, type, waiting }) =>
        [
          name,
          type,
          target || "-",
          kinds.length === 0 ? min_severity : `${min_severity} (some kinds)`,
          last_sent_at === null ? "-" : timeText(last_sent_at),
          String(waiting),
          error === null ? state : `${state}: ${error}`
        ].map((cell) => plain(cell))
      )
    ]),
  ...missing.map(({ node, reason }) => plain(`${node}: ${reason}`))
]

const list = Command.make("list", {}, () => askAndPrint((api) => api.channels.list(), listLines)).pipe(
  Command.withDescription("List the channels, with their state and their last notification")
)

const testLines = ({ ok, steps }: SinkDryRun): ReadonlyArray<string> => [
  plain(`${ok ? "ok" : "failed"}: ${steps.at(-1)?.text ?? ""}`)
]

const test = Command.make(
  "test",
  { name },
  Effect.fnUntraced(function* (params) {
    const tested = yield* ask((api) => api.channels.test({ params }))
    yield* print(tested, testLines)
    if (!tested.ok) return yield* exitWith(ExitCode.Refused, [])
  })
).pipe(Command.withDescription("Send a test to a channel. The exit code is 1 if it fails"))

const exists = (name: string) =>
  Effect.map(ask((api) => api.channels.list()), ({ channels }) => channels.some((one) => one.name === name))

const add = Command.make(
  "add",
  {
    type: Argument.Literals("type", channelTypes).pipe(Argument.withDescription("Where the notifications go")),
    assignments: Argument.String("KEY=VALUE").pipe(
      Argument.withDescription("A setting of the channel. The value - is asked for, or read from standard input"),
      Argument.atLeast(1)
    ),
    name: textFlag("name", "NAME", "The name of the channel (default: its type)"),
    skipsTest: switchFlag("no-test", "Store the channel without a test")
  },
  Effect.fnUntraced(function* ({ assignments, name: given, skipsTest, type }) {
    const name = given ?? type
    if (!/^[\w-]{1,64}$/.test(name)) return yield* wrongUsage("--name: expected 1 to 64 letters a-z, digits, - and _")
    if (yield* exists(name)) {
      const line = `emqttd: the channel ${name} exists. Choose another --name, or change it with emqttd ctl config set`
      return yield* exitWith(ExitCode.Refused, [line], "Refused")
    }
    const values = Object.entries({ ...yield* readAssignments(assignments), type })
    const set = Object.fromEntries(values.map(([key, value]) => [`channels.${name}.${key}`, value]))
    if (!skipsTest) {
      const { ok, steps } = yield* ask((api) => api.trials.channel({ payload: { name, set } }))
      const line = `emqttd: the test has failed, so the channel is not stored: ${plain(steps.at(-1)?.text ?? "")}`
      if (!ok) return yield* exitWith(ExitCode.Refused, [line], "Refused")
    }
    yield* changeSettings({ set }, skipsTest ? [] : ["The test is sent. Check that it arrives."])
  })
).pipe(
  Command.withDescription("Send a test to a new channel, and store the channel on all nodes if that works"),
  Command.withShortDescription("Test a new channel, and store it"),
  Command.withExamples([
    { command: "emqttd ctl channels add ntfy url=https://ntfy.sh/my-secret-topic" },
    {
      command: "emqttd ctl channels add slack url=- --name ops",
      description: "Keep the URL out of the shell's history"
    },
    {
      command: `emqttd ctl channels add webhook url=https://gotify.lan/message token=- body='{"message":"\${text}"}'`,
      description: "Post your own JSON"
    }
  ])
)

const remove = Command.make(
  "remove",
  { name },
  Effect.fnUntraced(function* ({ name }) {
    if (yield* exists(name)) return yield* changeSettings({ unset: [`channels.${name}`] })
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is no channel ${plain(name)}`], "NotFound")
  })
).pipe(Command.withDescription("Remove a stored channel"))

export const channelsCommand = Command.make("channels").pipe(
  Command.withDescription("Choose where notifications about alerts go, and test them"),
  Command.withExamples([{ command: "emqttd ctl channels list" }]),
  Command.withSubcommands([list, add, test, remove]),
  inHelp("Set-up", 7.5)
)
