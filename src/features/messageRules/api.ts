// The endpoints for message rules. `/api/v1/rules` has the access rules.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { JsonError, readJson } from "../../base/platform/json/readJson.ts"
import { forStringify } from "../../base/platform/json/writeJson.ts"
import { sumOf } from "../../base/std/collections.ts"
import { type All, joinByName, merged, missing, sumByName } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { aboutDeletion, deletionQuery, preview } from "../../manage/preview/schemas.ts"
import { jointPreview } from "../../manage/preview/Preview.ts"

export const UnreadablePayload = Schema.Struct({
  at: Schema.Finite,
  topic: Schema.String,
  client_id: Schema.String,
  reason: Schema.String,
  /** Counted from 1: in characters, or in bytes if the payload is not UTF-8. */
  position: Schema.Int,
  /** The payload around the position. Only principals who may read payloads get it. */
  excerpt: Schema.optional(Schema.String)
})

export const ListedMessageRule = Schema.Struct({
  name: Schema.String,
  /** "troubled" means that the sink fails and the results wait. "faulty" means that the SQL or a template is wrong. */
  state: Schema.Literals(["running", "troubled", "disabled", "faulty"]),
  /** The reason for the state, in words. It is empty while the rule runs. */
  reason: Schema.String,
  /** The words of the sink about its failure. Only principals who may read payloads get them. */
  sink_answer: Schema.optional(Schema.String),
  /** The sink is tried again within this time. It is missing unless the rule pauses after a failure. */
  retry_seconds: Schema.optional(Schema.Int),
  /** The last failure of the sink since the start, also if it works again. */
  last_error: Schema.optional(Schema.Struct({ at: Schema.Finite, reason: Schema.String })),
  /** The parts of the rule that cannot do what their writer meant. */
  warnings: Schema.Array(Schema.String),
  /** Empty if the rule publishes its results as messages, or sends them to a channel. */
  sink: Schema.String,
  /** The channel of a rule with `notify`. */
  notify: Schema.optional(Schema.String),
  /** Results since the start: matched = written + set_aside + dropped + stored, once nothing is on its way. */
  matched: Schema.Int,
  written: Schema.Int,
  /** A moving average. */
  written_per_second: Schema.Finite,
  /** Attempts that have failed because of the sink. */
  retried: Schema.Int,
  /** Results that the sink refuses permanently. They are kept until somebody tries them again or deletes them. */
  set_aside: Schema.Int,
  /** Messages for which the rule had no result. */
  without_result: Schema.Int,
  /** Results that `on_change` or `every` has left out. */
  left_out: Schema.Int,
  /** Messages that the rule could not read as JSON, and the last of them. */
  unreadable: Schema.Int,
  last_unreadable: Schema.optional(UnreadablePayload),
  /** The number of dropped results by reason. */
  dropped: Schema.Record(Schema.String, Schema.Int),
  /** Results that wait for the sink. */
  stored: Schema.Int,
  stored_bytes: Schema.Finite,
  /** The age of the oldest waiting result. Null if there is none, or if it is not known. */
  oldest_seconds: Schema.NullOr(Schema.Finite)
})

export const MessageRulesList = Schema.Struct({
  /** The node that responds. */
  node: Schema.String,
  rules: Schema.Array(ListedMessageRule),
  missing
})

export const DeadLetter = Schema.Struct({
  id: Schema.String,
  at: Schema.Finite,
  reason: Schema.String,
  topic: Schema.String,
  client_id: Schema.String,
  result: Schema.Unknown,
  /** The result once more as a text, if it has numbers that many readers of JSON would round. */
  result_json: Schema.optional(Schema.String)
})

export const DeadLetterList = Schema.Struct({
  results: Schema.Array(DeadLetter),
  total: Schema.Int
})

export const DeadLetterCount = Schema.Struct({ results: Schema.Int, preview })

export type ListedMessageRule = typeof ListedMessageRule.Type
export type MessageRulesList = typeof MessageRulesList.Type
export type DeadLetterList = typeof DeadLetterList.Type
export type DeadLetterCount = typeof DeadLetterCount.Type

const name = { params: { name: Schema.String } }

const severity = { faulty: 3, troubled: 2, running: 1, disabled: 0 } as const

/** Each node runs the rules on the messages of its own publishers, so the sums over all nodes are right. */
const together = (one: ListedMessageRule, other: ListedMessageRule): ListedMessageRule => {
  const worse = severity[other.state] > severity[one.state] ? other : one
  const oldest = Math.max(one.oldest_seconds ?? -1, other.oldest_seconds ?? -1)
  const last = (other.last_unreadable?.at ?? 0) > (one.last_unreadable?.at ?? 0) ? other : one
  const { last_error } = (other.last_error?.at ?? 0) > (one.last_error?.at ?? 0) ? other : one
  return {
    ...worse,
    ...(last_error === undefined ? {} : { last_error }),
    warnings: [...new Set([...one.warnings, ...other.warnings])],
    unreadable: one.unreadable + other.unreadable,
    ...(last.last_unreadable === undefined ? {} : { last_unreadable: last.last_unreadable }),
    matched: one.matched + other.matched,
    written: one.written + other.written,
    written_per_second: Math.round((one.written_per_second + other.written_per_second) * 10) / 10,
    retried: one.retried + other.retried,
    set_aside: one.set_aside + other.set_aside,
    without_result: one.without_result + other.without_result,
    left_out: one.left_out + other.left_out,
    dropped: sumByName([one.dropped, other.dropped]),
    stored: one.stored + other.stored,
    stored_bytes: one.stored_bytes + other.stored_bytes,
    oldest_seconds: oldest < 0 ? null : oldest
  }
}

export const combinedRule = ([first, ...rest]: All<ListedMessageRule>): ListedMessageRule =>
  rest.reduce(together, first)

export const combinedMessageRules = (all: All<MessageRulesList>): MessageRulesList => ({
  node: all[0].node,
  rules: joinByName(all.flatMap(({ rules }) => rules), together)
})

/** The numbers of `result` may have been rounded when the response of its node was read. */
const exact = (refused: DeadLetterList["results"][number]): DeadLetterList["results"][number] => {
  const result = refused.result_json === undefined ? undefined : readJson(refused.result_json)
  return result === undefined || result instanceof JsonError ? refused : { ...refused, result: forStringify(result) }
}

export const combinedDeadLetters = (all: All<DeadLetterList>): DeadLetterList => ({
  results: all.flatMap(({ results }) => results.map(exact)),
  total: sumOf(all, ({ total }) => total)
})

export const combinedCount = (all: All<DeadLetterCount>): DeadLetterCount => ({
  results: sumOf(all, ({ results }) => results)
})

export const MessageRulesApi = group("messageRules", {
  prefix: "/api/v1/message-rules",
  summary: "Message rules",
  description: "SQL that picks messages and events, and writes the results elsewhere."
}, [
  HttpApiEndpoint.get("list", "/", { success: MessageRulesList }).pipe(declared({
    summary: "List the message rules",
    description: "Returns the state of each rule and what became of its results.",
    combining: merged("members", combinedMessageRules)
  })),
  HttpApiEndpoint.get("show", "/:name", { ...name, success: ListedMessageRule, error: NotFound }).pipe(declared({
    summary: "Show a message rule",
    description: "Returns the same fields as the list.",
    combining: merged("members", combinedRule, { addsMissing: false })
  })),
  HttpApiEndpoint.get("setAside", "/:name/set-aside", {
    ...name,
    query: { skip: Schema.optional(Schema.FiniteFromString), last: Schema.optional(Schema.FiniteFromString) },
    success: DeadLetterList,
    error: NotFound
  }).pipe(declared({
    summary: "List the refused results of a rule",
    description:
      "Returns the results that the sink refuses for good, at most 1,000 of each node. skip leaves out this number of the oldest on each node. last returns only this number of the latest on each node.",
    showsPayloads: true,
    combining: merged("members", combinedDeadLetters, { addsMissing: false })
  })),
  HttpApiEndpoint.post("retry", "/:name/set-aside/retry", { ...name, success: DeadLetterCount, error: NotFound }).pipe(
    declared({
      summary: "Try the refused results of a rule again",
      description: "Use it after you have fixed the cause. Returns their number.",
      combining: merged("members", combinedCount, { addsMissing: false })
    })
  ),
  HttpApiEndpoint.delete("discard", "/:name/set-aside", {
    ...name,
    query: deletionQuery,
    success: DeadLetterCount,
    error: [Invalid, NotFound, Refused]
  }).pipe(
    declared({
      summary: "Delete the refused results of a rule",
      description: `They are lost. Returns their number. ${aboutDeletion}`,
      combining: merged<DeadLetterCount>(
        "members",
        (all, byNode) => ({ ...combinedCount(all), preview: jointPreview(byNode) }),
        { addsMissing: false }
      )
    })
  )
])
