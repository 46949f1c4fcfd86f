// The access rules of one file, ready for evaluation. Rules about one user, client id, address range, listener or
// certificate are in a table for this kind of name. All other rules are in a common table. So a new client costs a few
// look-ups for any number of rules. An Authorization owns the set, and only RuleDatabase changes it. A name replaces %u
// or %c only if it is one level without a wildcard. Such a name never grants access to a topic that begins with "$".
import { atOnce, type Steps } from "../../base/otp/inSlices.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import { addressBytes } from "./AddressRange.ts"
import { BindingRules } from "./BindingRules.ts"
import { ClientMatcher } from "./ClientMatcher.ts"
import {
  type Decision,
  everyPacket,
  nobodyKnown,
  packetsOf,
  publishBit,
  type Rule,
  type RuleEntry,
  type RuleFile,
  type Subject,
  subscribeBit,
  type TopicSpec,
  type Who
} from "./Rule.ts"
import { isPersonal } from "./substitute.ts"
import { TopicIndex } from "./TopicIndex.ts"
import { type RuleTable, TopicList } from "./TopicList.ts"

/** A table with more topics than this becomes an index. */
const listedAtMost = 16

export class RuleSet {
  readonly file: string
  readonly binding = new BindingRules()
  /** True once a rule has asked for more of a client than its names, such as its address or a claim. */
  needsConnection = false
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

  private get last(): RuleEntry | undefined {
    return this.isMosquitto ? this.denial("no rule grants it", Infinity) : undefined
  }

  private denial(by: string, order: number): RuleEntry {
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
    if (rule.isBinding) return this.binding.put(rule, rank, decision)
    this.needsConnection ||= needsConnection(who) || topics.some((topic) => topic?.levels !== undefined)
    const packets = packetsOf(rule)
    const names = tableNamesOf(who)
    const rest = isSaidByKey(who) ? undefined : who
    for (const [index, topic] of topics.entries()) {
      const order = rank + index / topics.length
      if (topic?.placeholders === "anywhere" && order < this.patternsAt) this.patternsAt = order
      const isLiteral = effect === "deny" && topic?.exact === true && hasWildcard(topic.filter)
      const entry = {
        decision: isLiteral ? { ...decision, isLiteral } : decision,
        topic,
        isPersonal: topic !== undefined && isPersonal(topic),
        who: rest,
        packets,
        order
      }
      if (names === undefined) this.common = withEntry(this.common, entry)
      for (const name of names ?? []) this.named.set(name, withEntry(this.named.get(name) ?? new TopicList(), entry))
    }
    this.shared = new WeakMap()
  }

  /** Takes the same rule and rank as `put`. */
  drop(rule: Rule, rank: number): void {
    if (rule.isBinding) return this.binding.drop(rule, rank)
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

const withEntry = (table: RuleTable, entry: RuleEntry): RuleTable => {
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
    case "Claim":
    case "UserPattern":
    case "ClientPattern":
      return false
    case "Or":
      return who.any.every((one) => one._tag !== "All" && isSaidByKey(one))
    default:
      return true
  }
}

const needsConnection = (who: Who): boolean =>
  who._tag === "And" || who._tag === "Or"
    ? (who._tag === "And" ? who.all : who.any).some(needsConnection)
    : ["Address", "Listener", "CertificateName", "Claim"].includes(who._tag)

const hasWildcardName = ({ clientId, userName }: Subject): boolean =>
  /[+#]/.test(clientId) || /[+#]/.test(userName ?? "")

/**
 * The access rules of one file for one client: the few tables of a RuleSet that can concern it. The first matching
 * rule in the file's order decides. A decision allocates nothing that stays.
 */
export class ClientRules {
  /** True if the result depends on QoS or RETAIN, so it holds only for packets with the same ones. */
  readonly conditional: boolean
  private readonly tables: ReadonlyArray<RuleTable>
  private readonly client: ClientMatcher
  /** Decides if no earlier entry does. */
  private readonly last: RuleEntry | undefined
  /**
   * For Mosquitto's file: the decision about a filter that is wider than what the client may read. Undefined means that
   * it is denied.
   */
  readonly wider: Decision | undefined

  constructor(
    tables: ReadonlyArray<RuleTable>,
    client: ClientMatcher,
    last: RuleEntry | undefined,
    wider: Decision | undefined
  ) {
    this.tables = tables
    this.client = client
    this.last = last
    this.wider = wider
    this.conditional = tables.some((table) => table.conditional(client))
  }

  /** Returns undefined if no rule of the file matches. */
  publish(topic: string, qos: number, retain: boolean): Decision | undefined {
    const packet = publishBit(qos, retain)
    let best = this.last
    for (const table of this.tables) best = table.publish(topic, packet, this.client, best)
    return best?.decision
  }

  /** Returns undefined if no rule of the file matches. `filter` comes without `$share/…` and the like. */
  subscribe(filter: string, qos: number, denyCovers: boolean): Decision | undefined {
    const packet = subscribeBit(qos)
    const covers = denyCovers || this.wider !== undefined
    let best = this.last
    for (const table of this.tables) best = table.subscribe(filter, packet, covers, this.client, best)
    return best?.decision
  }
}

// --- tables by name --------------------------------------------------------------------------------------------------
// Finding the tables of a client takes one look-up for each kind of name that the rules use.

type Key = string | number | undefined

/** One kind of name. Address ranges have one kind for each length of address and prefix. */
interface Kind {
  readonly id: string
  /** Undefined is a name too: it stands for a client without one. */
  readonly keyOf: (subject: Subject) => Key
}

interface TableName {
  readonly kind: Kind
  readonly key: Key
}

const users: Kind = { id: "user", keyOf: ({ userName }) => userName }
const clients: Kind = { id: "client", keyOf: ({ clientId }) => clientId }
const listeners: Kind = { id: "listener", keyOf: ({ listener }) => listener }
const certificates: Kind = { id: "certificate", keyOf: ({ certificateName }) => certificateName }
const tenants: Kind = { id: "tenant", keyOf: ({ tenant }) => tenant && tenantNameOf(tenant) }
const anyTenant: Kind = { id: "any tenant", keyOf: ({ tenant }) => tenant && "*" }

const ranges = (length: number, bits: number): Kind => ({
  id: `${length}/${bits}`,
  keyOf: ({ address }) => {
    const bytes = address === undefined ? undefined : addressBytes(address)
    return bytes?.length === length ? prefixOf(bytes, bits) : undefined
  }
})

const prefixOf = (bytes: ReadonlyArray<number>, bits: number): Key => {
  let number = 0
  let text = ""
  for (let bit = 0; bit < bits; bit += 8) {
    const byte = (bytes[bit >> 3] ?? 0) & (0xff00 >> Math.min(8, bits - bit))
    if (bits <= 32) number = number << 8 | byte
    else text += String.fromCharCode(byte)
  }
  return bits <= 32 ? number : text
}

class NamedTables {
  private readonly kinds: Array<Kind & { readonly tables: Map<Key, RuleTable> }> = []

  get({ key, kind }: TableName): RuleTable | undefined {
    return this.tablesOf(kind).get(key)
  }

  set({ key, kind }: TableName, table: RuleTable): void {
    this.tablesOf(kind).set(key, table)
  }

  delete({ key, kind }: TableName): void {
    this.tablesOf(kind).delete(key)
  }

  /** Adds the tables that are about this client. */
  find(subject: Subject, found: Array<RuleTable>): void {
    for (const { keyOf, tables } of this.kinds) {
      const table = tables.get(keyOf(subject))
      if (table !== undefined) found.push(table)
    }
  }

  private tablesOf(kind: Kind): Map<Key, RuleTable> {
    const known = this.kinds.find(({ id }) => id === kind.id)
    if (known !== undefined) return known.tables
    const tables = new Map<Key, RuleTable>()
    this.kinds.push({ ...kind, tables })
    return tables
  }
}

/** Returns the tables of the clients that a rule can be about. Undefined means that it can be about any client. */
const tableNamesOf = (who: Who): ReadonlyArray<TableName> | undefined => {
  switch (who._tag) {
    case "User":
      return [{ kind: users, key: who.name }]
    case "Anonymous":
      return [{ kind: users, key: undefined }]
    case "Client":
      return [{ kind: clients, key: who.clientId }]
    case "Address": {
      const { bits, bytes } = who.range
      return [{ kind: ranges(bytes.length, bits), key: prefixOf(bytes, bits) }]
    }
    case "Listener":
      return [{ kind: listeners, key: who.name }]
    case "CertificateName":
      return [{ kind: certificates, key: who.commonName }]
    case "Tenant":
      return [{ kind: who.name === "*" ? anyTenant : tenants, key: who.name }]
    case "And":
      return who.all.map(tableNamesOf).find((found) => found !== undefined)
    case "Or": {
      const found = who.any.map(tableNamesOf)
      if (found.includes(undefined)) return undefined
      const names = found.flatMap((one) => one ?? [])
      return [...new Map(names.map((name) => [JSON.stringify([name.kind.id, name.key]), name])).values()]
    }
    default:
      return undefined
  }
}
