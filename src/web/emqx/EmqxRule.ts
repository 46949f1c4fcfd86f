// Translates access rules between EMQX's JSON and the tables of the built-in rules. Pure.
// A rule that would have another effect here is refused, never changed.
import { Schema } from "effect"
import type { RuleTable } from "../../access/rules/RuleDatabase.ts"
import { InputError } from "../../std/InputError.ts"

/** EMQX has these further conditions. Without them a rule would apply to more clients. */
const conditions = {
  clientid_re: Schema.optional(Schema.Unknown),
  username_re: Schema.optional(Schema.Unknown),
  ipaddr: Schema.optional(Schema.Unknown),
  zone: Schema.optional(Schema.Unknown),
  zone_re: Schema.optional(Schema.Unknown),
  listener: Schema.optional(Schema.Unknown),
  listener_re: Schema.optional(Schema.Unknown)
}

export const EmqxRule = Schema.Struct({
  ...conditions,
  topic: Schema.String,
  permission: Schema.Literals(["allow", "deny"]),
  action: Schema.Literals(["publish", "subscribe", "all"]),
  qos: Schema.optional(Schema.Array(Schema.Literals([0, 1, 2]))),
  retain: Schema.optional(Schema.Union([Schema.Boolean, Schema.Literals(["all", "true", "false"])]))
})
export type EmqxRule = typeof EmqxRule.Type

export interface RuleOwner {
  readonly kind: "client" | "user" | "all"
  /** Empty if the rule applies to all clients. */
  readonly name: string
}

/** These keys have the same meaning for EMQX. */
const translated: ReadonlySet<string> = new Set(["effect", "action", "topics", "qos", "retain", "user", "client"])

/** Returns undefined for a rule that EMQX's form cannot show, such as one with an address. */
export const ruleOwnerOf = (table: RuleTable): RuleOwner | undefined => {
  const { client, topics, user } = table
  if (topics === undefined || !Object.keys(table).every((key) => translated.has(key))) return undefined
  if (user === undefined && client === undefined) return { kind: "all", name: "" }
  if (typeof user === "string" && client === undefined) return { kind: "user", name: user }
  return typeof client === "string" && user === undefined ? { kind: "client", name: client } : undefined
}

/** Returns one rule for each topic. */
export const asEmqxRule = ({ action = "pubsub", effect, qos, retain, topics }: RuleTable): ReadonlyArray<EmqxRule> =>
  listOf(topics).map((topic) => ({
    topic: typeof topic === "string"
      ? topic.replace(/(?<=^|\/)%([uc])(?=\/|$)/g, (_, name) => name === "u" ? "${username}" : "${clientid}")
      : `eq ${String(Object(topic).eq)}`,
    permission: effect === "allow" ? "allow" : "deny",
    action: action === "publish" || action === "subscribe" ? action : "all",
    qos: qos === undefined ? [0, 1, 2] : listOf(qos).filter((one) => one === 0 || one === 1 || one === 2),
    retain: typeof retain === "boolean" ? retain : "all"
  }))

const listOf = <A>(value: A | ReadonlyArray<A>): ReadonlyArray<A> => Array.isArray(value) ? value : [value as A]

/** Returns an error if the rule cannot be translated. */
export const tableOf = (rule: EmqxRule, owner: RuleOwner): RuleTable | InputError => {
  const { action, permission, qos = [0, 1, 2], retain = "all" } = rule
  const [condition] = Object.entries(rule).find(([key, value]) => key in conditions && value !== null) ?? []
  if (condition !== undefined) {
    return new InputError(`The rule for ${rule.topic} has ${condition}, which the broker does not support.`)
  }
  if (/%[uc]/.test(rule.topic)) {
    return new InputError(`The topic ${rule.topic} contains %u or %c. Write \${username} or \${clientid}.`)
  }
  const topic = rule.topic.replaceAll("${username}", "%u").replaceAll("${clientid}", "%c")
  const isExact = topic.startsWith("eq ")
  const unknown = /\$\{[^$}]*\}/.exec(topic)?.[0]
  if (unknown !== undefined) {
    return new InputError(
      `The topic ${rule.topic} contains ${unknown}. The broker knows only \${username} and \${clientid}.`
    )
  }
  if (isExact && topic !== rule.topic) {
    return new InputError(`The topic ${rule.topic} cannot have both eq and a placeholder.`)
  }
  if (retain !== "all" && action !== "publish") {
    return new InputError(`The rule for ${rule.topic} has retain, which is only possible with the action publish.`)
  }
  return {
    effect: permission,
    action: action === "all" ? "pubsub" : action,
    topics: [isExact ? { eq: topic.slice(3) } : topic],
    ...(new Set(qos).size === 3 ? {} : { qos: [...qos] }),
    ...(retain === "all" ? {} : { retain: String(retain) === "true" }),
    ...(owner.kind === "all" ? {} : { [owner.kind]: owner.name })
  }
}
