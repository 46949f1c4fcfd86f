// Collects the warnings about a message rule and its templates. They do not keep it from starting. Pure.
import { Redacted, Result } from "effect"
import type { MessageRuleSettings, SinkSettings } from "../config/Settings.ts"
import { lintTemplate } from "./lintTemplate.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import { parseTemplate, type Template } from "./template.ts"

/** The templates that get the results of a rule, each with the key of its setting. */
export const templatesOf = (
  { publishTopic, template }: MessageRuleSettings,
  sink: SinkSettings | undefined
): ReadonlyArray<readonly [key: string, Template]> => {
  const ofTarget = sink === undefined
    ? [["publish_topic", publishTopic] as const]
    : sink.type === "http"
    ? [sink.url, ...sink.headers.map(Redacted.value)].map((text) => ["sink", text] as const)
    : []
  return [["template", template] as const, ...ofTarget].flatMap(([key, text]) => {
    const parsed = parseTemplate(text)
    return Result.isFailure(parsed) ? [] : [[key, parsed.success] as const]
  })
}

/** One line for each warning. It begins with the key of the setting. */
export const ruleWarnings = (
  settings: MessageRuleSettings,
  { warnings, statement }: ParsedRule,
  sink: SinkSettings | undefined
): ReadonlyArray<string> => {
  const templates = templatesOf(settings, sink)
  const hasWildcard = templates.some(([key, { texts }]) => key === "publish_topic" && /[+#]/.test(texts.join("")))
  return [
    ...warnings.map(({ column, line, message }) => `sql:${line}:${column}: ${message}`),
    ...templates.flatMap(([key, template]) => lintTemplate(template, statement).map((one) => `${key}: ${one}`)),
    ...hasWildcard ? ["publish_topic: a topic must not have + or #, so every result is dead-lettered"] : [],
    ...sink !== undefined && settings.publishTopic !== "" ? ["publish_topic: a rule with a sink does not use it"] : []
  ]
}
