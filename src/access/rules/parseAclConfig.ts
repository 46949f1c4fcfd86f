// Parses acl.config of the original emqttd. Each access rule is one Erlang term with a full stop at its end:
//
//   {allow | deny, all}.
//   {allow | deny, Who, publish | subscribe | pubsub, [Topic, ...]}.
//   Who   = all | {user, all | "name"} | {client, all | "id"} | {ipaddr, "10.0.0.0/8"} | {'and', [Who]} | {'or', [Who]}
//   Topic = "filter" | {eq, "text"}
//
// A filter may have %u and %c (older: $u and $c) as whole levels. The words of EMQX 4 and 5 work too: username,
// clientid, {re, "…"}, ipaddrs, the action all, {publish, [{qos, 1}, {retain, true}]}, ${username} and ${clientid}.
// The parser reports every error with its line, and returns no invalid rule.
import type { Steps } from "../../base/otp/inSlices.ts"
import { InputError } from "../../base/std/InputError.ts"
import { AddressRange } from "./AddressRange.ts"
import { readTerms, type Term } from "./ErlangTerms.ts"
import { NamePattern } from "./NamePattern.ts"
import { anyQoS, type ParsedRules, type Rule, type RuleError, shortened, type TopicSpec, type Who } from "./Rule.ts"
import { topicSpecOf } from "./topicSpecOf.ts"

export function* parseAclConfig(file: string, text: string): Steps<ParsedRules> {
  const errors: Array<RuleError> = []
  const rules: Array<Rule> = []
  for (const term of readTerms(text)) {
    yield
    if (term._tag === "Error") {
      errors.push(term)
      continue
    }
    const reader = new RuleReader()
    const rule = reader.rule(term)
    errors.push(...reader.errors)
    if (rule !== undefined && reader.errors.length === 0) rules.push(rule)
  }
  return { rules: { file, rules, dialect: "first_match" }, errors: errors.toSorted((a, b) => a.line - b.line) }
}

const everyone: Who = { _tag: "All" }
const nobody: Who = { _tag: "Or", any: [] }

/** Writes the term as in the file. */
const show = (term: Term): string => shortened(write(term))

const write = (term: Term): string => {
  switch (term._tag) {
    case "Atom":
      return /^[a-z]\w*$/.test(term.name) && term.name !== "and" && term.name !== "or" ? term.name : `'${term.name}'`
    case "Text":
      return JSON.stringify(term.text)
    case "Number":
      return String(term.value)
    case "Tuple":
      return `{${term.items.map(write).join(", ")}}`
    case "List":
      return `[${term.items.map(write).join(", ")}]`
    default:
      return term satisfies never
  }
}

const pairOf = (term: Term) => term._tag === "Tuple" && term.items.length === 2 ? term.items : undefined

const isAtom = (term: Term | undefined, name: string): boolean => term?._tag === "Atom" && term.name === name

const actions: ReadonlyMap<string, Rule["action"]> = new Map([
  ["publish", "publish"],
  ["subscribe", "subscribe"],
  ["pubsub", "pubsub"],
  ["all", "pubsub"]
])

/** Reads `[{qos, 1}, {retain, true}]`. Returns undefined for anything else. */
const optionsOf = (term: Term): Pick<Rule, "qos" | "retain"> | undefined => {
  let [qos, retain]: [number, boolean | undefined] = [anyQoS, undefined]
  if (term._tag !== "List") return undefined
  for (const item of term.items) {
    const [key, value] = pairOf(item) ?? []
    if (isAtom(key, "qos") && value !== undefined) {
      const levels = (value._tag === "List" ? value.items : [value]).map((one) =>
        one._tag === "Number" ? one.value : -1
      )
      if (!levels.every((level) => level >= 0 && level <= 2)) return undefined
      qos = levels.reduce((bits, level) => bits | 1 << level, 0)
    } else if (isAtom(key, "retain") && (isAtom(value, "true") || isAtom(value, "false"))) {
      retain = isAtom(value, "true")
    } else if (!isAtom(key, "retain") || !isAtom(value, "all")) return undefined
  }
  return { qos, retain }
}

/** EMQX searches for the expression anywhere in the name. Here it has to match the whole name. */
const wholeNames = (source: string): string => {
  const alternatives = [""]
  let depth = 0
  for (const [part] of source.matchAll(/\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|./gsu)) {
    if (part === "(") depth++
    if (part === ")") depth--
    if (part === "|" && depth === 0) alternatives.push("")
    else alternatives[alternatives.length - 1] += part
  }
  const whole = alternatives.map((text) => {
    const begins = text.startsWith("^")
    const ends = /(?:^|[^\\])(?:\\\\)*\$$/.test(text)
    return `${begins ? "" : ".*"}(?:${text.slice(begins ? 1 : 0, ends ? -1 : undefined)})${ends ? "" : ".*"}`
  })
  return whole.join("|")
}

class RuleReader {
  readonly errors: Array<RuleError> = []

  rule(term: Term): Rule | undefined {
    const shape = "{allow|deny, all} or {allow|deny, Who, publish|subscribe|pubsub, [Topic, ...]}"
    if (term._tag !== "Tuple") return this.error(term, `expected ${shape}, got ${show(term)}`)
    const [effectTerm, whoTerm, actionTerm, topicsTerm, ...more] = term.items
    const effect = effectTerm?._tag === "Atom" ? effectTerm.name : undefined
    if (effect !== "allow" && effect !== "deny") {
      this.error(
        effectTerm ?? term,
        `expected allow or deny, got ${effectTerm === undefined ? "{}" : show(effectTerm)}`
      )
    }
    const common = {
      effect: effect === "allow" ? effect : "deny",
      line: term.line
    } as const
    if (term.items.length === 2 && isAtom(whoTerm, "all")) {
      return { ...common, who: everyone, action: "pubsub", qos: anyQoS, retain: undefined, topics: undefined }
    }
    if (whoTerm === undefined || actionTerm === undefined || topicsTerm === undefined || more.length > 0) {
      return this.error(term, `expected ${shape}, got ${show(term)}`)
    }
    const who = this.who(whoTerm)
    const about = this.action(actionTerm)
    return { ...common, ...about, who, topics: this.topics(topicsTerm) }
  }

  private action(term: Term): Pick<Rule, "action" | "qos" | "retain"> {
    const [word, options] = pairOf(term) ?? [term]
    const action = word?._tag === "Atom" ? actions.get(word.name) : undefined
    const read = options === undefined ? { qos: anyQoS, retain: undefined } : optionsOf(options)
    if (action !== undefined && read !== undefined) return { ...read, action }
    this.error(term, `expected publish, subscribe or pubsub, got ${show(term)}`)
    return { action: "pubsub", qos: anyQoS, retain: undefined }
  }

  private who(term: Term): Who {
    if (isAtom(term, "all")) return everyone
    const [kind, value] = pairOf(term) ?? []
    if (kind?._tag !== "Atom" || value === undefined) return this.badWho(term)
    switch (kind.name) {
      case "user":
      case "username":
      case "client":
      case "clientid":
        return this.named(term, kind.name.startsWith("user"), value)
      case "ipaddr": {
        const range = value._tag === "Text" ? AddressRange.parse(value.text) : undefined
        if (range === undefined) return this.badWho(term, `expected an address or a range as "10.0.0.0/8"`)
        return { _tag: "Address", range }
      }
      case "ipaddrs": {
        if (value._tag !== "List") return this.badWho(term, "expected a list after ipaddrs")
        const ranges = value.items.map((item) => item._tag === "Text" ? AddressRange.parse(item.text) : undefined)
        if (ranges.includes(undefined)) return this.badWho(term, `expected addresses or ranges as "10.0.0.0/8"`)
        return { _tag: "Or", any: ranges.flatMap((range) => range === undefined ? [] : [{ _tag: "Address", range }]) }
      }
      case "and":
      case "or": {
        if (value._tag !== "List") return this.badWho(term, `expected a list after '${kind.name}'`)
        const parts = value.items.map((item) => this.who(item))
        return kind.name === "and" ? { _tag: "And", all: parts } : { _tag: "Or", any: parts }
      }
      default:
        return this.badWho(term)
    }
  }

  private named(term: Term, isUser: boolean, value: Term): Who {
    // As in the original emqttd, {user, all} means every client, even without a user name.
    if (isAtom(value, "all")) return everyone
    if (value._tag === "Text") {
      return isUser ? { _tag: "User", name: value.text } : { _tag: "Client", clientId: value.text }
    }
    const [re, source] = pairOf(value) ?? []
    if (!isAtom(re, "re") || source?._tag !== "Text") {
      return this.badWho(term, `expected all, a "name" or {re, "expression"}`)
    }
    const pattern = NamePattern.parse(wholeNames(source.text))
    if (pattern instanceof InputError) return this.badWho(term, pattern.reason)
    return isUser ? { _tag: "UserPattern", pattern } : { _tag: "ClientPattern", pattern }
  }

  private badWho(
    term: Term,
    message = "expected all, {user, _}, {client, _}, {ipaddr, _}, {'and', [_]} or {'or', [_]}"
  ): Who {
    this.error(term, `${message}, got ${show(term)}`)
    return nobody
  }

  private topics(term: Term): ReadonlyArray<TopicSpec> {
    if (term._tag === "Text") return this.topic(term)
    if (term._tag === "List") return term.items.flatMap((item) => this.topic(item))
    this.error(term, `expected a list of topics, got ${show(term)}`)
    return []
  }

  private topic(term: Term): ReadonlyArray<TopicSpec> {
    if (term._tag === "Text") {
      const spec = topicSpecOf(term.text.replace(/(?<=^|\/)\$([uc])(?=\/|$)/g, "%$1"), "text")
      if (!(spec instanceof InputError)) return [spec]
      this.error(term, spec.reason)
      return []
    }
    const [eq, value] = pairOf(term) ?? []
    if (isAtom(eq, "eq") && value?._tag === "Text" && value.text !== "") {
      return [{ filter: value.text, exact: true, placeholders: "none" }]
    }
    this.error(term, `expected a "topic filter" or {eq, "text"}, got ${show(term)}`)
    return []
  }

  private error(term: Term, message: string): undefined {
    this.errors.push({ line: term.line, message })
    return undefined
  }
}
