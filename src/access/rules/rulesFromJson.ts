// Access rules for one client that come with a response: a claim of a JWT, or the "acl" of an HTTP response. There are
// two forms: lists of topics by action, and a list of rules in the broker's own form or in EMQX's words. If one part
// cannot be read, the result is an error, never fewer rules.
import { Predicate } from "effect"
import { InputError } from "../../base/std/InputError.ts"
import { readRuleTable } from "./parseTomlRules.ts"
import { anyQoS, type Rule, type RuleFile, showValue, type TopicSpec } from "./Rule.ts"
import { topicSpecOf } from "./topicSpecOf.ts"

/** The highest number of topics and rules for one client. */
const atMost = 1_000
/** More keys than a rule can have. The limit saves time, because each unknown key is compared with the known ones. */
const keysAtMost = 32

const lists: ReadonlyMap<string, Rule["action"]> = new Map<string, Rule["action"]>([
  ["publish", "publish"],
  ["pub", "publish"],
  ["subscribe", "subscribe"],
  ["sub", "subscribe"],
  ["all", "pubsub"],
  ["pubsub", "pubsub"]
])

/** `file` is the name in decisions ("jwt claim acl"). */
export const rulesFromJson = (file: string, value: unknown): RuleFile | InputError => {
  if (Array.isArray(value)) return fromRules(file, value)
  if (Predicate.isObject(value)) return fromLists(file, value)
  return new InputError("expected lists of topics by action, or a list of rules")
}

/** An action that no list grants is denied. */
const fromLists = (file: string, value: object): RuleFile | InputError => {
  const rules: Array<Rule> = []
  let topics = 0
  for (const [key, filters] of Object.entries(value)) {
    const action = lists.get(key)
    if (action === undefined) {
      return new InputError(`unknown key ${showValue(key)}; expected ${[...lists.keys()].join(", ")}`)
    }
    if (!Array.isArray(filters)) return new InputError(`${key}: expected a list of topic filters`)
    topics += filters.length
    if (topics > atMost) return new InputError(`more than ${atMost} topics`)
    const specs: Array<TopicSpec> = []
    for (const spec of filters.map(specOf)) {
      if (spec instanceof InputError) return new InputError(`${key}: ${spec.reason}`)
      specs.push(spec)
    }
    rules.push({ ...everyone, effect: "allow", action, topics: specs, line: rules.length + 1 })
  }
  rules.push({ ...everyone, effect: "deny", action: "pubsub", topics: undefined, line: 0 })
  return { file, rules, dialect: "first_match" }
}

const everyone = { who: { _tag: "All" }, qos: anyQoS, retain: undefined } as const

const fromRules = (file: string, value: ReadonlyArray<unknown>): RuleFile | InputError => {
  if (value.length > atMost) return new InputError(`more than ${atMost} rules`)
  const rules: Array<Rule> = []
  let topics = 0
  for (const [index, one] of value.entries()) {
    if (!Predicate.isObject(one)) {
      return new InputError(`rule ${index + 1}: expected an object, got ${showValue(one)}`)
    }
    if (Object.keys(one).length > keysAtMost) return new InputError(`rule ${index + 1}: more than ${keysAtMost} keys`)
    const { errors, rule } = readRuleTable(inOurWords(one), index + 1)
    if (errors[0] !== undefined) return new InputError(`rule ${index + 1}: ${errors[0].message}`)
    topics += rule.topics?.length ?? 0
    if (topics > atMost) return new InputError(`more than ${atMost} topics`)
    rules.push(rule)
  }
  return { file, rules, dialect: "first_match" }
}

/** EMQX writes permission, topic, action "all" and "eq a/#". */
const inOurWords = (rule: object): { readonly [key: string]: unknown } =>
  Object.fromEntries(
    Object.entries(rule).map(([key, value]: [string, unknown]) => {
      if (key === "permission") return ["effect", value]
      if (key === "action" && value === "all") return [key, "pubsub"]
      if (key !== "topic" && key !== "topics") return [key, value]
      const topics: ReadonlyArray<unknown> = Array.isArray(value) ? value : [value]
      return [
        "topics",
        topics.map((one) => typeof one === "string" && one.startsWith("eq ") ? { eq: one.slice(3) } : one)
      ]
    })
  )

const specOf = (filter: unknown): TopicSpec | InputError => {
  if (typeof filter !== "string") return new InputError(`expected a topic filter, got ${showValue(filter)}`)
  const isExact = filter.startsWith("eq ") && filter.length > 3
  return isExact ? { filter: filter.slice(3), exact: true, placeholders: "none" } : topicSpecOf(filter, "error")
}
