// Answers the requests of the management API about message rules.
import { Effect } from "effect"
import type { AdminMessageRules } from "../../admin/AdminMessageRules.ts"
import type { ListedMessageRule } from "../../admin/messageRulesApi.ts"
import type { UnreadableExample } from "../../messageRules/RuleNotices.ts"
import type { RuleStatus } from "../../messageRules/RuleStatus.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { forStringify, isOrdinary, writeJson } from "../../platform/json/writeJson.ts"
import type { LazyExtension } from "../../extension/Extension.ts"
import type { MessageRules } from "../../messageRules/MessageRules.ts"
import { logChange } from "./logChange.ts"

/** The answer must not become too long. */
const mostListed = 1_000

interface Parts {
  readonly messageRules: LazyExtension<MessageRules>
  readonly log: EventLog
}

export const adminMessageRules = ({ log, messageRules }: Parts): AdminMessageRules => {
  const change = (what: string, name: string, run: () => number | undefined) =>
    Effect.gen(function* () {
      const results = run()
      if (results !== undefined) yield* logChange(log, what, { rule: name, results })
      return results
    })
  return {
    list: Effect.suspend(() =>
      Effect.map(
        messageRules.current?.readWaiting ?? Effect.void,
        () => (messageRules.current?.list() ?? []).map(rowOf)
      )
    ),
    setAside: (name, skip) => {
      const refused = messageRules.current?.setAsideOf(name)
      return refused === undefined ? undefined : {
        total: refused.length,
        results: refused.slice(skip, skip + mostListed).map(({ at, reason, result }) => ({
          id: result.id,
          at,
          reason,
          topic: result.topic,
          client_id: result.clientId,
          result: forStringify(result.fields),
          ...(isOrdinary(result.fields) ? {} : { result_json: writeJson(result.fields) })
        }))
      }
    },
    retry: (name) =>
      change(
        "refused results of a message rule tried again by the administrator",
        name,
        () => messageRules.current?.retry(name)
      ),
    discard: (name) =>
      change(
        "refused results of a message rule deleted by the administrator",
        name,
        () => messageRules.current?.discard(name)
      )
  }
}

const exampleOf = ({ clientId, ...example }: UnreadableExample) => ({ ...example, client_id: clientId })

const rowOf = (rule: RuleStatus): ListedMessageRule => ({
  name: rule.name,
  state: rule.state,
  reason: rule.reason,
  ...(rule.sinkAnswer === undefined ? {} : { sink_answer: rule.sinkAnswer }),
  warnings: rule.warnings,
  sink: rule.sink,
  matched: rule.matched,
  written: rule.written,
  retried: rule.retried,
  set_aside: rule.setAside,
  without_result: rule.withoutResult,
  left_out: rule.leftOut,
  unreadable: rule.unreadable,
  ...(rule.lastUnreadable === undefined ? {} : { last_unreadable: exampleOf(rule.lastUnreadable) }),
  dropped: rule.dropped,
  stored: rule.stored,
  stored_bytes: rule.storedBytes,
  oldest_seconds: rule.oldestMillis === undefined ? null : rule.oldestMillis / 1000
})
