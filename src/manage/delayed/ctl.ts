// `emqttd ctl delayed`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  listFlags,
  namedArgument,
  optionalArgument,
  sortFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, askForPage, inHelp, print, tenantRows, wrongUsage } from "../ctl/subcommand.ts"
import { previewAndChange, previewFlags } from "../preview/ctl.ts"
import { payloadLines } from "../retained/ctl.ts"
import type { ShownDelayed } from "./api.ts"

const publishers = {
  tenant: tenantOfClient,
  publisher: textFlag("client", "CLIENT_ID", "Only messages of this client"),
  user_name: textFlag("user", "NAME", "Only messages of this user")
}

const list = Command.make("list", {
  filter: optionalArgument("topic-filter", "Only topics that match"),
  ...publishers,
  ...listFlags,
  sort: sortFlag(["due_at", "topic"])
}, (query) =>
  askForPage((api) => api.delayed.list({ query }), {
    field: "delayed",
    noun: "messages",
    tenantAfter: 6,
    headings: ["ID", "DUE", "TOPIC", "QOS", "SIZE", "PUBLISHER"],
    cells: (one) => [
      one.id,
      timeText(one.due_at),
      plain(one.topic),
      String(one.qos),
      bytesText(one.payload_bytes),
      plain(one.publisher)
    ]
  })).pipe(Command.withDescription("List the delayed messages, the next one first"))

const messageLines = (one: ShownDelayed): ReadonlyArray<string> => [
  ...aligned([
    ["topic", plain(one.topic)],
    ["due", timeText(one.due_at)],
    ["since", `${timeText(one.received_at)} by ${plain(one.publisher)}`],
    ...tenantRows(one),
    ["size", `${bytesText(one.payload_bytes)}, QoS ${one.qos}${one.retain ? ", retained" : ""}`],
    ["encoding", one.payload_encoding]
  ]),
  "",
  ...payloadLines(one)
]

const show = Command.make("show", {
  id: namedArgument("id", "The id from the list")
}, (params) => askAndPrint((api) => api.delayed.show({ params }), messageLines)).pipe(
  Command.withDescription("Show a delayed message with its payload")
)

const cancel = Command.make("cancel", {
  id: optionalArgument("id", "The id of one message"),
  filter: textFlag("topic", "FILTER", "Cancel the messages to this topic, or to all topics of this filter"),
  ...publishers,
  ...previewFlags
}, ({ id, isConfirmed, isDryRun, ...query }) =>
  Effect.gen(function* () {
    if ((id === undefined) === Object.values(query).every((value) => value === undefined) || id === "") {
      return yield* exitWith(ExitCode.Usage, ["emqttd: name either one id, or --topic, --client or --user."])
    }
    if (id === undefined) {
      const done = yield* previewAndChange({ isConfirmed, isDryRun }, ({ as_of, dry_run }) =>
        ask((api) => api.delayed.cancelAll({ query: { ...query, as_of, dry_run } })))
      return done && (yield* print(done, () => [`cancelled messages: ${done.cancelled}`]))
    }
    if (isDryRun) {
      return yield* wrongUsage("--dry-run needs filters. `emqttd ctl delayed show` shows one message.")
    }
    yield* ask((api) =>
      api.delayed.cancel({ params: { id } })
    )
    yield* print({ cancelled: 1 }, () => [`cancelled: ${plain(id)}`])
  })).pipe(
    Command.withDescription("Cancel one delayed message, or all of a topic or a publisher"),
    Command.withExamples([
      { command: "emqttd ctl delayed cancel --topic pump/off" },
      { command: "emqttd ctl delayed cancel --topic 'lights/#' --user ann" }
    ])
  )

export const delayedCommand = Command.make("delayed").pipe(
  Command.withDescription("List, show and cancel messages to $delayed/SECONDS/TOPIC"),
  Command.withSubcommands([list, show, cancel]),
  inHelp("Messages", 4)
)
