// `emqttd ctl retained`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  listFlags,
  namedArgument,
  numberFlag,
  optionalArgument,
  sortFlag,
  tenantFlag,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, askForPage, inHelp, print, tenantRows } from "../ctl/subcommand.ts"
import type { ShownPayload } from "../messages/messageFields.ts"
import type { RetainedMessage } from "./api.ts"

const conditions = {
  qos: numberFlag("qos", "QOS", "Only messages with this QoS"),
  min_bytes: numberFlag("min-bytes", "N", "Only messages with at least this payload"),
  max_bytes: numberFlag("max-bytes", "N", "Only messages with at most this payload"),
  min_age_seconds: numberFlag("min-age", "SECONDS", "Only messages that are at least this old"),
  max_age_seconds: numberFlag("max-age", "SECONDS", "Only messages that are at most this old")
}

const list = Command.make("list", {
  filter: optionalArgument("topic-filter", 'Only topics that match (default "#": all that do not begin with "$")'),
  ...listFlags,
  tenant: tenantFlag("Only the topics of this tenant"),
  sort: sortFlag(["topic", "payload_bytes", "received_at"]),
  ...conditions
}, (query) =>
  askForPage((api) => api.retained.list({ query }), {
    field: "retained",
    noun: "messages",
    tenantAfter: 6,
    headings: ["TOPIC", "QOS", "SIZE", "SINCE", "EXPIRES", "PUBLISHER"],
    cells: (message) => [
      plain(message.topic),
      String(message.qos),
      bytesText(message.payload_bytes),
      timeText(message.received_at),
      message.expires_at === null ? "-" : timeText(message.expires_at),
      message.publisher === "" ? "-" : plain(message.publisher)
    ]
  })).pipe(
    Command.withDescription("List the retained messages"),
    Command.withExamples([
      { command: "emqttd ctl retained list 'home/#'" },
      { command: "emqttd ctl retained list --sort payload_bytes --order desc", description: "Show the largest first" }
    ])
  )

export const payloadLines = ({ decoded, payload, truncated }: ShownPayload): ReadonlyArray<string> => [
  payload.split("\n").map(plain).join("\n"),
  ...(truncated ? ["… The rest is not shown. Use emqttd sub to get the whole message."] : []),
  ...decoded === undefined
    ? []
    : ["", plain(`${decoded.json ? "as" : "not"} ${decoded.format}: ${decoded.json ?? decoded.error}`)]
]

const messageLines = (message: RetainedMessage): ReadonlyArray<string> => [
  ...aligned([
    ["topic", plain(message.topic)],
    ["since", `${timeText(message.received_at)} by ${message.publisher === "" ? "-" : plain(message.publisher)}`],
    ...tenantRows(message),
    ["size", `${bytesText(message.payload_bytes)}, QoS ${message.qos}`],
    ...(message.payload_encoding === "base64" ? [["encoding", "base64, because the payload is not valid text"]] : [])
  ]),
  "",
  ...payloadLines(message)
]

const show = Command.make("show", {
  topic: namedArgument("topic", "The topic name, without wildcards")
}, (params) => askAndPrint((api) => api.retained.show({ params }), messageLines)).pipe(
  Command.withDescription("Show a retained message with its payload")
)

const countText = (matching: number): string =>
  matching === 0
    ? "no matching messages"
    : `matching messages: ${matching}. Nothing was deleted. Add --confirm ${matching} to delete them.`

const remove = Command.make("delete", {
  topic: optionalArgument("topic", "The topic of one message"),
  filter: textFlag("filter", "FILTER", "Delete all messages whose topics match. Without --confirm, only count them"),
  ...conditions,
  confirm: numberFlag("confirm", "N", "Delete the messages if exactly this many match")
}, ({ topic, ...query }) =>
  Effect.gen(function* () {
    if ((topic === undefined) === (query.filter === undefined) || topic === "") {
      return yield* exitWith(ExitCode.Usage, ["emqttd: name either one topic, or --filter for several messages."])
    }
    if (topic !== undefined) {
      yield* ask((api) => api.retained.remove({ params: { topic } }))
      return yield* print({ deleted: topic }, () => [`deleted: ${plain(topic)}`])
    }
    yield* askAndPrint((api) => api.retained.removeAll({ query }), ({ deleted, matching }) => [
      query.confirm === undefined ? countText(matching) : `deleted messages: ${deleted}`
    ])
  })).pipe(
    Command.withDescription(
      "Delete one retained message, or all that match a filter. Subscribers get an empty message, as with MQTT."
    ),
    Command.withShortDescription("Delete retained messages"),
    Command.withExamples([
      { command: "emqttd ctl retained delete home/kitchen/lamp" },
      { command: "emqttd ctl retained delete --filter 'old/#'", description: "Count the messages" },
      { command: "emqttd ctl retained delete --filter 'old/#' --confirm 17", description: "Delete these 17 messages" }
    ])
  )

export const retainedCommand = Command.make("retained").pipe(
  Command.withDescription("List, show and delete retained messages"),
  Command.withSubcommands([list, show, remove]),
  inHelp("Messages", 2)
)
