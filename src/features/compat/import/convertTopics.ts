// Converts topic rewrite, subscriptions at connect and delayed publishing of the original emqttd, EMQ and EMQX. Plain
// code without I/O. A topic gets the rewrite rule that the other broker would have chosen, or a note names that rule.
import { readTerms, type Term } from "../../../access/rules/ErlangTerms.ts"
import type { RewriteRule } from "../../../config/sections/rewrite.ts"
import { rewriteRuleError, subscriptionError } from "../../../config/topicErrors.ts"
import type { Conversion, ForeignLine } from "./Conversion.ts"
import type { FlatSetting } from "./flatSettings.ts"
import { on } from "./KeyTable.ts"

type Action = RewriteRule["action"]

/** The other brokers choose the first section whose filter matches. Only the original has several rules in one. */
interface Section {
  readonly line: ForeignLine
  readonly action: string
  readonly filter: string
  readonly rules: ReadonlyArray<{ readonly line: ForeignLine; readonly pattern: string; readonly to: string }>
}

/** The settings of one entry of a list, by the last part of their keys. */
interface Entry {
  readonly line: FlatSetting
  readonly values: ReadonlyMap<string, string>
}

const keys = {
  moduleSwitch: /^module\.(?:rewrite|subscription)$/,
  moduleRule: /^module\.rewrite\.(?:(pub|sub)\.)?rule\.\w+$/,
  rewriteRule: /^rewrite\.\d+\.(?:action|source_topic|re|dest_topic)$/,
  subscription:
    /^(?:module\.subscription|auto_subscribe\.topics|emqttd\.modules\.(?:subscription|autosub))\.\w+\.(?:topic|qos|nl|rap|rh)$/,
  delayed: /^delayed\.(?:enable|max_delayed_messages)$/
}

const ofSubject = /^(?:rewrite|auto_subscribe|delayed|module\.(?:rewrite|subscription))/

const isOn = (value: string | undefined): boolean => on.test(value ?? "")

/** Returns the lines that have other subjects. */
export const convertTopics = (lines: ReadonlyArray<FlatSetting>, to: Conversion): ReadonlyArray<FlatSetting> => {
  const having = (key: RegExp) => lines.filter((line) => key.test(line.key) && isInForce(line, lines, to))
  // EMQX 5 and later try their rules from the last to the first.
  const sections = [
    ...having(keys.moduleRule).map(moduleSection),
    ...entriesOf(having(keys.rewriteRule)).map(emqxSection).reverse()
  ]
  writeRewrite(sections, to)
  writeSubscriptions(entriesOf(having(keys.subscription)), to)
  for (const line of having(keys.delayed)) writeDelayed(line, to)
  const isOwn = ({ key }: FlatSetting) => Object.values(keys).some((known) => known.test(key))
  for (const line of lines) if (ofSubject.test(line.key) && !isOwn(line)) to.note(line, "no equivalent")
  return lines.filter((line) => !isOwn(line))
}

/** Converts the original's rewrite.config: `{topic, "x/#", [{rewrite, "^x/(.+)$", "y/$1"}]}.` */
export const convertRewriteFile = (file: string, text: string, to: Conversion): Conversion => {
  const lineOf = ({ line }: { readonly line: number }, text: string) => ({ location: `${file}:${line}`, text })
  const sections = [...readTerms(text)].flatMap((term): ReadonlyArray<Section> => {
    const [filter, list] = term._tag === "Error" ? [] : argumentsOf(term, "topic")
    if (filter?._tag !== "Text" || list?._tag !== "List") {
      to.note(lineOf(term, "a term"), term._tag === "Error" ? term.message : `expected {topic, "FILTER", [RULES]}`)
      return []
    }
    const rules = list.items.flatMap((item) => {
      const [pattern, target] = argumentsOf(item, "rewrite")
      const line = lineOf(item, `a rule of ${filter.text}`)
      if (pattern?._tag === "Text" && target?._tag === "Text") return [{ line, pattern: pattern.text, to: target.text }]
      to.note(line, `expected {rewrite, "PATTERN", "TOPIC"}`)
      return []
    })
    return [{ line: lineOf(term, `topic ${filter.text}`), action: "all", filter: filter.text, rules }]
  })
  writeRewrite(sections, to)
  return to
}

const argumentsOf = (term: Term, name: string): ReadonlyArray<Term> => {
  const [first, ...rest] = term._tag === "Tuple" ? term.items : []
  return first?._tag === "Atom" && first.name === name ? rest : []
}

/** Up to EMQX 4.0 a line switches each module on. Later releases keep that in their data directory. */
const isInForce = (line: FlatSetting, lines: ReadonlyArray<FlatSetting>, to: Conversion): boolean => {
  const module = /^module\.\w+/.exec(line.key)?.[0]
  if (module === undefined) return true
  const theSwitch = lines.findLast(({ key }) => key === module)
  if (theSwitch === undefined) {
    to.note(to.absent(module), "its settings are converted; remove them if data/loaded_modules has the module off")
  } else if (!isOn(theSwitch.value)) to.note(theSwitch, "the settings of this module are left out")
  return theSwitch === undefined || isOn(theSwitch.value)
}

const entriesOf = (lines: ReadonlyArray<FlatSetting>): ReadonlyArray<Entry> =>
  [...Map.groupBy(lines, ({ key }) => key.replace(/\.\w+$/, ""))].flatMap(([text, [line, ...more]]) => {
    if (line === undefined) return []
    const values = new Map([line, ...more].map(({ key, value }) => [key.slice(text.length + 1), value]))
    return [{ line: { ...line, text }, values }]
  })

const moduleSection = (line: FlatSetting): Section => {
  const [filter = "", pattern = "", target = ""] = line.value.split(/ +/)
  // EMQX replaces %c and %u within a level too.
  const to = target.replaceAll("%c", "${clientid}").replaceAll("%u", "${username}")
  const side = keys.moduleRule.exec(line.key)?.[1]
  const action = side === undefined ? "all" : side === "pub" ? "publish" : "subscribe"
  return { line, action, filter, rules: [{ line, pattern, to }] }
}

const emqxSection = ({ line, values }: Entry): Section => ({
  line,
  action: values.get("action") ?? "",
  filter: values.get("source_topic") ?? "",
  rules: [{ line, pattern: values.get("re") ?? "", to: values.get("dest_topic") ?? "" }]
})

const writeRewrite = (sections: ReadonlyArray<Section>, to: Conversion): void => {
  const converted: Array<RewriteRule> = []
  for (const [index, section] of sections.entries()) {
    const { filter, line, rules } = section
    const action = reachedAction(section, sections.slice(0, index))
    if (action === undefined) to.note(line, "never used: its action is unknown, or another rule has the same filter")
    else {
      for (const { line, pattern, to: target } of rules) {
        const rule = { action, filter, pattern, to: target }
        const error = rewriteRuleError(rule)
        if (error === undefined) converted.push(rule)
        else to.note(line, `the rule is left out: ${error.join(": ")}`)
      }
    }
  }
  const [first] = sections
  if (first === undefined || converted.length === 0) return
  to.set("rewrite.rules", converted, first.line)
  to.note(first.line, "the access rules must now allow the new topics of all rewrite rules too")
}

/** Returns the part of its action for which no earlier section has the same filter. Here both would be tried. */
const reachedAction = (section: Section, earlier: ReadonlyArray<Section>): Action | undefined => {
  const sides = (["publish", "subscribe"] as const).filter((side) => {
    const hasSide = ({ action, filter }: Section) => filter === section.filter && (action === side || action === "all")
    return hasSide(section) && !earlier.some(hasSide)
  })
  return sides.length === 2 ? "all" : sides[0]
}

/** The original has `$c` and `$u` as whole levels. Later releases have `%c` and `%u`, which emqttd knows too. */
const withOurNames = (filter: string): string =>
  filter.split("/").map((level) => level === "$c" ? "${clientid}" : level === "$u" ? "${username}" : level).join("/")

const writeSubscriptions = (entries: ReadonlyArray<Entry>, to: Conversion): void => {
  const converted = entries.flatMap(({ line, values }) => {
    const topic = values.get("topic") ?? ""
    const filter = line.key.startsWith("emqttd.") ? withOurNames(topic) : topic
    const [qos, retainHandling] = [values.get("qos"), values.get("rh")].map((value) => Number(value ?? 0))
    const noLocal = isOn(values.get("nl"))
    const error = [qos, retainHandling].every((value) => value === 0 || value === 1 || value === 2)
      ? subscriptionError({ filter, noLocal })?.join(": ")
      : "expected 0, 1 or 2 for its QoS and its retain handling"
    if (error !== undefined) {
      to.note(line, `the subscription is left out: ${error}`)
      return []
    }
    if (filter.startsWith("$queue/")) {
      to.note(line, "here $queue/ begins a shared subscription, so publishers must leave it out of their topics")
    }
    return [{
      filter,
      qos,
      ...(noLocal && { no_local: true }),
      ...(isOn(values.get("rap")) && { retain_as_published: true }),
      ...(retainHandling !== 0 && { retain_handling: retainHandling })
    }]
  })
  const [first] = entries
  if (first === undefined || converted.length === 0) return
  to.set("auto_subscribe.topics", converted, first.line)
  to.note(first.line, "the access rules must now allow all subscriptions at connect")
}

const writeDelayed = (line: FlatSetting, to: Conversion): void => {
  if (line.key === "delayed.enable") return to.set("delayed.enabled", isOn(line.value), line)
  if (line.value === "0") return to.note(line, "emqttd always has limits; see delayed.max_messages")
  for (const key of ["max_messages", "max_messages_per_publisher"]) {
    to.setNearest(`delayed.${key}`, Number(line.value), line)
  }
}
