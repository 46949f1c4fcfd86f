// Finds access rules by topic in a short list, by checking each rule in turn. With the same entries, it finds the same
// rule as TopicIndex.
import { covers, matchesName, overlaps } from "../../mqtt/topicRelations.ts"
import type { ClientMatcher } from "./ClientMatcher.ts"
import { isConditional, type RuleEntry, type TopicSpec } from "./Rule.ts"

/** Entries that are evaluated in their order. */
export interface RuleTable {
  /** False if the result is the same for all clients. */
  readonly differs: boolean
  readonly size: number
  add(entry: RuleEntry): void
  /** Removes the entry with this order. `topic` must be the topic of that entry. */
  remove(topic: TopicSpec | undefined, order: number): void
  /** Returns the first matching entry, or `best` if that comes earlier. For `packet` see RuleEntry.packets. */
  publish(topic: string, packet: number, client: ClientMatcher, best: RuleEntry | undefined): RuleEntry | undefined
  /** `filter` comes without `$share/…` and the like. */
  subscribe(
    filter: string,
    packet: number,
    denyCovers: boolean,
    client: ClientMatcher,
    best: RuleEntry | undefined
  ): RuleEntry | undefined
  /** Says whether QoS or RETAIN of a PUBLISH matter for this client. */
  conditional(client: ClientMatcher): boolean
}

/** Keeps the entries in ascending order. */
export const insert = (entries: Array<RuleEntry>, entry: RuleEntry): void => {
  const before = entries.findLastIndex(({ order }) => order < entry.order)
  entries.splice(before + 1, 0, entry)
}

export const takeOut = (entries: Array<RuleEntry> | undefined, order: number): void => {
  const at = entries?.findIndex((entry) => entry.order === order) ?? -1
  if (at >= 0) entries?.splice(at, 1)
}

export class TopicList implements RuleTable {
  readonly entries: Array<RuleEntry> = []
  differs = false

  get size(): number {
    return this.entries.length
  }

  add(entry: RuleEntry): void {
    insert(this.entries, entry)
    this.differs ||= entry.who !== undefined || entry.isPersonal
  }

  remove(_: TopicSpec | undefined, order: number): void {
    takeOut(this.entries, order)
  }

  publish(topic: string, packet: number, client: ClientMatcher, best: RuleEntry | undefined): RuleEntry | undefined {
    for (const entry of this.entries) {
      if (best !== undefined && best.order < entry.order) break
      const own = filterOf(entry, packet, client, topic)
      if (own === null) continue
      // A text with wildcards matches nothing, because nobody can publish to it.
      const matches = own === undefined || (entry.topic?.exact === true ? own === topic : matchesName(own, topic))
      if (matches && client.meets(entry)) return entry
    }
    return best
  }

  subscribe(
    filter: string,
    packet: number,
    denyCovers: boolean,
    client: ClientMatcher,
    best: RuleEntry | undefined
  ): RuleEntry | undefined {
    for (const entry of this.entries) {
      if (best !== undefined && best.order < entry.order) break
      const own = filterOf(entry, packet, client, filter)
      if (own === null) continue
      if ((own === undefined || concernsFilter(entry, own, filter, denyCovers)) && client.meets(entry)) return entry
    }
    return best
  }

  conditional(client: ClientMatcher): boolean {
    return this.entries.some((entry) => isConditional(entry) && client.meets(entry))
  }
}

/** The filter of the entry for this client. Undefined: every topic. Null: the entry is not about this packet. */
const filterOf = (
  entry: RuleEntry,
  packet: number,
  client: ClientMatcher,
  asked: string
): string | null | undefined => {
  const { decision, isPersonal, packets, topic } = entry
  if ((packets & packet) === 0) return null
  return isPersonal && topic !== undefined ? client.filter(topic, decision.allowed, asked) : topic?.filter
}

/**
 * An allowing rule has to cover the whole filter. With `denyCovers`, a denying rule applies to every filter that could
 * match a denied topic. Without `denyCovers`, the requested filter is treated as a topic name and matched against the
 * rule, as in the original emqttd.
 */
export const concernsFilter = (entry: RuleEntry, own: string, filter: string, denyCovers: boolean): boolean => {
  const exact = entry.topic?.exact === true
  if (entry.decision.allowed) return exact ? own === filter : covers(own, filter)
  if (exact) return own === filter || (denyCovers && covers(filter, own))
  return denyCovers ? overlaps(own, filter) : matchesName(own, filter)
}
