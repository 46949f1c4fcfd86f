// Makes the metrics of the message rules. A node without rules has none of them. Each node counts the results of its own
// publishers, so the sum over all nodes is right.
import { sum } from "../../base/std/collections.ts"
import type { Sample } from "../../manage/overview/Curves.ts"
import { counter, type Family, gauge } from "../../metrics/Family.ts"
import type { RuleStatus } from "./RuleStatus.ts"

/** Prometheus sees the first increase of a counter only if it was 0 before. */
const noDrops = { queue_full: 0, mailbox_full: 0, expired: 0, too_large: 0, discarded: 0 }

export const messageRuleFamilies = (rules: ReadonlyArray<RuleStatus>): ReadonlyArray<Family> => {
  if (rules.length === 0) return []
  const each = (value: (rule: RuleStatus) => number) => rules.map((rule) => [{ rule: rule.name }, value(rule)] as const)
  return [
    gauge(
      "message_rule_running",
      "1 while the rule brings its results to the sink, 0 while the sink takes nothing or the rule has an error.",
      rules.flatMap(({ name, state }) =>
        state === "disabled" ? [] : [[{ rule: name }, state === "running" ? 1 : 0] as const]
      )
    ),
    counter("message_rule_matched_total", "Results of the rule.", each(({ matched }) => matched)),
    counter("message_rule_written_total", "Results that the sink has taken.", each(({ written }) => written)),
    counter(
      "message_rule_retried_total",
      "Attempts that have failed because of the sink.",
      each(({ retried }) => retried)
    ),
    counter(
      "message_rule_dropped_total",
      "Results that were dropped because of a limit, or that the operator has deleted.",
      rules.flatMap(({ dropped, name: rule }) =>
        Object.entries({ ...noDrops, ...dropped }).map(([reason, count]) => [{ rule, reason }, count] as const)
      )
    ),
    counter(
      "message_rule_unreadable_total",
      "Messages whose payload the rule could not read as JSON.",
      each(({ unreadable }) => unreadable)
    ),
    gauge("message_rule_set_aside", "Results that the sink refuses for good.", each(({ deadLetters }) => deadLetters)),
    gauge("message_rule_stored", "Results that wait for the sink.", each(({ stored }) => stored)),
    gauge(
      "message_rule_stored_bytes",
      "Size of the waiting results. It is estimated for results on disk.",
      each(({ storedBytes }) => storedBytes)
    ),
    gauge(
      "message_rule_oldest_seconds",
      "Age of the oldest result that waits. No value if none waits.",
      rules.flatMap(({ name, oldestMillis }) =>
        oldestMillis === undefined ? [] : [[{ rule: name }, oldestMillis / 1000] as const]
      )
    )
  ]
}

export const messageRuleSample = ({ dropped, matched, name, stored, written }: RuleStatus): Sample => ({
  kind: "message_rule",
  name,
  figures: {
    in_per_second: matched,
    out_per_second: written,
    dropped_per_second: sum(Object.values(dropped)),
    queued_messages: stored
  }
})
