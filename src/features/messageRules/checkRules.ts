// Finds the errors of message rules and their sinks without a broker: in the SQL, in the templates, and in the files
// that the sinks name. It opens no connection. `emqttd check` and `emqttd import` call it, and so does the broker when
// it starts a rule.
import { Data, Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { openSink } from "./openSink.ts"
import { ruleWarnings } from "./ruleWarnings.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import type { SinkSettings } from "./settings/sinks.ts"
import type { SinkHost } from "./Sink.ts"
import { bridgeError, eventError } from "./sources.ts"
import { type ParsedRule, parseRule } from "./sql/parseRule.ts"
import { type Parsed, parseTemplate, type Template } from "./template.ts"

/** The rule cannot start. `message` begins with the key of the setting. */
export class MessageRuleInvalid extends Data.TaggedError("MessageRuleInvalid")<{
  readonly rule: string
  readonly message: string
}> {
  get withWholeKey(): string {
    return `message_rules.${this.rule}.${this.message}`
  }
}

const invalid = ({ name }: MessageRuleSettings, message: string) => new MessageRuleInvalid({ rule: name, message })

const inSetting = <A>(rule: MessageRuleSettings, key: string, parsed: Parsed<A>) =>
  Effect.mapError(Effect.fromResult(parsed), ({ message }) => invalid(rule, `${key}: ${message}`))

export const readRule = Effect.fnUntraced(function* (rule: MessageRuleSettings, settings: Settings) {
  const { bridges, channels, sinks } = settings
  const parsed = parseRule(rule.sql)
  if ("message" in parsed) return yield* invalid(rule, `sql:${parsed.line}:${parsed.column}: ${parsed.message}`)
  const unknown = eventError(parsed.sources) ?? bridgeError(parsed.sources, bridges)
  if (unknown !== undefined) return yield* invalid(rule, `sql: ${unknown}`)
  if (rule.notify !== "" && (rule.sink !== "" || rule.publishTopic !== "")) {
    return yield* invalid(rule, "notify: a rule has only one of sink, notify and publish_topic. Add a second rule")
  }
  if (rule.notify !== "" && !channels.some(({ name }) => name === rule.notify)) {
    return yield* invalid(rule, `notify: there is no table [channels.${rule.notify}]`)
  }
  const sink = sinks.find(({ name }) => name === rule.sink)
  if (rule.sink === "" || sink !== undefined) return { parsed, sink }
  return yield* invalid(rule, `sink: there is no table [sinks.${rule.sink}]`)
})

/** The sink stays open until the scope ends. */
export const openWriter = Effect.fnUntraced(function* (
  rule: MessageRuleSettings,
  { statement }: ParsedRule,
  sink: SinkSettings,
  host: SinkHost
) {
  const opened = yield* Effect.mapError(openSink(sink, host), ({ message }) => invalid(rule, `sink: ${message}`))
  return yield* inSetting(rule, "template", opened.writer(rule.template, statement))
})

/** `qos` and `retain` are each a fixed value or one placeholder. */
export type RepublishTemplates = { readonly [Part in "topic" | "qos" | "retain" | "payload"]: Template }

/** Reads the template of a rule with `notify`. */
export const readNotice = (rule: MessageRuleSettings): Effect.Effect<Template, MessageRuleInvalid> =>
  inSetting(rule, "template", parseTemplate(rule.template))

/** Reads the templates of a rule that publishes its results. */
export const readTemplates = (rule: MessageRuleSettings): Effect.Effect<RepublishTemplates, MessageRuleInvalid> => {
  if (rule.publishTopic === "") return Effect.fail(invalid(rule, "sink: a rule needs a sink, notify or publish_topic"))
  const read = (key: string, text: string) => inSetting(rule, key, parseTemplate(text))
  return Effect.all({
    topic: read("publish_topic", rule.publishTopic),
    qos: read("publish_qos", String(rule.publishQoS)),
    retain: read("publish_retain", String(rule.publishRetain)),
    payload: read("template", rule.template)
  })
}

/** Returns one line for each error. */
export const checkRules = Effect.fnUntraced(function* (settings: Settings, host: SinkHost) {
  const [, errors] = yield* Effect.partition(
    settings.message_rules,
    Effect.fnUntraced(function* (rule) {
      const { parsed, sink } = yield* readRule(rule, settings)
      if (sink !== undefined) yield* Effect.scoped(openWriter(rule, parsed, sink, host))
      else yield* rule.notify === "" ? readTemplates(rule) : readNotice(rule)
    })
  )
  return errors.map((error) => error.withWholeKey)
})

/** Returns one line for each warning. A warning does not keep its rule from starting. */
export const lintRules = Effect.fnUntraced(function* (settings: Settings) {
  const [lines] = yield* Effect.partition(
    settings.message_rules,
    (rule) =>
      Effect.map(
        readRule(rule, settings),
        ({ parsed, sink }) => ruleWarnings(rule, parsed, sink).map((line) => `message_rules.${rule.name}.${line}`)
      )
  )
  return lines.flat()
})
