// The access rules of one file, ready for evaluation. Rules about one user, client id, address range, listener or
// certificate are in a table for this kind of name. All other rules are in a common table. So a new client costs a few
// look-ups for any number of rules. An Authorization owns the set, and only RuleDatabase changes it. A name replaces %u
// or %c only if it is one level without a wildcard. Such a name never grants access to a topic that begins with "$".
import { atOnce, type Steps } from "../../otp/inSlices.ts"
import { ClientMatcher } from "./ClientMatcher.ts"
import { ClientRules } from "./ClientRules.ts"
import { type Entry, everyPacket, packetsOf } from "./Entry.ts"
import { NamedTables, tableNamesOf } from "./NamedTables.ts"
import { type Decision, nobodyKnown, type Rule, type RuleFile, type Subject, type TopicSpec, type Who } from "./Rule.ts"
import { isPersonal } from "./substitute.ts"
import { TopicIndex } from "./TopicIndex.ts"
import { type RuleTable, TopicList } from "./TopicList.ts"

/** A table with more topics than this becomes an index. */
const listedAtMost = 16

export class RuleSet {
  readonly file: string
  private readonly isMosquitto: boolean
  private common: RuleTable = new TopicList()
  private readonly named = new NamedTables()
  /** For Mosquitto's file: the order at which the patterns begin. */
  private patternsAt = Infinity
  /** Clients share their rules if these are the same for all of them. The key is their named table, or the common one. */
  private shared = new WeakMap<RuleTable, ClientRules>()

  constructor({ dialect, file, rules }: RuleFile) {
    this.file = file
    this.isMosquitto = dialect === "mosquitto"
    atOnce(this.add(rules))
  }

  /** Makes the same set in steps. */
  static *inSteps(file: RuleFile): Steps<RuleSet> {
    const set = new RuleSet({ ...file, rules: [] })
    yield* set.add(file.rules)
    return set
  }

  for(subject: Subject): ClientRules {
    const tables = [this.common]
    this.named.find(subject, tables)
    // Mosquitto denies a client whose name has a wildcard, whatever its patterns would have decided.
    const isWild = this.isMosquitto && this.patternsAt < Infinity && hasWildcardName(subject)
    const own = tables[1] ?? this.common
    if (isWild || tables.length > 2 || own.differs || this.common.differs) {
      const last = isWild ? this.denial("a wildcard in a name", this.patternsAt) : this.last
      return new ClientRules(tables, new ClientMatcher(subject), last, this.wider)
    }
    let rules = this.shared.get(own)
    if (rules === undefined) {
      this.shared.set(own, rules = new ClientRules(tables, new ClientMatcher(nobodyKnown("")), this.last, this.wider))
    }
    return rules
  }

  private get wider(): Decision | undefined {
    const by = `${this.file}: each message is checked`
    return this.isMosquitto ? { allowed: true, file: this.file, line: 0, by, filtered: true } : undefined
  }

  private get last(): Entry | undefined {
    return this.isMosquitto ? this.denial("no rule grants it", Infinity) : undefined
  }

  private denial(by: string, order: number): Entry {
    const decision = { allowed: false, file: this.file, line: 0, by: `${this.file}: ${by}` }
    return { decision, topic: undefined, isPersonal: false, who: undefined, packets: everyPacket, order }
  }

  private *add(rules: ReadonlyArray<Rule>): Steps<void> {
    for (const [index, rule] of rules.entries()) {
      this.put(rule, index)
      yield
    }
  }

  /** `rank` is a whole number that no other rule has. The rule with the lowest one is evaluated first. */
  put(rule: Rule, rank: number): void {
    const { effect, line, who } = rule
    const topics = topicsOf(rule)
    const decision = { allowed: effect === "allow", file: this.file, line, by: `${this.file}:${line}` }
    const packets = packetsOf(rule)
    const names = tableNamesOf(who)
    const rest = isSaidByKey(who) ? undefined : who
    for (const [index, topic] of topics.entries()) {
      const order = rank + index / topics.length
      if (topic?.placeholders === "anywhere" && order < this.patternsAt) this.patternsAt = order
      const entry = { decision, topic, isPersonal: topic !== undefined && isPersonal(topic), who: rest, packets, order }
      if (names === undefined) this.common = withEntry(this.common, entry)
      for (const name of names ?? []) this.named.set(name, withEntry(this.named.get(name) ?? new TopicList(), entry))
    }
    this.shared = new WeakMap()
  }

  /** Takes the same rule and rank as `put`. */
  drop(rule: Rule, rank: number): void {
    const topics = topicsOf(rule)
    const names = tableNamesOf(rule.who)
    for (const [index, topic] of topics.entries()) {
      const order = rank + index / topics.length
      if (names === undefined) this.common.remove(topic, order)
      for (const name of names ?? []) {
        const table = this.named.get(name)
        table?.remove(topic, order)
        if (table?.size === 0) this.named.delete(name)
      }
    }
    this.shared = new WeakMap()
  }
}

const withEntry = (table: RuleTable, entry: Entry): RuleTable => {
  let target = table
  if (table instanceof TopicList && table.size >= listedAtMost) {
    target = new TopicIndex()
    for (const one of table.entries) target.add(one)
  }
  target.add(entry)
  return target
}

/** Undefined stands for every topic. */
const topicsOf = ({ topics }: Rule): ReadonlyArray<TopicSpec | undefined> => topics ?? [undefined]

/** True if every client of the table meets the whole condition, so it needs no further check. */
const isSaidByKey = (who: Who): boolean => {
  switch (who._tag) {
    case "And":
    case "UserPattern":
    case "ClientPattern":
      return false
    case "Or":
      return who.any.every((one) => one._tag !== "All" && isSaidByKey(one))
    default:
      return true
  }
}

const hasWildcardName = ({ clientId, userName }: Subject): boolean =>
  /[+#]/.test(clientId) || /[+#]/.test(userName ?? "")
