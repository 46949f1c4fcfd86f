// `emqttd ctl message-rules`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { sum } from "../../base/std/collections.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument } from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, spanText, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp, print, printsJson } from "../../manage/ctl/subcommand.ts"
import { previewAndChange, previewFlags } from "../../manage/preview/ctl.ts"
import type { DeadLetterList, ListedMessageRule, MessageRulesList } from "./api.ts"

const name = namedArgument("name", "The name of the rule, as in [message_rules.<name>]")

const stateText = ({ reason, sink_answer: response, state }: ListedMessageRule): string =>
  [state, reason, response ?? ""].filter((part) => part !== "").map((part) => plain(part)).join(": ")

const sinkText = ({ notify, sink }: ListedMessageRule): string =>
  notify !== undefined ? `(channel ${plain(notify)})` : sink === "" ? "(published again)" : plain(sink)

const listLines = ({ rules }: MessageRulesList): ReadonlyArray<string> =>
  rules.length === 0 ? ["no message rules: the settings have no table [message_rules.<name>]"] : aligned([
    ["RULE", "SINK", "MATCHED", "WRITTEN", "STORED", "OLDEST", "SET ASIDE", "DROPPED", "STATE"],
    ...rules.map((rule) => [
      plain(rule.name),
      sinkText(rule),
      String(rule.matched),
      String(rule.written),
      String(rule.stored),
      rule.oldest_seconds === null ? "-" : spanText(rule.oldest_seconds),
      String(rule.set_aside),
      String(sum(Object.values(rule.dropped))),
      stateText(rule)
    ])
  ])

const list = Command.make("list", {}, () =>
  Effect.gen(function* () {
    const { node, rules } = yield* ask((api) => api.messageRules.list())
    yield* print({ node, rules }, listLines)
  })).pipe(Command.withDescription("List the message rules and what became of their results"))

const unreadableRows = ({ last_unreadable: last, unreadable }: ListedMessageRule): Array<Array<string>> => [
  [last?.position === 0 ? "not readable" : "not JSON", `${unreadable} messages`],
  ...last === undefined ? [] : [
    ["last of them", `${timeText(last.at)} ${plain(last.topic)} from ${plain(last.client_id)}`],
    ["", `${plain(last.reason)}${last.position === 0 ? "" : ` at position ${last.position}`}`],
    ...last.excerpt === undefined ? [] : [["", plain(last.excerpt)]]
  ]
]

const detailLines = (rule: ListedMessageRule): ReadonlyArray<string> => {
  const dropped = Object.entries(rule.dropped)
  const oldest = rule.oldest_seconds === null ? "" : `, the oldest for ${spanText(rule.oldest_seconds)}`
  return aligned([
    ["rule", plain(rule.name)],
    ["state", stateText(rule)],
    ...rule.retry_seconds === undefined ? [] : [["next attempt", `within ${spanText(rule.retry_seconds)}`]],
    ...rule.warnings.map((warning) => ["warning", plain(warning)]),
    ["sink", sinkText(rule)],
    ["matched", `${rule.matched} results`],
    ["written", String(rule.written)],
    ["rate", `${rule.written_per_second} a second`],
    ["stored", rule.stored === 0 ? "none" : `${rule.stored}, ${bytesText(rule.stored_bytes)}${oldest}`],
    ["set aside", String(rule.set_aside)],
    ["dropped", dropped.length === 0 ? "none" : dropped.map(([reason, count]) => `${count} ${reason}`).join(", ")],
    ["failed attempts", String(rule.retried)],
    ...rule.last_error === undefined
      ? []
      : [["last error", `${timeText(rule.last_error.at)} ${plain(rule.last_error.reason)}`]],
    ["without a result", `${rule.without_result} messages`],
    ["left out", `${rule.left_out} results`],
    ...unreadableRows(rule)
  ])
}

const show = Command.make("show", { name }, ({ name }) =>
  Effect.gen(function* () {
    const { rules } = yield* ask((api) => api.messageRules.list())
    const found = rules.find((one) => one.name === name)
    if (found !== undefined) return yield* print(found, detailLines)
    const names = rules.length === 0 ? "" : `. It has ${rules.map((one) => plain(one.name)).join(", ")}`
    const line = `emqttd: the node has no message rule ${plain(name)}${names}.`
    return yield* exitWith(ExitCode.Refused, [line], "NotFound")
  })).pipe(Command.withDescription("Show the details of a message rule"))

const refusedLines = ({ results, total }: DeadLetterList): ReadonlyArray<string> =>
  results.length === 0 ? ["no refused results"] : [
    ...results.flatMap(({ at, reason, result, result_json, topic }) => [
      `${timeText(at)} ${plain(topic)}: ${plain(reason)}`,
      `  ${plain(result_json ?? JSON.stringify(result))}`
    ]),
    ...(total > results.length ? [`and ${total - results.length} more`] : [])
  ]

/** Limit of refused results in one response of a node. */
const refusedPage = 1_000

const refused = Command.make("refused", { name }, ({ name }) =>
  Effect.gen(function* () {
    const page = (skip: number) => ask((api) => api.messageRules.setAside({ params: { name }, query: { skip } }))
    const first = yield* page(0)
    const further: Array<DeadLetterList> = []
    // An export has all refused results.
    const wanted = (yield* printsJson) ? first.total : 0
    for (let skip = refusedPage; skip < wanted; skip += refusedPage) further.push(yield* page(skip))
    // The merge also restores the long numbers that reading the responses has rounded.
    const { combinedDeadLetters } = yield* Effect.promise(() => import("./api.ts"))
    yield* print({ ...combinedDeadLetters([first, ...further]), total: first.total }, refusedLines)
  })).pipe(
    Command.withDescription("List the results that the sink refuses for good, with the reason. --json exports them."),
    Command.withShortDescription("List the results that the sink refuses for good")
  )

const retry = Command.make(
  "retry",
  { name },
  (params) =>
    askAndPrint((api) => api.messageRules.retry({ params }), ({ results }) => [`results tried again: ${results}`])
).pipe(
  Command.withDescription("Give the refused results to the sink again, after you have fixed the cause")
)

const discard = Command.make(
  "discard",
  { name, ...previewFlags },
  Effect.fnUntraced(function* ({ name, ...flags }) {
    const done = yield* previewAndChange(
      flags,
      ({ as_of, dry_run }) => ask((api) => api.messageRules.discard({ params: { name }, query: { as_of, dry_run } }))
    )
    if (done) yield* print(done, () => [`results deleted: ${done.results}`])
  })
).pipe(
  Command.withDescription("Delete the refused results of a rule")
)

export const messageRulesCommand = Command.make("message-rules").pipe(
  Command.withDescription("Show the message rules, and what their sinks refuse"),
  Command.withExamples([{ command: "emqttd ctl message-rules list" }]),
  Command.withSubcommands([list, show, refused, retry, discard]),
  inHelp("Set-up", 7)
)
