// Finds the faults of message rules and their sinks without a broker: in the SQL, in the templates, and in the files that
// the sinks name. It opens no connection. `emqttd check` calls it, and so does the broker when it starts a rule.
import { Effect } from "effect"
import type { MessageRuleSettings, Settings } from "../config/Settings.ts"
import { eventFault } from "./eventSources.ts"
import { openSink } from "./openSink.ts"
import { templateFault } from "./republishTemplate.ts"
import { ruleWarnings } from "./ruleWarnings.ts"
import type { SinkHost } from "./Sink.ts"
import { type ParsedRule, parseRule } from "./sql/parseRule.ts"
import { bridgeFault } from "./topicSources.ts"

/** Returns an error text if the rule has a fault. The text begins with the key of the setting. */
export const readRule = ({ sink, sql }: MessageRuleSettings, { bridges, sinks }: Settings): ParsedRule | string => {
  const parsed = parseRule(sql)
  if ("message" in parsed) return `sql:${parsed.line}:${parsed.column}: ${parsed.message}`
  const unknown = eventFault(parsed.sources) ?? bridgeFault(parsed.sources, bridges)
  if (unknown !== undefined) return `sql: ${unknown}`
  return sink === "" || sinks.some(({ name }) => name === sink) ? parsed : `sink: there is no table [sinks.${sink}]`
}

/** One line for each fault. */
export const checkRules = (settings: Settings, host: SinkHost): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(
    Effect.forEach(settings.message_rules, (one) =>
      Effect.gen(function* () {
        const rule = readRule(one, settings)
        if (typeof rule === "string") return rule
        const sink = settings.sinks.find(({ name }) => name === one.sink)
        if (sink === undefined) return templateFault(one)
        const writer = (yield* openSink(sink, host)).writer(one.template)
        return typeof writer === "string" ? `template: ${writer}` : undefined
      }).pipe(
        Effect.scoped,
        Effect.catch(({ message }) => Effect.succeed(`sink: ${message}`)),
        Effect.map((fault) => fault === undefined ? [] : [`message_rules.${one.name}.${fault}`])
      )),
    (faults) => faults.flat()
  )

/** One line for each mistake that does not keep its rule from starting. */
export const checkMistakes = (settings: Settings): ReadonlyArray<string> =>
  settings.message_rules.flatMap((one) => {
    const rule = readRule(one, settings)
    const sink = settings.sinks.find(({ name }) => name === one.sink)
    return typeof rule === "string"
      ? []
      : ruleWarnings(one, rule, sink).map((line) => `message_rules.${one.name}.${line}`)
  })
