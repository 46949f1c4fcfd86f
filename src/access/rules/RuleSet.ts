// The access rules of one file, ready for evaluation. Rules about one user, client id, address range, listener or
// certificate are in a table for this kind of name. All other rules are in a common table. So a new client costs a few
// look-ups for any number of rules. An Authorization owns the set, and only RuleDatabase changes it. Invariant: a name
// replaces %u or %c only if it is one level without a wildcard. Such a name never grants access to a topic that begins
// with "$".
import { atOnce } from "../../otp/inSlices.ts"
import { addressBytes } from "./AddressRange.ts"
import { ClientFacts } from "./ClientFacts.ts"
import { ClientRules } from "./ClientRules.ts"
import { type Entry, everyPacket, packetsOf } from "./Entry.ts"
import { type Decision, nobodyKnown, type Rule, type RuleFile, type Subject, type TopicSpec, type Who } from "./Rule.ts"
import { type Steps } from "./steps.ts"
import { TopicIndex } from "./TopicIndex.ts"
import { type RuleTable, TopicList } from "./TopicList.ts"

/** A table with more topics than this becomes an index. */
const listedAtMost = 16

export class RuleSet {
  readonly file: string
  private readonly isMosquitto: boolean
  private common: RuleTable = new TopicList()
  /** The keys are made by `tableKeysOf`. */
  private readonly named = new Map<string, RuleTable>()
  /** The prefix lengths of all address ranges. */
  private readonly prefixes = new Set<number>()
  /** For Mosquitto's file: the order at which the patterns begin. */
  private patternsAt = Infinity
  private alone: ClientRules | undefined = undefined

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
    const named = this.named.size === 0 ? [] : this.tablesOf(subject)
    // Mosquitto denies a client whose name has a wildcard, whatever its patterns would have decided.
    const isWild = this.isMosquitto && this.patternsAt < Infinity && hasWildcardName(subject)
    if (named.length === 0 && !this.common.differs && !isWild) {
      return this.alone ??= new ClientRules(
        [this.common],
        new ClientFacts(nobodyKnown("")),
        this.last,
        this.wider
      )
    }
    const last = isWild ? this.denial("a wildcard in a name", this.patternsAt) : this.last
    return new ClientRules([this.common, ...named], new ClientFacts(subject), last, this.wider)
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
    return { decision, topic: undefined, who: undefined, packets: everyPacket, order }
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
    const names = tableKeysOf(who)
    const rest = isSaidByKey(who) ? undefined : who
    addPrefixes(who, this.prefixes)
    for (const [index, topic] of topics.entries()) {
      const order = rank + index / topics.length
      if (topic?.placeholders === "anywhere" && order < this.patternsAt) this.patternsAt = order
      const entry = { decision, topic, who: rest, packets, order }
      if (names === undefined) this.common = withEntry(this.common, entry)
      for (const name of names ?? []) this.named.set(name, withEntry(this.named.get(name) ?? new TopicList(), entry))
    }
    this.alone = undefined
  }

  /** Takes the same rule and rank as `put`. */
  drop(rule: Rule, rank: number): void {
    const topics = topicsOf(rule)
    const names = tableKeysOf(rule.who)
    for (const [index, topic] of topics.entries()) {
      const order = rank + index / topics.length
      if (names === undefined) this.common.remove(topic, order)
      for (const name of names ?? []) {
        const table = this.named.get(name)
        table?.remove(topic, order)
        if (table?.size === 0) this.named.delete(name)
      }
    }
    this.alone = undefined
  }

  private tablesOf(subject: Subject): ReadonlyArray<RuleTable> {
    const { address, certificateName, clientId, listener, userName } = subject
    const tables: Array<RuleTable> = []
    const add = (key: string) => {
      const table = this.named.get(key)
      if (table !== undefined) tables.push(table)
    }
    add(tableKeys.client(clientId))
    add(userName === undefined ? tableKeys.anonymous : tableKeys.user(userName))
    if (listener !== undefined) add(tableKeys.listener(listener))
    if (certificateName !== undefined) add(tableKeys.certificate(certificateName))
    const bytes = address === undefined ? undefined : addressBytes(address)
    if (bytes !== undefined) { for (const bits of this.prefixes) add(tableKeys.range(bytes, bits)) }
    return tables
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

/** Makes the names of the tables. */
const tableKeys = {
  anonymous: "-",
  user: (name: string): string => `u${name}`,
  client: (clientId: string): string => `c${clientId}`,
  listener: (name: string): string => `l${name}`,
  certificate: (commonName: string): string => `n${commonName}`,
  range: (bytes: ReadonlyArray<number>, bits: number): string => {
    const codes = [bytes.length, bits]
    for (let bit = 0; bit < bits; bit += 8) codes.push((bytes[bit >> 3] ?? 0) & (0xff00 >> Math.min(8, bits - bit)))
    return `a${String.fromCharCode(...codes)}`
  }
}

/** Returns the tables of the clients that a rule can be about. Undefined means that it can be about any client. */
const tableKeysOf = (who: Who): ReadonlyArray<string> | undefined => {
  switch (who._tag) {
    case "User":
      return [tableKeys.user(who.name)]
    case "Client":
      return [tableKeys.client(who.clientId)]
    case "Address":
      return [tableKeys.range(who.range.bytes, who.range.bits)]
    case "Listener":
      return [tableKeys.listener(who.name)]
    case "CertificateName":
      return [tableKeys.certificate(who.commonName)]
    case "Anonymous":
      return [tableKeys.anonymous]
    case "And":
      return who.all.map(tableKeysOf).find((found) => found !== undefined)
    case "Or": {
      const found = who.any.map(tableKeysOf)
      return found.includes(undefined) ? undefined : [...new Set(found.flatMap((one) => one ?? []))]
    }
    default:
      return undefined
  }
}

const addPrefixes = (who: Who, prefixes: Set<number>): void => {
  if (who._tag === "Address") prefixes.add(who.range.bits)
  for (const one of who._tag === "And" ? who.all : who._tag === "Or" ? who.any : []) addPrefixes(one, prefixes)
}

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
