// The part of the management API for message rules. `/api/v1/rules` has the access rules. This file has no server code.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup } from "effect/http-api"
import { about } from "./about.ts"
import { alone, missing } from "../manage/combining.ts"
import { NotFound } from "../manage/faults.ts"
import { Annotation } from "../manage/endpoint.ts"

export const UnreadablePayload = Schema.Struct({
  at: Schema.Finite,
  topic: Schema.String,
  client_id: Schema.String,
  reason: Schema.String,
  /** Counted from 1: in characters, or in bytes if the payload is not UTF-8. */
  position: Schema.Int,
  /** The payload around the position. Only callers who may read payloads get it. */
  excerpt: Schema.optional(Schema.String)
})

/** Nodes of older versions lack the optional fields. */
export const ListedMessageRule = Schema.Struct({
  name: Schema.String,
  /** "troubled" means that the sink fails and the results wait. "faulty" means that the SQL or a template is wrong. */
  state: Schema.Literals(["running", "troubled", "disabled", "faulty"]),
  /** The reason for the state, in words. It is empty while the rule runs. */
  reason: Schema.String,
  /** The words of the sink about its trouble. Only callers who may read payloads get them. */
  sink_answer: Schema.optional(Schema.String),
  /** The parts of the rule that cannot do what their writer meant. */
  warnings: Schema.optional(Schema.Array(Schema.String)),
  /** Empty if the rule publishes its results as messages. */
  sink: Schema.String,
  /** Results since the start: matched = written + set_aside + dropped + stored, once nothing is on its way. */
  matched: Schema.Int,
  written: Schema.Int,
  /** Attempts that have failed because of the sink. */
  retried: Schema.Int,
  /** Results that the sink refuses permanently. They are kept until somebody tries them again or deletes them. */
  set_aside: Schema.Int,
  /** Messages for which the rule had no result. */
  without_result: Schema.Int,
  /** Results that `on_change` or `every` has left out. */
  left_out: Schema.Int,
  /** Messages that the rule could not read as JSON, and the last of them. */
  unreadable: Schema.optional(Schema.Int),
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
  /** The node that answers. */
  node: Schema.String,
  rules: Schema.Array(ListedMessageRule),
  missing
})

export const SetAsideResult = Schema.Struct({
  id: Schema.String,
  at: Schema.Finite,
  reason: Schema.String,
  topic: Schema.String,
  client_id: Schema.String,
  result: Schema.Unknown,
  /** The result once more as a text, if it has numbers that many readers of JSON would round. */
  result_json: Schema.optional(Schema.String)
})

export const SetAsideList = Schema.Struct({
  results: Schema.Array(SetAsideResult),
  total: Schema.Int
})

export const SetAsideCount = Schema.Struct({ results: Schema.Int })

export type ListedMessageRule = typeof ListedMessageRule.Type
export type MessageRulesList = typeof MessageRulesList.Type
export type SetAsideList = typeof SetAsideList.Type
export type SetAsideCount = typeof SetAsideCount.Type

const name = { params: { name: Schema.String } }

export class MessageRulesApi extends HttpApiGroup.make("messageRules").add(
  HttpApiEndpoint.get("list", "/", { success: MessageRulesList }).annotateMerge(
    about("List the message rules", "Answers with the state of each rule and what became of its results.")
  ),
  HttpApiEndpoint.get("show", "/:name", { ...name, success: ListedMessageRule, error: NotFound }).annotateMerge(
    about("Show a message rule", "Answers with the same fields as the list.")
  ),
  HttpApiEndpoint.get("setAside", "/:name/set-aside", {
    ...name,
    query: { skip: Schema.optional(Schema.FiniteFromString) },
    success: SetAsideList,
    error: NotFound
  })
    .annotate(Annotation, { combining: alone, showsPayloads: true })
    .annotateMerge(
      about(
        "List the refused results of a rule",
        "Answers with the results that the sink refuses for good, at most 1,000 of each node. skip leaves out this number of the oldest on each node."
      )
    ),
  HttpApiEndpoint.post("retry", "/:name/set-aside/retry", { ...name, success: SetAsideCount, error: NotFound })
    .annotateMerge(
      about(
        "Try the refused results of a rule again",
        "Use it after you have fixed the cause. Answers with their number."
      )
    ),
  HttpApiEndpoint.delete("discard", "/:name/set-aside", { ...name, success: SetAsideCount, error: NotFound })
    .annotateMerge(about("Delete the refused results of a rule", "They are lost. Answers with their number."))
).prefix("/api/v1/message-rules").annotateMerge(
  about("Message rules", "SQL that picks messages and events, and writes the results elsewhere.")
) {}
