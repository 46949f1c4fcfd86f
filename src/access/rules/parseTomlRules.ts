// Parses the broker's own form of access rules: TOML with a list of tables `[[rules]]`. All conditions of a table have
// to hold. If a condition is a list, one of its values has to match. Every error is found, with its line. An unknown
// key is an error, because a misspelled condition would otherwise be ignored.
import { Result } from "effect"
import type { Steps } from "../../base/otp/inSlices.ts"
import { InputError } from "../../base/std/InputError.ts"
import { parseToml } from "../../config/parseToml.ts"
import { isTree } from "../../config/SettingsSource.ts"
import { nearest } from "../../config/suggest.ts"
import { isTenantName } from "../../config/tenantNames.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { AddressRange } from "./AddressRange.ts"
import { claimTopicOf, hasClaimPlaceholder } from "./claimTopics.ts"
import { claimNameError, claimText } from "./clientClaims.ts"
import { NamePattern } from "./NamePattern.ts"
import { anyQoS, type ParsedRules, type Rule, type RuleError, showValue, type TopicSpec, type Who } from "./Rule.ts"
import { isPersonal } from "./substitute.ts"
import { topicSpecOf } from "./topicSpecOf.ts"

type Table = { readonly [key: string]: unknown }

/** Parses one table at a time. The TOML parser takes a text as a whole, and a large one would block all clients. */
export function* parseTomlRules(file: string, text: string): Steps<ParsedRules> {
  const rules: Array<Rule> = []
  const errors: Array<RuleError> = []
  let isFirst = true
  for (const part of partsOf(text)) {
    yield
    const read = readPart(part)
    // Two cases need the whole file: a line [[rules]] inside a multi-line string, and an invalid `rules = […]` before
    // the first table.
    const isDoubtful = read.syntaxError === undefined ? isFirst && read.rules.length > 0 : /"""|'''/.test(part.text)
    if (isDoubtful && part.text.length < text.length) {
      const whole = readPart({ text, linesBefore: 0 })
      return parsed(file, whole.rules, whole.syntaxError === undefined ? whole.errors : [whole.syntaxError])
    }
    isFirst = false
    if (read.syntaxError !== undefined) return parsed(file, [], [read.syntaxError])
    rules.push(...read.rules)
    errors.push(...read.errors)
  }
  return parsed(file, rules, errors)
}

const parsed = (file: string, rules: ReadonlyArray<Rule>, errors: ReadonlyArray<RuleError>): ParsedRules => ({
  rules: { file, rules, dialect: "first_match" },
  errors: errors.toSorted((a, b) => a.line - b.line)
})

interface Part {
  readonly text: string
  readonly linesBefore: number
}

/** Yields the text before the first [[rules]], then each table. */
function* partsOf(text: string): Generator<Part> {
  let start = 0
  let linesBefore = 0
  const cut = (end: number): Part => {
    const part = { text: text.slice(start, end), linesBefore }
    start = end
    for (const character of part.text) if (character === "\n") linesBefore++
    return part
  }
  for (const { index } of text.matchAll(/^[ \t]*\[\[[ \t]*rules[ \t]*\]\]/gm)) yield cut(index)
  yield cut(text.length)
}

const readPart = ({ linesBefore, text }: Part) => {
  const rules: Array<Rule> = []
  const errors: Array<RuleError> = []
  const result = parseToml(text)
  if (Result.isFailure(result)) {
    const { line = 1, message } = result.failure
    const words = `syntax: ${message.charAt(0).toLowerCase()}${message.slice(1)}`
    return { rules, errors, syntaxError: { line: linesBefore + line, message: words } }
  }
  const { positions, tree } = result.success
  const lineOf = (path: string) => {
    const line = positions.get(path)
    return line === undefined ? undefined : linesBefore + line
  }
  for (const [key, value] of Object.entries(tree)) {
    const line = lineOf(key) ?? linesBefore + 1
    if (key !== "rules") errors.push({ line, message: `unknown key ${key}; a file of rules has [[rules]] alone` })
    else if (!Array.isArray(value)) errors.push({ line, message: "expected a list of tables: [[rules]]" })
    else {
      for (const [index, table] of value.entries()) {
        const path = `rules.${index}`
        if (!isTree(table)) {
          errors.push({ line: lineOf(path) ?? line, message: "expected a table: [[rules]]" })
          continue
        }
        const reader = new TableReader(table, lineOf(path) ?? line, (key) => lineOf(`${path}.${key}`))
        rules.push(reader.rule())
        errors.push(...reader.errors)
      }
    }
  }
  return { rules, errors }
}

/** Reads one rule from a table of any source. If there are errors, the rule must not be used. */
export const readRuleTable = (table: Table, line: number, isStored = false) => {
  const reader = new TableReader(table, line, () => undefined, isStored)
  const rule = reader.rule()
  return { rule, errors: reader.errors }
}

const textConditions: ReadonlyArray<readonly [key: string, expected: string, who: (text: string) => Who | InputError]> =
  [
    ["user", "a user name", (name) => ({ _tag: "User", name })],
    ["client", "a client id", (clientId) => ({ _tag: "Client", clientId })],
    ["user_regex", "a regular expression", (text) => patternOf("UserPattern", text)],
    ["client_regex", "a regular expression", (text) => patternOf("ClientPattern", text)],
    ["address", 'an address or a range as "10.0.0.0/8"', (text) => {
      const range = AddressRange.parse(text)
      return range === undefined ? new InputError("neither an address nor a range") : { _tag: "Address", range }
    }],
    ["listener", "a listener's name", (name) => ({ _tag: "Listener", name })],
    ["certificate_cn", "a common name", (commonName) => ({ _tag: "CertificateName", commonName })],
    [
      "tenant",
      `the name of a tenant or "*"`,
      (name) =>
        name === "*" || isTenantName(name) ? { _tag: "Tenant", name } : new InputError("no tenant has such a name")
    ]
  ]

const patternOf = (_tag: "UserPattern" | "ClientPattern", text: string): Who | InputError => {
  const pattern = NamePattern.parse(text)
  return pattern instanceof InputError ? pattern : { _tag, pattern }
}

const knownKeys = [
  ...textConditions.map(([key]) => key),
  "effect",
  "claims",
  "anonymous",
  "action",
  "topics",
  "qos",
  "retain",
  "binding"
]

const keysOfBindingRule = ["binding", "effect", "tenant", "action", "topics"]

const maxClaims = 32

const listOf = (value: unknown): ReadonlyArray<unknown> => Array.isArray(value) ? value : [value]

class TableReader {
  readonly errors: Array<RuleError> = []
  private readonly table: Table
  private readonly line: number
  private readonly lineOf: (key: string) => number | undefined
  /** In a stored rule, an unknown placeholder is plain text. The rule stays in force, because its other topics count. */
  private readonly isStored: boolean

  constructor(table: Table, line: number, lineOf: (key: string) => number | undefined, isStored = false) {
    this.isStored = isStored
    this.table = table
    this.line = line
    this.lineOf = lineOf
  }

  rule(): Rule {
    for (const key of Object.keys(this.table)) {
      if (knownKeys.includes(key)) continue
      const near = nearest(key, knownKeys)
      this.error(key, `unknown key${near === undefined ? "" : `; did you mean ${near}?`}`)
    }
    const effect = this.choice("effect", ["allow", "deny"] as const, undefined)
    const action = this.choice("action", ["publish", "subscribe", "pubsub"] as const, "pubsub")
    const { retain } = this.table
    if (retain !== undefined && typeof retain !== "boolean") {
      this.error("retain", `expected true or false, got ${showValue(retain)}`)
    }
    if (retain !== undefined && action !== "publish") {
      this.error("retain", `a SUBSCRIBE has no RETAIN: say action = "publish" as well`)
    }
    const rule: Rule = {
      effect: effect ?? "deny",
      action: action ?? "pubsub",
      who: this.who(),
      topics: this.topics(),
      qos: this.qos(),
      retain: typeof retain === "boolean" ? retain : undefined,
      line: this.line
    }
    return this.isBinding(rule) ? { ...rule, isBinding: true } : rule
  }

  private isBinding({ effect, topics = [] }: Rule): boolean {
    const { binding = false, tenant = [] } = this.table
    if (typeof binding !== "boolean") this.error("binding", `expected true or false, got ${showValue(binding)}`)
    if (binding !== true) return false
    if (effect !== "deny") this.error("effect", "a binding rule can only deny")
    if (listOf(tenant).length === 0) this.error("binding", `a binding rule needs a tenant; "*" means every tenant`)
    for (const key of knownKeys) {
      if (this.table[key] === undefined || keysOfBindingRule.includes(key)) continue
      this.error(key, "a binding rule holds for everybody in a tenant, so it cannot have this condition")
    }
    if (topics.some((topic) => topic.exact || isPersonal(topic))) {
      this.error("topics", "a binding rule takes only topic filters without placeholders")
    }
    return true
  }

  private choice<const A extends string>(
    key: string,
    values: ReadonlyArray<A>,
    otherwise: A | undefined
  ): A | undefined {
    const value = this.table[key]
    if (value === undefined && otherwise !== undefined) return otherwise
    const known = values.find((one) => one === value)
    if (known === undefined) this.error(key, `expected ${values.map(showValue).join(" or ")}, got ${showValue(value)}`)
    return known
  }

  private who(): Who {
    const all: Array<Who> = []
    for (const [key, expected, whoOf] of textConditions) {
      const value = this.table[key]
      if (value === undefined) continue
      const any: Array<Who> = []
      for (const one of listOf(value)) {
        const who = typeof one === "string" && one !== "" ? whoOf(one) : undefined
        if (who !== undefined && !(who instanceof InputError)) any.push(who)
        else this.error(key, `expected ${expected}, got ${showValue(one)}${who === undefined ? "" : `: ${who.reason}`}`)
      }
      all.push(any.length === 1 && any[0] !== undefined ? any[0] : { _tag: "Or", any })
    }
    all.push(...this.claims())
    const { anonymous } = this.table
    if (anonymous === true) all.push({ _tag: "Anonymous" })
    else if (anonymous !== undefined) this.error("anonymous", `expected true, got ${showValue(anonymous)}`)
    // A single condition is not wrapped in "And". Then RuleSet finds the rule by name and needs no further check.
    if (all.length === 1 && all[0] !== undefined) return all[0]
    return all.length === 0 ? { _tag: "All" } : { _tag: "And", all }
  }

  private claims(): ReadonlyArray<Who> {
    const { claims } = this.table
    if (claims === undefined) return []
    const entries = isTree(claims) ? Object.entries(claims) : []
    if (entries.length === 0 || entries.length > maxClaims) {
      const example = '{ "realm_access.roles" = "operator" }'
      this.error("claims", `expected 1 to ${maxClaims} claims, as in ${example}, got ${showValue(claims)}`)
      return []
    }
    return entries.map(([name, value]) => {
      const texts = listOf(value).flatMap((one) => claimText(one) ?? [])
      const nameError = claimNameError(name)
      if (nameError !== undefined) this.error("claims", nameError)
      else if (texts.length === 0 || texts.length < listOf(value).length) {
        const hint = isTree(value) ? "; put a name with dots in quotes" : ""
        this.error(
          "claims",
          `expected a value or a list of values for ${showValue(name)}, got ${showValue(value)}${hint}`
        )
      }
      return { _tag: "Claim", name, values: new Set(texts) }
    })
  }

  private topics(): ReadonlyArray<TopicSpec> | undefined {
    const { topics } = this.table
    if (topics === undefined) return undefined
    return listOf(topics).flatMap((one): ReadonlyArray<TopicSpec> => {
      if (typeof one === "string" && (validateTopicFilter(one) || hasClaimPlaceholder(one))) {
        const spec = hasClaimPlaceholder(one) ? claimTopicOf(one) : topicSpecOf(one, "error")
        if (!(spec instanceof InputError)) return [spec]
        if (this.isStored) return [{ filter: one, exact: false, placeholders: "levels" }]
        this.error("topics", `${spec.reason}; { eq = "text" } takes a topic as it is`)
        return []
      }
      if (isTree(one) && Object.keys(one).length === 1 && typeof one["eq"] === "string" && one["eq"] !== "") {
        return [{ filter: one["eq"], exact: true, placeholders: "none" }]
      }
      this.error("topics", `expected a topic filter or { eq = "text" }, got ${showValue(one)}`)
      return []
    })
  }

  private qos(): number {
    const { qos } = this.table
    if (qos === undefined) return anyQoS
    let bits = 0
    for (const one of listOf(qos)) {
      if (one === 0 || one === 1 || one === 2) bits |= 1 << one
      else this.error("qos", `expected 0, 1 or 2 or a list of these, got ${showValue(one)}`)
    }
    return bits
  }

  private error(key: string, message: string): void {
    this.errors.push({ line: this.lineOf(key) ?? this.line, message: `${key}: ${message}` })
  }
}
