// Carries out `emqttd ctl message-rules`: each function sends requests to the node and prints the answer.
import { Effect } from "effect"
import {
  combinedCount,
  combinedMessageRules,
  combinedSetAside,
  type ListedMessageRule,
  type MessageRulesList,
  type SetAsideList
} from "../../manage/messageRules/api.ts"
import { ExitCode, exitWith } from "../Exit.ts"
import { askEach, type Target } from "./askNode.ts"
import { gathered, print, type Told } from "./questions.ts"
import { aligned, bytesText, plain, spanText, timeText } from "./render.ts"

const stateText = ({ reason, sink_answer: answer, state }: ListedMessageRule): string =>
  [state, reason, answer ?? ""].filter((part) => part !== "").map((part) => plain(part)).join(": ")

const sinkText = ({ sink }: ListedMessageRule): string => sink === "" ? "(published again)" : plain(sink)

const droppedCount = ({ dropped }: ListedMessageRule): number =>
  Object.values(dropped).reduce((total, count) => total + count, 0)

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
      String(droppedCount(rule)),
      stateText(rule)
    ])
  ])

const unreadableRows = ({ last_unreadable: last, unreadable = 0 }: ListedMessageRule): Array<Array<string>> => [
  ["not JSON", `${unreadable} messages`],
  ...last === undefined ? [] : [
    ["last of them", `${timeText(last.at)} ${plain(last.topic)} from ${plain(last.client_id)}`],
    ["", `${plain(last.reason)} at position ${last.position}`],
    ...last.excerpt === undefined ? [] : [["", plain(last.excerpt)]]
  ]
]

const detailLines = (rule: ListedMessageRule): ReadonlyArray<string> => {
  const dropped = Object.entries(rule.dropped)
  const oldest = rule.oldest_seconds === null ? "" : `, the oldest for ${spanText(rule.oldest_seconds)}`
  return aligned([
    ["rule", plain(rule.name)],
    ["state", stateText(rule)],
    ...(rule.warnings ?? []).map((warning) => ["warning", plain(warning)]),
    ["sink", sinkText(rule)],
    ["matched", `${rule.matched} results`],
    ["written", String(rule.written)],
    ["stored", rule.stored === 0 ? "none" : `${rule.stored}, ${bytesText(rule.stored_bytes)}${oldest}`],
    ["set aside", String(rule.set_aside)],
    ["dropped", dropped.length === 0 ? "none" : dropped.map(([reason, count]) => `${count} ${reason}`).join(", ")],
    ["failed attempts", String(rule.retried)],
    ["without a result", `${rule.without_result} messages`],
    ["left out", `${rule.left_out} results`],
    ...unreadableRows(rule)
  ])
}

/** The rules of all workers. Over HTTP, the node answers for the whole cluster. */
const known = (target: Target) => Effect.map(gathered(target, (node) => node.messageRules.list()), combinedMessageRules)

export const rulesList = (target: Target): Told =>
  Effect.flatMap(known(target), (answer) => print(target, answer, listLines))

export const ruleShow = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const { rules } = yield* known(target)
    const found = rules.find((one) => one.name === name)
    if (found === undefined) {
      const names = rules.length === 0 ? "" : `. It has ${rules.map((one) => plain(one.name)).join(", ")}`
      return yield* exitWith(
        ExitCode.Refused,
        [`emqttd: the node has no message rule ${plain(name)}${names}.`],
        "NotFound"
      )
    }
    yield* print(target, found, detailLines)
  })

const refusedLines = ({ results, total }: SetAsideList): ReadonlyArray<string> =>
  results.length === 0 ? ["no refused results"] : [
    ...results.flatMap(({ at, reason, result, result_json, topic }) => [
      `${timeText(at)} ${plain(topic)}: ${plain(reason)}`,
      `  ${plain(result_json ?? JSON.stringify(result))}`
    ]),
    ...(total > results.length ? [`and ${total - results.length} more`] : [])
  ]

/** Limit of refused results in one answer of a node. */
const refusedPage = 1_000

export const ruleRefused = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const page = (skip: number) =>
      Effect.map(
        gathered(target, (node) => node.messageRules.setAside({ params: { name }, query: { skip } })),
        combinedSetAside
      )
    const { results: [...results], total } = yield* page(0)
    // An export has all refused results.
    const wanted = target.json ? total : 0
    for (let skip = refusedPage; skip < wanted; skip += refusedPage) results.push(...(yield* page(skip)).results)
    yield* print(target, { results, total }, refusedLines)
  })

export const ruleRetry = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const count = combinedCount(yield* askEach(target, (node) => node.messageRules.retry({ params: { name } })))
    yield* print(target, count, ({ results }) => [`results tried again: ${results}`])
  })

export const ruleDiscard = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    const count = combinedCount(yield* askEach(target, (node) => node.messageRules.discard({ params: { name } })))
    yield* print(target, count, ({ results }) => [`results deleted: ${results}`])
  })
