// The alerts of message rules and their sinks.
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { describeDrops } from "../../metrics/dropReasons.ts"

export const sinkFailing: AlertKind = {
  name: "sink_failing",
  severity: "warning",
  title: "The sink of a message rule fails",
  advice: "Check the service or database that the sink writes to. The results wait in the rule's queue meanwhile. " +
    "See: emqttd ctl message-rules show NAME",
  manual: "docs/reference/sinks.md",
  ends: "check",
  delayMillis: 60_000,
  concern: "message_rule",
  isNamedByOperator: true
}

export const messageRuleFaulty: AlertKind = {
  name: "message_rule_faulty",
  severity: "error",
  title: "A message rule does not run",
  advice: "Correct its SQL or its templates. Messages make no results meanwhile. See: emqttd ctl message-rules show" +
    " NAME",
  manual: "docs/reference/sql.md",
  ends: "check",
  concern: "message_rule",
  isNamedByOperator: true
}

export const deadLetters: AlertKind = {
  name: "dead_letters",
  severity: "warning",
  title: "The sink of a message rule has refused results",
  advice: "Read why with `emqttd ctl message-rules refused NAME`. Remove the cause, and run: emqttd ctl " +
    "message-rules retry NAME",
  manual: "docs/reference/sinks.md#retries-and-errors",
  ends: "check",
  concern: "message_rule",
  isNamedByOperator: true
}

export const messageRuleNotice: AlertKind = {
  name: "message_rule_notice",
  severity: "info",
  title: "A message rule may not do what you expect",
  advice: "Check its SQL and the payloads of its topics: emqttd ctl message-rules show NAME",
  manual: "docs/reference/sql.md",
  ends: "check",
  concern: "message_rule",
  isNamedByOperator: true
}

export const resultsLost: AlertKind = {
  name: "results_lost",
  severity: "error",
  title: "A message rule has lost results",
  advice: "Read the state of its sink with `emqttd ctl message-rules show NAME`, and repair it. Retry or discard " +
    "its dead letters. For longer outages, raise queue_messages and queue_bytes of the rule. Then acknowledge" +
    " this alert.",
  manual: "docs/reference/sinks.md#retries-and-errors",
  ends: "acknowledgement",
  concern: "dropped",
  describe: describeDrops,
  isNamedByOperator: true
}
