// Finds the errors of `[rewrite]`, `[auto_subscribe]`, `[[shared.groups]]` and `[[retain.expiry_by_topic]]`. Pure.
import { compileRegex, type Regex } from "../base/platform/regex/compileRegex.ts"
import { RegexRefused } from "../base/platform/regex/parseRegex.ts"
import { isSystemTopic, parseSharedFilter, validateTopicFilter, validateTopicName } from "../mqtt/Topic.ts"
import type { RewriteRule } from "./sections/rewrite.ts"
import type { GroupPolicy } from "./sections/router.ts"
import type { Settings } from "./Settings.ts"
import type { CrossError } from "./SettingsDeclaration.ts"
import { TopicTemplate } from "./TopicTemplate.ts"

type Issue = readonly [key: string, message: string]

/** Patterns match the bytes of UTF-8, as in the original. Throws RegexRefused. */
export const regexOf = ({ pattern }: RewriteRule): Regex => compileRegex(Buffer.from(pattern).toString("latin1"), true)

export const topicErrors = (
  { auto_subscribe, retain, rewrite, shared, zones }: Settings
): ReadonlyArray<CrossError> => [
  ...located(["shared", "groups"], shared.groups.map(policyError)),
  ...located(["retain", "expiry_by_topic"], retain.expiryByTopic.map(({ filter }) => plainFilterError(filter))),
  ...located(["rewrite", "rules"], rewrite.rules.map(rewriteRuleError)),
  ...located(
    ["auto_subscribe", "topics"],
    auto_subscribe.topics.map((one) => subscriptionError(one) ?? unknownZone(one.zones, zones))
  )
]

const unknownZone = (names: ReadonlyArray<string>, zones: Settings["zones"]): Issue | undefined => {
  const unknown = names.find((name) => !zones.some((zone) => zone.name === name))
  return unknown === undefined ? undefined : ["zones", `there is no table [zones.${unknown}]`]
}

const located = (list: ReadonlyArray<string>, errors: ReadonlyArray<Issue | undefined>): ReadonlyArray<CrossError> =>
  errors.flatMap((error, index) => {
    if (error === undefined) return []
    const table = [...list, String(index)]
    return [{ paths: [[...table, error[0]], table, list], message: error[1] }]
  })

const expected = (key: string, what: string, value: string): Issue => [
  key,
  value === "" ? "missing: this setting is required" : `expected ${what}, got ${JSON.stringify(value)}`
]

const plainFilterError = (filter: string): Issue | undefined =>
  validateTopicFilter(filter) && parseSharedFilter(filter)?.filter === filter
    ? undefined
    : expected("filter", "a topic filter without a prefix such as $share/", filter)

const policyError = ({ deadLetterTopic: topic, name }: GroupPolicy): Issue | undefined => {
  if (name === "" || /[/+#]|\*./s.test(name)) {
    return expected("name", `the name of a group without $share/ and its filter, as "workers" or "work*"`, name)
  }
  const isPlain = validateTopicName(topic) && !isSystemTopic(topic) && !/^\$(share|queue|local)(\/|$)|\/$/.test(topic)
  return topic === "" || isPlain
    ? undefined
    : expected("dead_letter_topic", "a topic without wildcards or a final /, and outside of $SYS and $share", topic)
}

const isFilter = (text: string): boolean => validateTopicFilter(parseSharedFilter(text)?.filter ?? "")

export const rewriteRuleError = (rule: RewriteRule): Issue | undefined => {
  const { action, filter, to } = rule
  if (!validateTopicFilter(filter)) return expected("filter", "a topic filter", filter)
  if (parseSharedFilter(filter)?.filter !== filter) {
    return expected("filter", "a topic filter without $share/, $queue/ or $local/, which stay as they are", filter)
  }
  const template = new TopicTemplate(to, "rewrite")
  try {
    const unknown = template.error(regexOf(rule).groups)
    if (unknown !== undefined) return ["to", unknown]
  } catch (error) {
    if (error instanceof RegexRefused) return ["pattern", error.message]
    throw error
  }
  if (action === "subscribe") return isFilter(template.example) ? undefined : expected("to", "a topic filter", to)
  return validateTopicName(template.example)
    ? undefined
    : expected("to", `a topic without wildcards, or action = "subscribe"`, to)
}

export const subscriptionError = (
  { filter, noLocal }: { readonly filter: string; readonly noLocal: boolean }
): Issue | undefined => {
  const template = new TopicTemplate(filter, "rewrite")
  const unknown = template.error()
  if (unknown !== undefined) return ["filter", unknown]
  if (!isFilter(template.example)) return expected("filter", "a topic filter", filter)
  // [MQTT5-3.8.3-4]
  const isShared = parseSharedFilter(filter)?.group !== undefined
  return noLocal && isShared ? ["no_local", "a shared subscription cannot have this option"] : undefined
}
