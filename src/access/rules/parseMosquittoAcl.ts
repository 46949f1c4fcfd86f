// Parses Mosquitto's acl_file: `user NAME`, `topic [read|write|readwrite|deny] FILTER`, `pattern [...] FILTER` with %u
// and %c. It keeps Mosquitto's order: denials before grants, a user's topics before patterns, and everything else is
// denied. Topics above the first `user` apply only to clients without a user name. Every error is found, with its line.
import type { Steps } from "../../base/otp/inSlices.ts"
import { InputError } from "../../base/std/InputError.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { anyQoS, type ParsedRules, type Rule, type RuleError, type Who } from "./Rule.ts"
import { topicSpecOf } from "./topicSpecOf.ts"

const words: ReadonlyMap<string, Pick<Rule, "effect" | "action">> = new Map([
  ["read", { effect: "allow", action: "subscribe" }],
  ["write", { effect: "allow", action: "publish" }],
  ["readwrite", { effect: "allow", action: "pubsub" }],
  ["deny", { effect: "deny", action: "pubsub" }]
])

export function* parseMosquittoAcl(file: string, text: string): Steps<ParsedRules> {
  const errors: Array<RuleError> = []
  const topics: Array<Rule> = []
  const patterns: Array<Rule> = []
  let who: Who = { _tag: "Anonymous" }
  for (const [index, raw] of text.split("\n").entries()) {
    yield
    const line = index + 1
    const written = raw.trimEnd()
    if (written === "" || written.startsWith("#")) continue
    const [, keyword = "", rest = ""] = /^ *([^ ]+) *(.*)$/s.exec(written) ?? []
    if (keyword === "user") {
      if (rest === "") errors.push({ line, message: "user without a name" })
      else who = { _tag: "User", name: rest }
      continue
    }
    if (keyword !== "topic" && keyword !== "pattern") {
      errors.push({ line, message: `expected user, topic or pattern, got ${JSON.stringify(keyword.slice(0, 60))}` })
      continue
    }
    const grant = grantOf(rest)
    if (grant instanceof InputError) {
      errors.push({ line, message: `${keyword}: ${grant.reason}` })
      continue
    }
    const isPattern = keyword === "pattern"
    const topic = isPattern ? topicSpecOf(grant.filter, "name") : undefined
    if (topic instanceof InputError) {
      errors.push({ line, message: `${keyword}: ${topic.reason}` })
      continue
    }
    const rule: Rule = {
      ...grant.access,
      who: isPattern ? { _tag: "All" } : who,
      topics: [topic ?? { filter: grant.filter, exact: false, placeholders: "none" }],
      qos: anyQoS,
      retain: undefined,
      line
    }
    ;(isPattern ? patterns : topics).push(rule)
  }
  return {
    rules: {
      file,
      rules: [...denialsFirst(topics), ...denialsFirst(patterns)],
      dialect: "mosquitto"
    },
    errors
  }
}

interface Grant {
  readonly access: Pick<Rule, "effect" | "action">
  readonly filter: string
}

const readwrite: Grant["access"] = { effect: "allow", action: "pubsub" }

/** The first word is the access if another one follows. A text without white space is a filter. */
const grantOf = (rest: string): Grant | InputError => {
  const [, first = "", second = ""] = /^([^ ]*) *(.*)$/s.exec(rest) ?? []
  if (first === "") return new InputError("no topic filter")
  // Otherwise "deny", a tab and a filter would be read as one filter, and the denial would disappear.
  if (/^(?:(?:read|write|readwrite|deny) *)?[^\S ]/.test(rest)) {
    return new InputError("a tab or a special space stands before the filter. Use an ordinary space.")
  }
  if (second === "") return validGrant(readwrite, first)
  const access = words.get(first)
  return access === undefined
    ? new InputError(`expected read, write, readwrite or deny, got ${JSON.stringify(first.slice(0, 60))}`)
    : validGrant(access, second)
}

const validGrant = (access: Grant["access"], filter: string): Grant | InputError =>
  validateTopicFilter(filter)
    ? { access, filter }
    : new InputError(`${JSON.stringify(filter.slice(0, 60))} is not a topic filter`)

const denialsFirst = (rules: ReadonlyArray<Rule>): ReadonlyArray<Rule> => [
  ...rules.filter(({ effect }) => effect === "deny"),
  ...rules.filter(({ effect }) => effect === "allow")
]
