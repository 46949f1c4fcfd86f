// `[message_rules.<name>]`: SQL that picks messages and events, and what happens with its results.
import { Option, Schema } from "effect"
import { choice, codec, duration, integer, mqttText, type SettingCodec, size, text, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"
import type { WhenQueueFull } from "./queue.ts"

export interface MessageRuleSettings {
  /** The name in `[message_rules.<name>]`: letters, digits, `_` and `-`. */
  readonly name: string
  readonly enabled: boolean
  readonly sql: string
  /** The table [sinks.<name>] that gets the results. "" = they are published again, under `publishTopic`. */
  readonly sink: string
  /**
   * The text for the sink, with placeholders such as ${temp}: a statement of a database, a command of Redis, a line of
   * InfluxDB, the body of an HTTP request, or the payload of the new message. "" = the result as JSON.
   */
  readonly template: string
  /**
   * How bytes that are not UTF-8 leave the rule. "auto" = a new message keeps them, and a sink gets base64, which the
   * rule logs once.
   */
  readonly bytes: "auto" | "raw" | "base64"
  readonly publishTopic: string
  /** A text is one placeholder, such as "${qos}". */
  readonly publishQoS: 0 | 1 | 2 | string
  readonly publishRetain: boolean | string
  /** If true, a matching message is stored before it is acknowledged. It stays on disk until its result is written. */
  readonly keep: boolean
  /** Only results that differ from the last one of the same topic. */
  readonly onChange: boolean
  /** At most one result for each topic in this time. 0 = all. */
  readonly everyMillis: number
  /** The limits of the queue for the sink. */
  readonly queueMessages: number
  readonly queueBytes: number
  readonly whenFull: WhenQueueFull
  /** A message that has waited longer is dropped. */
  readonly maxAgeMillis: number
  /** Limits for the results of one message. FOREACH runs in one turn of the publisher, while all other clients wait. */
  readonly maxElements: number
  readonly maxResultBytes: number
  /** Limits for the results that the sink has refused. Above them, the oldest result is dropped. */
  readonly setAsideMessages: number
  readonly setAsideBytes: number
}

export const messageRuleDefaults: Omit<MessageRuleSettings, "name" | "sql"> = {
  enabled: true,
  sink: "",
  template: "",
  bytes: "auto",
  publishTopic: "",
  publishQoS: 1,
  publishRetain: false,
  keep: true,
  onChange: false,
  everyMillis: 0,
  queueMessages: 10_000_000,
  queueBytes: 10 * 1024 ** 3,
  whenFull: "drop_oldest",
  maxAgeMillis: Infinity,
  maxElements: 10_000,
  maxResultBytes: 64 * 1024 * 1024,
  setAsideMessages: 10_000,
  setAsideBytes: 64 * 1024 * 1024
}

const anyText = text("a text", (value) => !value.includes("\0"))

const isPlaceholder = (value: unknown): value is string => typeof value === "string" && /^\$\{[^{}]+\}$/.test(value)

const orPlaceholder = <A>(expected: string, fixed: SettingCodec<A>): SettingCodec<A | string> => {
  const read = (input: unknown) =>
    isPlaceholder(input) ? input : Option.getOrUndefined(Schema.decodeUnknownOption(fixed)(input))
  const is = (value: unknown): value is A | string => read(value) === value
  return codec(`${expected} or a placeholder such as "\${qos}"`, is, read, (value) => value)
}

export const messageRule: Fields<Omit<MessageRuleSettings, "name">> = {
  enabled: ["enabled", truth],
  sql: ["sql", anyText],
  sink: ["sink", anyText],
  template: ["template", anyText],
  bytes: ["bytes", choice(["auto", "raw", "base64"])],
  publishTopic: ["publish_topic", mqttText],
  publishQoS: ["publish_qos", orPlaceholder("0, 1, 2", choice([0, 1, 2]))],
  publishRetain: ["publish_retain", orPlaceholder("true, false", truth)],
  keep: ["keep", truth],
  onChange: ["on_change", truth],
  everyMillis: ["every", duration({ minimum: "10ms", maximum: "30d", zero: true })],
  queueMessages: ["queue_messages", integer(1, 100_000_000)],
  queueBytes: ["queue_bytes", size(64 * 1024, 16 * 1024 ** 4)],
  whenFull: ["when_full", choice(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"])],
  maxAgeMillis: ["max_age", duration({ minimum: "1s", maximum: "3650d", never: true })],
  maxElements: ["max_elements", integer(1, 100_000)],
  maxResultBytes: ["max_result_bytes", size(1024, 128 * 1024 * 1024)],
  setAsideMessages: ["set_aside_messages", integer(1, 100_000)],
  setAsideBytes: ["set_aside_bytes", size(1024, 1024 ** 3)]
}
