// Shows message rules and their dead letters: the results that their sinks have refused. It also tries these again or
// deletes them.
import { Effect, Struct } from "effect"
import { forStringify, isOrdinary, writeJson } from "../../base/platform/json/writeJson.ts"
import { deletionOf, latestOf } from "../../manage/preview/asOf.ts"
import { changedNothing, type Handlers, logChange, maySeePayloads, orNotFound } from "../../manage/server/Handlers.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import type { ListedMessageRule, MessageRulesApi } from "./api.ts"
import { MessageRulesService } from "./MessageRulesService.ts"
import type { UnreadableExample } from "./RuleNotices.ts"
import type { RuleStatus } from "./RuleStatus.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "extensions" | "log">

/** The response must not become too long. */
const maxListed = 1_000

export const handlers: Handlers<typeof MessageRulesApi, Needs> = (node) => {
  const listed = Effect.gen(function* () {
    const all = yield* listMessageRules(node)
    return (yield* maySeePayloads(node)) ? all : all.map(withoutPayloads)
  })
  const changed = Effect.fnUntraced(function* (rule: string, count: number | undefined, how: string) {
    const results = yield* orNotFound(count, noRule(rule))
    yield* logChange(node, `refused results of a message rule ${how} by the administrator`, { rule, results })
    return { results }
  })
  return {
    list: () => Effect.map(listed, (rules) => ({ node: nodeName(node), rules })),
    show: ({ params: { name } }) =>
      Effect.flatMap(listed, (all) => orNotFound(all.find((one) => one.name === name), noRule(name))),
    setAside: Effect.fnUntraced(function* ({ params: { name }, query }) {
      const refused = yield* orNotFound(node.extensions.get(MessageRulesService)?.deadLettersOf(name), noRule(name))
      const skip = Math.max(0, query.skip ?? 0, refused.length - (query.last ?? Infinity))
      return {
        total: refused.length,
        results: refused.slice(skip, skip + maxListed).map(({ at, reason, result }) => ({
          id: result.id,
          at,
          reason,
          topic: result.topic,
          client_id: result.clientId,
          result: forStringify(result.fields),
          ...(isOrdinary(result.fields) ? {} : { result_json: writeJson(result.fields) })
        }))
      }
    }),
    retry: ({ params: { name } }) =>
      changed(name, node.extensions.get(MessageRulesService)?.retry(name), "tried again"),
    discard: Effect.fnUntraced(function* ({ params: { name }, query }) {
      const rules = node.extensions.get(MessageRulesService)
      const letters = yield* orNotFound(rules?.deadLettersOf(name), noRule(name))
      const { isDryRun, mark: [until = Infinity], preview } = yield* deletionOf(node, query, latestOf(letters))
      const count = letters.filter(({ at }) => at <= until).length
      const { results } = yield* isDryRun
        ? Effect.as(changedNothing, { results: 0 })
        : changed(name, rules?.discard(name, until), "deleted")
      return {
        results,
        preview: preview({ effect: "deletes", of: "dead_letters", count, detail: `of message rule ${name}` })
      }
    })
  }
}

const noRule = (name: string): string => `the settings have no message rule ${name}`

const listMessageRules = Effect.fnUntraced(function* ({ extensions }: Parts<"extensions">) {
  yield* extensions.get(MessageRulesService)?.readWaiting ?? Effect.void
  return (extensions.get(MessageRulesService)?.list() ?? []).map(rowOf)
})

const withoutPayloads = (rule: ListedMessageRule): ListedMessageRule => {
  const { last_unreadable: last } = rule
  const shown = Struct.omit(rule, ["sink_answer"])
  return last === undefined ? shown : { ...shown, last_unreadable: Struct.omit(last, ["excerpt"]) }
}

const exampleOf = ({ clientId, ...example }: UnreadableExample) => ({ ...example, client_id: clientId })

const rowOf = (rule: RuleStatus): ListedMessageRule => ({
  name: rule.name,
  state: rule.state,
  reason: rule.reason,
  ...(rule.sinkResponse === undefined ? {} : { sink_answer: rule.sinkResponse }),
  ...(rule.retryMillis === undefined ? {} : { retry_seconds: Math.ceil(rule.retryMillis / 1000) }),
  ...(rule.lastError === undefined ? {} : { last_error: rule.lastError }),
  warnings: rule.warnings,
  sink: rule.sink,
  ...(rule.channel === "" ? {} : { notify: rule.channel }),
  matched: rule.matched,
  written: rule.written,
  written_per_second: Math.round(rule.writtenPerSecond * 10) / 10,
  retried: rule.retried,
  set_aside: rule.deadLetters,
  without_result: rule.withoutResult,
  left_out: rule.leftOut,
  unreadable: rule.unreadable,
  ...(rule.lastUnreadable === undefined ? {} : { last_unreadable: exampleOf(rule.lastUnreadable) }),
  dropped: rule.dropped,
  stored: rule.stored,
  stored_bytes: rule.storedBytes,
  oldest_seconds: rule.oldestMillis === undefined ? null : rule.oldestMillis / 1000
})
