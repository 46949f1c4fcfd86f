// Runs the SQL of a message rule that is not stored yet on recent messages, and proposes a table for its results.
import { Effect, Result } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import { Invalid } from "../../manage/errors.ts"
import { distinctMessages, maxTriedMessages } from "../../manage/messages/distinctMessages.ts"
import { type RecentMessage, recentMessages } from "../../manage/messages/recentMessages.ts"
import { nodeName, type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { Message } from "../../mqtt/Message.ts"
import { matches, validateTopicName } from "../../mqtt/Topic.ts"
import { type RuleDraft, type RuleDryRun, type RuleRemark, type TableDraft, type TriedMessage } from "./dryRun/api.ts"
import { MessageColumns } from "./MessageColumns.ts"
import { lintTemplate, unusedFields } from "./ruleWarnings.ts"
import { newMessageId } from "./RunningRule.ts"
import { type SinkType, tableDialects, typesWithTables } from "./settings/sinks.ts"
import { isTableName, proposeTable } from "./sinks/sql/proposeTable.ts"
import { bridgeError, eventError, topicFiltersOf } from "./sources.ts"
import { type ParsedRule, parseRule } from "./sql/parseRule.ts"
import { jsonOf, textOf } from "./sql/Value.ts"
import { parseTemplate, type Template } from "./template.ts"
import { type TriedRule, tryRule } from "./tryRule.ts"

/** A response has this many results of a message, and this many characters of each text. */
const maxResults = 20
const longestText = 2_000
/** A rule reads about this many bytes of a payload in one step (otp/inSlices.ts). */
const bytesPerStep = 64

interface Tried extends RecentMessage {
  readonly at: number
  /** Undefined if the rule is not about the topic. */
  readonly outcome: TriedRule | undefined
}

const readSql = ({ currentSettings }: Parts<"currentSettings">, sql: string): ParsedRule | RuleRemark => {
  const rule = parseRule(sql)
  if ("message" in rule) return { key: "sql", message: rule.message, line: rule.line, column: rule.column }
  const message = eventError(rule.sources) ?? bridgeError(rule.sources, currentSettings.bridges)
  return message === undefined ? rule : { key: "sql", message }
}

const givenMessages = Effect.fnUntraced(
  function* ({ scheduler }: Parts<"scheduler">, examples: RuleDraft["messages"] = []) {
    if (examples.length > maxTriedMessages) {
      return yield* new Invalid({ message: `messages: at most ${maxTriedMessages} messages` })
    }
    if (examples.some(({ topic }) => !validateTopicName(topic))) {
      return yield* new Invalid({ message: "messages: expected topics without + and #" })
    }
    const rest = {
      qos: 0,
      retain: false,
      publisher: "example",
      properties: null,
      now: scheduler.refresh()
    } as const
    return examples.map((example): RecentMessage => ({
      source: "given",
      message: Message.make({ ...example, ...rest })
    }))
  }
)

const tryOnMessages = Effect.fnUntraced(
  function* (
    node: Parts<"currentSettings" | "publish" | "retainer" | "scheduler" | "streams" | "trafficWatch">,
    rule: ParsedRule,
    examples: RuleDraft["messages"]
  ) {
    const { publish: { hooks: formats }, scheduler } = node
    const filters = topicFiltersOf(rule.sources, node.currentSettings.bridges)
    const messages = distinctMessages(
      [...yield* givenMessages(node, examples), ...yield* recentMessages(node, filters)],
      ({ message }) => [message.topic, Buffer.from(message.payload).toString("latin1")]
    )
    const tried = yield* runInSlices(node, function* (): Work<ReadonlyArray<Tried>> {
      const all: Array<Tried> = []
      for (const { message, source } of messages) {
        const at = Math.round(scheduler.clock.toSystemTime(message.receivedAt))
        const columns = new MessageColumns(message, {
          id: newMessageId(),
          node: nodeName(node),
          timestamp: at,
          formats
        })
        const isAbout = filters.some((filter) => matches(filter, message.topic))
        all.push({ source, message, at, outcome: isAbout ? yield* tryRule(rule, columns) : undefined })
        yield message.payloadLength / bytesPerStep
      }
      return all
    })
    return { filters, tried }
  }
)

const problemOf = (outcome: TriedRule | undefined): string | undefined => {
  if (outcome === undefined) return "the rule is not about this topic"
  return outcome.limit === undefined ? outcome.warnings()[0] : `the broker would drop this message: ${outcome.limit}`
}

function* shown({ at, message, outcome, source }: Tried, template: Template | undefined): Work<TriedMessage> {
  const total = outcome?.results.length ?? 0
  let shortened = total > maxResults
  const short = (text: string): string => {
    shortened ||= text.length > longestText
    return text.slice(0, longestText).toWellFormed()
  }
  const results: Array<TriedMessage["results"][number]> = []
  for (const result of outcome?.results.slice(0, maxResults) ?? []) {
    const json = jsonOf(result)
    const filled = template === undefined ? undefined : outcome?.fill(template, result)
    results.push({ json: short(json), ...(filled === undefined ? {} : { filled: short(filled) }) })
    yield (json.length + (filled?.length ?? 0)) / bytesPerStep
  }
  const payload = short(textOf(outcome?.decoded ?? message.payload))
  const problem = problemOf(outcome)
  const { topic } = message
  return {
    source,
    at,
    topic,
    payload,
    results,
    total_results: total,
    shortened,
    ...(problem === undefined ? {} : { problem })
  }
}

export const tryDraftRule = Effect.fnUntraced(function* (
  node: Parts<"currentSettings" | "publish" | "retainer" | "scheduler" | "streams" | "trafficWatch">,
  draft: RuleDraft
): Effect.fn.Return<RuleDryRun, Invalid> {
  const failed = (error: RuleRemark): RuleDryRun => ({ faults: [error], warnings: [], topic_filters: [], messages: [] })
  const rule = readSql(node, draft.sql)
  if ("key" in rule) return failed(rule)
  const parsed = parseTemplate(draft.template ?? "")
  if (Result.isFailure(parsed)) return failed({ key: "template", message: parsed.failure.message })
  const template = draft.template ? parsed.success : undefined
  const { filters, tried } = yield* tryOnMessages(node, rule, draft.messages)
  return {
    faults: [],
    warnings: [
      ...rule.warnings.map(({ column, line, message }): RuleRemark => ({ key: "sql", message, line, column })),
      ...[
        ...lintTemplate(parsed.success, rule.statement),
        ...template === undefined ? [] : unusedFields(template, rule.statement)
      ].map((message): RuleRemark => ({ key: "template", message }))
    ],
    topic_filters: filters,
    messages: yield* Effect.forEach(tried, (one) => runInSlices(node, () => shown(one, template)))
  }
})

export const requireTableName = (table: string): Effect.Effect<void, Invalid> =>
  isTableName(table) ? Effect.void : Effect.fail(
    new Invalid({
      message: "table: expected a name of letters a-z, digits, - and _, with or without a schema"
    })
  )

export const tableDialectOf = (type: SinkType) =>
  Effect.mapError(
    Effect.fromNullishOr(tableDialects.get(type)),
    () => new Invalid({ message: `name: only a sink of the type ${typesWithTables.join(" or ")} has tables` })
  )

export const proposeDraftTable = Effect.fnUntraced(
  function* (
    node: Parts<"currentSettings" | "publish" | "retainer" | "scheduler" | "streams" | "trafficWatch">,
    draft: TableDraft
  ) {
    yield* requireTableName(draft.table)
    const rule = readSql(node, draft.sql)
    if ("key" in rule) return yield* new Invalid({ message: `sql: ${rule.message}` })
    const { tried } = yield* tryOnMessages(node, rule, draft.messages)
    const results = tried.flatMap(({ outcome }) => outcome?.results.slice(0, maxResults).map(outcome.withDecoded) ?? [])
    const dialect = yield* tableDialectOf(draft.type)
    const proposal = proposeTable({ ...draft, dialect, splitsPayload: draft.split_payload }, rule.statement, results)
    if (proposal === undefined) {
      return yield* new Invalid({ message: "sql: the columns are not known. Name them after DO, or give a message" })
    }
    return { create_table: proposal.createTable, template: proposal.template, columns: proposal.columns }
  }
)
