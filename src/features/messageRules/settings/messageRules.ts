// `[message_rules.<name>]`: SQL that picks messages and events, and what happens with its results.
import { whenFull } from "../../../config/sections/queue.ts"
import {
  choice,
  duration,
  integer,
  mqttText,
  plain,
  size,
  text,
  trueOrFalse,
  type ValueCodec
} from "../../../config/settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../../config/table.ts"

const anyText = text("a text")

const isPlaceholder = (value: unknown): value is string => typeof value === "string" && /^\$\{[^{}]+\}$/.test(value)

const orPlaceholder = <A>(expected: string, fixed: ValueCodec<A>) =>
  plain<A | string>(
    `${expected} or a placeholder such as "\${qos}"`,
    { kind: "other" },
    (input) => isPlaceholder(input) ? input : fixed.read(input)
  )

export const qosOrPlaceholder = orPlaceholder("0, 1, 2", choice([0, 1, 2]))
export const retainOrPlaceholder = orPlaceholder("true, false", trueOrFalse)

const fields = {
  enabled: setting("enabled", "Enabled", trueOrFalse, true)`
    Whether the message rule runs. If not, it makes no results and sends none, and those that wait stay.`,
  sql: setting("sql", "SQL", anyText, "", "required")`
    The SQL that picks messages and their fields. FROM names topic filters, and WHERE can add a condition such as
    payload.temp > 30. Required.`,
  sink: setting("sink", "Sink", anyText, "")`
    The sink that gets the results: the name of a table [sinks.NAME]. With "", the results go to the channel in
    \`notify\`, or are published as MQTT messages.`,
  notify: setting("notify", "Channel", anyText, "")`
    The channel that tells a person of the results: the name of a table [channels.NAME]. Results are grouped and
    throttled. "" = no notification.`,
  template: setting("template", "Template", anyText, "")`
    The text for the sink, with placeholders such as \${temp}: a database statement, a command of Redis, a line of
    InfluxDB, the body of a request, the value of a Kafka record, a notification, or the payload of a new message.
    "" = JSON, but Kafka gets the payload of SELECT *.`,
  bytes: setting("bytes", "Binary values", choice(["auto", "raw", "base64"]), "auto")`
    What happens to bytes that are not UTF-8: "raw" keeps them where the target can hold bytes, "base64" encodes them.
    "auto": a new message and Kafka keep them, other sinks get base64, and the rule logs once when it encodes.`,
  publishTopic: setting("publish_topic", "Publish topic", mqttText, "")`
    The topic of the new message, if there is no sink. It may have placeholders.`,
  publishQoS: setting("publish_qos", "Publish QoS", qosOrPlaceholder, 1)`
    The QoS of the new message, if there is no sink: 0, 1, 2 or a placeholder such as "\${qos}". A result without that
    field gets QoS 0.`,
  publishRetain: setting("publish_retain", "Publish as retained", retainOrPlaceholder, false)`
    Whether the new message is retained, if there is no sink. It may be a placeholder such as "\${flags.retain}"; a
    result without that field is not retained.`,
  keep: setting("keep", "Store waiting messages", trueOrFalse, true)`
    Whether waiting messages survive a restart. true: messages with QoS 1 and 2 that match are stored before their
    publisher gets the acknowledgement, and stay until the sink has them. false: they may be lost when the broker
    stops.`,
  onChange: setting("on_change", "Only changes", trueOrFalse, false)`
    Passes on only results that differ from the last one of the same topic.`,
  everyMillis: setting("every", "Minimum interval", duration("10ms", "30d", "0s"), "0s")`
    At most one result for each topic in this time, {range}. "0s" = all results.`,
  queueMessages: setting("queue_messages", "Maximum queued messages", integer(1, 100_000_000), 10_000_000)`
    Messages that may wait for the sink, {range}. Then when_full applies.`,
  queueBytes: setting("queue_bytes", "Maximum queue size", size("64KiB", "16TiB"), "10GiB")`
    The size of the messages that may wait, {range}. Then when_full applies.`,
  whenFull: setting("when_full", "When the queue is full", whenFull, "drop_oldest")`
    Which message is dropped when the queue is full: "drop_oldest", "drop_newest", or "drop_oldest_qos0_first".
    Dropped messages are counted.`,
  maxAgeMillis: setting("max_age", "Maximum age", duration("1s", "3650d", "never"), "never")`
    A message that has waited longer is dropped, {range}. "never" = it is kept.`,
  // FOREACH runs in one turn of the publisher, while all other clients wait.
  maxElements: setting("max_elements", "Maximum list length", integer(1, 100_000), 10_000)`
    The longest list that FOREACH takes, {range}. A message with a longer list has no results and counts as too_large.`,
  maxResultBytes: setting("max_result_bytes", "Maximum size of results", size("1KiB", "128MiB"), "64MiB")`
    The size of all results of one message, {range}. Above it, the rule drops them and counts one too_large.`,
  setAsideMessages: setting("set_aside_messages", "Refused results to keep", integer(1, 100_000), 10_000)`
    Results that the sink has refused and that the rule keeps, {range}. Then it drops the oldest and counts it as
    discarded.`,
  setAsideBytes: setting("set_aside_bytes", "Maximum size of refused results", size("1KiB", "1GiB"), "64MiB")`
    The size of the refused results that the rule keeps, {range}. They are in memory and on disk.`
}

export const messageRuleDefaults = defaultsOf(fields)

export const messageRules = namedSection({
  example: "temperatures",
  canWait: true,
  hasUniformNames: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    A message rule picks messages and events with SQL, and writes the results to a sink, sends them to a channel or
    publishes them again (docs/concepts/message-rules.md). Each table [message_rules.NAME] is one rule. NAME has letters,
    digits, - and _. A reload applies changes.`,
  fields
}, tableCodec(fields, messageRuleDefaults))

export type MessageRuleSettings = Named<ValuesOf<typeof fields>>
