// Collects the warnings about a message rule and its templates. They do not keep it from starting. Pure.
import { Redacted, Result } from "effect"
import { nearest } from "../../config/suggest.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import { type SinkSettings, typeOfSink } from "./settings/sinks.ts"
import { fieldsOf } from "./sql/fields.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import { allWithin, expressionsOf, type Path, shownPath, type Statement } from "./sql/Syntax.ts"
import type { Step } from "./sql/Value.ts"
import { parseTemplate, type Template } from "./template.ts"

/** The values of the sink's settings that can have placeholders, by their properties. */
export const templatesOfSink = (sink: SinkSettings): Readonly<Record<string, unknown>> =>
  Object.fromEntries((typeOfSink(sink).templates ?? []).map((name) => [name, sink[name]]))

/** Takes the value of a setting, which may be a list or a secret. */
export const textsOf = (value: unknown): ReadonlyArray<string> =>
  [value].flat().map((one) => String(Redacted.isRedacted(one) ? Redacted.value(one) : one))

/** The templates that get the results of a rule, each with the key of its setting and the paths that SELECT must give. */
export const templatesOf = (
  { publishTopic, template }: MessageRuleSettings,
  sink: SinkSettings | undefined
): ReadonlyArray<readonly [key: string, Template]> => {
  const ofTarget = sink === undefined
    ? [["publish_topic", publishTopic] as const]
    : Object.values(templatesOfSink(sink)).flatMap(textsOf).map((text) => ["sink", text] as const)
  const given = sink === undefined ? undefined : typeOfSink(sink).givenFields
  return [["template", template] as const, ...ofTarget].flatMap(([key, text]) => {
    const parsed = parseTemplate(text)
    if (Result.isFailure(parsed)) return []
    const paths = parsed.success.paths.filter(([name]) => key !== "sink" || given?.includes(String(name)) !== true)
    return [[key, { ...parsed.success, paths }] as const]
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

// --- templates -------------------------------------------------------------------------------------------------------
// Finds the placeholders of a message rule that are null for every message, because its SQL never gives their value,
// and the values that no placeholder takes.

/** Undefined: the results are the elements of FOREACH, which can have any keys. */
const givenPaths = ({ each, selections, sources }: Statement): ReadonlyArray<Path> | undefined => {
  if (each?.selections.length === 0) return undefined
  const names = [
    ...fieldsOf(sources.map(({ text }) => text)).keys(),
    ...selections.flatMap((one) => one === "*" || one.naming === "none" ? [] : [one.path[0]]),
    ...each === undefined ? [] : [each.name]
  ]
  return (each?.selections ?? selections).flatMap((one) => one === "*" ? names.map((name): Path => [name]) : [one.path])
}

/** True if one path begins with the other. An index can move when a result is made, so it fits every index. */
const overlap = (a: ReadonlyArray<Step>, b: ReadonlyArray<Step>): boolean =>
  a.every((step, index) =>
    index >= b.length || step === b[index] || (typeof step === "number" && typeof b[index] === "number")
  )

/** False if no result of this statement has a value at the path. */
export const mayGive = (statement: Statement, path: ReadonlyArray<Step>): boolean =>
  givenPaths(statement)?.some((one) => overlap(one, path)) ?? true

const warningOf = (path: ReadonlyArray<Step>, statement: Statement): string | undefined => {
  const [name] = path
  if (path.includes(0)) return "lists count from 1"
  if (name === undefined || (name === "id" && path.length === 1)) return undefined
  const given = givenPaths(statement)
  if (given === undefined || given.some((one) => overlap(one, path))) return undefined
  const all = [...new Set(given.map(shownPath))]
  const near = all.find((one) => one.endsWith(`.${shownPath(path)}`) || one === path.at(-1)) ??
    nearest(shownPath(path), all)
  const advice = near === undefined ? "" : `. Did you mean \${${near}}?`
  return `${statement.each === undefined ? "SELECT" : "DO"} does not give it${advice}`
}

/** One line for each warning. */
export const lintTemplate = ({ paths, texts }: Template, statement: Statement): ReadonlyArray<string> => [
  ...new Set(paths.flatMap((path) => {
    const warning = warningOf(path, statement)
    return warning === undefined ? [] : [`\${${shownPath(path)}} is always null: ${warning}`]
  })),
  ...texts.some((text) => text.includes("${")) ? ["a ${ has no closing }, so it is no placeholder"] : []
]

const maxChecked = 100

/** One line for each selected value that nothing uses. That may be meant, so only the dry run of a draft reports it. */
export const unusedFields = ({ paths }: Template, { each, selections, where }: Statement): ReadonlyArray<string> => {
  const selected = each?.selections ?? selections
  const expressions = [...expressionsOf(selected), where, each?.condition].flatMap((one) => allWithin(one))
  const read = new Set(expressions.flatMap((one) => one.kind === "name" ? [one.name] : []))
  return selected.slice(0, maxChecked).flatMap((one) => {
    if (one === "*" || paths.some((path) => overlap(path, one.path))) return []
    const isStep = one.naming !== "none" && read.has(one.path[0])
    return isStep
      ? []
      : [`${shownPath(one.path)} is not written, because the template has no \${${shownPath(one.path)}}`]
  })
}
