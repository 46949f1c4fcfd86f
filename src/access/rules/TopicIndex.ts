// Finds access rules by topic among thousands: a trie of the levels of their filters, shared by all clients. A level
// with %u or %c is compared with the names of the client in question. With the same entries, it finds the same rule as
// TopicList (test/product/property/accessRules.test.ts). It skips branches that cannot have an earlier rule than the
// best match so far.
import { getOrInsert } from "../../base/std/collections.ts"
import type { ClientMatcher } from "./ClientMatcher.ts"
import { isConditional, type RuleEntry, type TopicSpec } from "./Rule.ts"
import { isPersonal, isPersonalLevel } from "./substitute.ts"
import { insert, type RuleTable, takeOut, TopicList } from "./TopicList.ts"

/** The kinds of entries that a search can still find. */
const allows = 1
const denials = 2

class Level {
  /** Entries whose filter ends at this level. */
  ends: Array<RuleEntry> | undefined = undefined
  /** Entries whose filter continues with "#". */
  rest: Array<RuleEntry> | undefined = undefined
  plus: Level | undefined = undefined
  /** The levels below, by their text. For `{eq, "…"}` the text can also be "+" or "#", which no topic name contains. */
  levels: Map<string, Level> | undefined = undefined
  /** The levels below with %u or %c, by their text. */
  personal: Map<string, Level> | undefined = undefined
  /** The lowest order at this level and below it. `first` covers all entries, and the next field only the denials. */
  first = Infinity
  firstDenial = Infinity

  get isEmpty(): boolean {
    return !this.ends?.length && !this.rest?.length && this.plus === undefined && !this.levels?.size &&
      !this.personal?.size
  }

  /** `level` is the child level with this text. */
  forget(text: string, level: Level | undefined): void {
    if (this.plus === level) this.plus = undefined
    else if (this.levels?.get(text) === level) this.levels?.delete(text)
    else this.personal?.delete(text)
  }

  /** Called when an entry is added here or below. */
  expect(order: number, allowed: boolean): void {
    if (order < this.first) this.first = order
    if (!allowed && order < this.firstDenial) this.firstDenial = order
  }
}

export class TopicIndex implements RuleTable {
  size = 0
  differs = false
  private readonly root = new Level()
  /** Entries about every topic. */
  private readonly everywhere: Array<RuleEntry> = []
  private readonly conditions: Array<RuleEntry> = []
  /** Denials whose number of levels changes if a client has a slash or wildcard in its name. */
  private readonly stretching = new TopicList()
  /** Entries whose topic has a claim. They are not in the trie. */
  private readonly withClaims = new TopicList()
  private readonly cache = new TopicCache()

  // The state of the current search.
  private client: ClientMatcher | undefined = undefined
  private packet = 0
  private asked: ReadonlyArray<string> = []
  private best: RuleEntry | undefined = undefined
  private before = Infinity

  add(entry: RuleEntry): void {
    this.size++
    this.cache.clear()
    this.differs ||= entry.who !== undefined
    if (isConditional(entry)) insert(this.conditions, entry)
    const { decision, order, topic } = entry
    if (topic === undefined) {
      insert(this.everywhere, entry)
      return
    }
    const { exact, filter, placeholders } = topic
    if (isPersonal(topic)) {
      this.differs = true
      if (topic.levels !== undefined) return this.withClaims.add(entry)
      if (placeholders === "anywhere" && !decision.allowed) this.stretching.add(entry)
    }
    const path = this.path(topic)
    for (const level of path) level.expect(order, decision.allowed)
    const last = path.at(-1) ?? this.root
    insert(!exact && filter.endsWith("#") ? last.rest ??= [] : last.ends ??= [], entry)
  }

  remove(topic: TopicSpec | undefined, order: number): void {
    this.size--
    this.cache.clear()
    takeOut(this.conditions, order)
    takeOut(this.everywhere, order)
    if (topic === undefined) return
    if (topic.levels !== undefined) return this.withClaims.remove(topic, order)
    this.stretching.remove(topic, order)
    const path = this.path(topic)
    takeOut(path.at(-1)?.ends, order)
    takeOut(path.at(-1)?.rest, order)
    const texts = topic.filter.split("/")
    for (let depth = path.length - 1; depth > 0 && path[depth]?.isEmpty === true; depth--) {
      path[depth - 1]?.forget(texts[depth - 1] ?? "", path[depth])
    }
  }

  publish(topic: string, packet: number, client: ClientMatcher, best: RuleEntry | undefined): RuleEntry | undefined {
    if (this.differs || this.conditions.length > 0) return this.findPublish(topic, packet, client, best)
    const found = this.cache.get(topic, () => this.findPublish(topic, packet, client, undefined))
    return found !== undefined && (best === undefined || found.order < best.order) ? found : best
  }

  subscribe(
    filter: string,
    packet: number,
    denyCovers: boolean,
    client: ClientMatcher,
    best: RuleEntry | undefined
  ): RuleEntry | undefined {
    this.ask(filter, packet, client, this.withClaims.subscribe(filter, packet, denyCovers, client, best))
    this.filter(this.root, 0, denyCovers ? allows | denials : allows)
    if (!denyCovers) this.name(this.root, 0, denials)
    return client.hasPlainNames ? this.best : this.stretching.subscribe(filter, packet, denyCovers, client, this.best)
  }

  conditional(client: ClientMatcher): boolean {
    return this.conditions.some((entry) => client.meets(entry))
  }

  private findPublish(
    topic: string,
    packet: number,
    client: ClientMatcher,
    best: RuleEntry | undefined
  ): RuleEntry | undefined {
    this.ask(topic, packet, client, this.withClaims.publish(topic, packet, client, best))
    this.name(this.root, 0, allows | denials)
    return client.hasPlainNames ? this.best : this.stretching.publish(topic, packet, client, this.best)
  }

  /** Returns the levels of a filter from the root, without a last "#". Missing levels are made. */
  private path({ exact, filter, placeholders }: TopicSpec): ReadonlyArray<Level> {
    let at = this.root
    const path = [at]
    for (const text of filter.split("/")) {
      if (!exact && text === "#") break
      if (!exact && text === "+") at = at.plus ??= new Level()
      else at = below(isPersonalLevel(text, placeholders) ? at.personal ??= new Map() : at.levels ??= new Map(), text)
      path.push(at)
    }
    return path
  }

  private ask(topic: string, packet: number, client: ClientMatcher, best: RuleEntry | undefined): void {
    this.asked = topic.split("/")
    this.packet = packet
    this.client = client
    this.best = best
    this.before = best?.order ?? Infinity
    this.take(this.everywhere, allows | denials)
  }

  /** `entries` are in ascending order, so the first one that matches is the best. */
  private take(entries: ReadonlyArray<RuleEntry> | undefined, kinds: number): void {
    if (entries === undefined) return
    for (const entry of entries) {
      if (entry.order >= this.before) return
      if ((entry.packets & this.packet) === 0 || (kinds & (entry.decision.allowed ? allows : denials)) === 0) continue
      if (this.client?.meets(entry) !== true) continue
      this.best = entry
      this.before = entry.order
      return
    }
  }

  private isDone(at: Level, kinds: number): boolean {
    return kinds === 0 || ((kinds & allows) === 0 ? at.firstDenial : at.first) >= this.before
  }

  /** Finds filters that match the topic as if it were a name, with its wildcards as plain text. */
  private name(at: Level, depth: number, kinds: number): void {
    if (this.isDone(at, kinds)) return
    const text = this.asked[depth]
    const isHidden = depth === 0 && text?.startsWith("$") === true
    if (!isHidden) this.take(at.rest, kinds)
    if (text === undefined) return this.take(at.ends, kinds)
    const same = at.levels?.get(text)
    if (same !== undefined) this.name(same, depth + 1, kinds)
    if (at.plus !== undefined && !isHidden) this.name(at.plus, depth + 1, kinds)
    for (const [template, next] of at.personal ?? noLevels) {
      if (!beginsAlike(template, text) || this.client?.level(template) !== text) continue
      this.name(next, depth + 1, isHidden && !template.startsWith("$") ? kinds & denials : kinds)
    }
  }

  /**
   * Finds allowing filters that cover the requested filter, and denying filters that overlap it. See topicRelations.
   */
  private filter(at: Level, depth: number, kinds: number): void {
    if (this.isDone(at, kinds)) return
    const text = this.asked[depth]
    const isHidden = depth === 0 && text?.startsWith("$") === true
    if (!isHidden) this.take(at.rest, kinds)
    if (text === undefined) return this.take(at.ends, kinds)
    if (text === "#" && depth === this.asked.length - 1) return this.everythingBelow(at, depth, kinds)
    const same = at.levels?.get(text)
    if (same !== undefined) this.filter(same, depth + 1, kinds)
    if (at.plus !== undefined && !isHidden) this.filter(at.plus, depth + 1, kinds)
    if (text === "+") return this.anyLevel(at, depth, kinds & denials)
    for (const [template, next] of at.personal ?? noLevels) {
      if (!beginsAlike(template, text) || this.client?.level(template) !== text) continue
      this.filter(next, depth + 1, isHidden && !template.startsWith("$") ? kinds & denials : kinds)
    }
  }

  /** The requested level is "+", so this finds denials with any text here. */
  private anyLevel(at: Level, depth: number, kinds: number): void {
    if (this.isDone(at, kinds)) return
    this.eachText(at, depth, kinds, (text, next) => {
      if (text === "+") return
      if (text === "#") {
        // For `{eq, "#"}`: "+/#" is as wide as "#", and "/+/#" is as wide as "/#".
        const asWide = at === this.root || at === this.root.levels?.get("")
        if (asWide && this.asked.length === depth + 2 && this.asked[depth + 1] === "#") this.take(next.ends, kinds)
      } else if (text === "" && this.asked.length === 1) this.take(next.ends, kinds) // "+" and "/#" share no topic, because no topic name is empty.
      else this.filter(next, depth + 1, kinds)
    })
  }

  /** The rest of the requested filter is "#". */
  private everythingBelow(at: Level, depth: number, kinds: number): void {
    // "/#" and "#" always match at least one level here, because no topic name is empty.
    const alwaysHasLevel = depth === 0 || (depth === 1 && this.asked[0] === "")
    if (alwaysHasLevel) this.take(at.plus?.rest, kinds)
    else this.take(at.ends, kinds & denials)
    this.take(at.levels?.get("#")?.ends, kinds)
    this.denialsBelow(at, depth, kinds & denials)
  }

  private denialsBelow(at: Level, depth: number, kinds: number): void {
    if (this.isDone(at, kinds)) return
    const below = (next: Level) => {
      this.take(next.ends, kinds)
      this.take(next.rest, kinds)
      this.denialsBelow(next, depth + 1, kinds)
    }
    if (at.plus !== undefined) below(at.plus)
    this.eachText(at, depth, kinds, (_, next) => below(next))
  }

  /** Visits the levels that a wildcard matches. */
  private eachText(at: Level, depth: number, kinds: number, visit: (text: string, next: Level) => void): void {
    at.levels?.forEach((next, text) => {
      if (!this.isDone(next, kinds) && (depth > 0 || !text.startsWith("$"))) visit(text, next)
    })
    at.personal?.forEach((next, template) => {
      const text = this.client?.level(template) ?? null
      if (text !== null && (depth > 0 || !text.startsWith("$"))) visit(text, next)
    })
  }
}

/** Returns false if no names can turn the template into the text. This is cheaper than inserting the names. */
const beginsAlike = (template: string, text: string): boolean => {
  for (let i = 0; i < template.length; i++) {
    const c = template.charCodeAt(i)
    if (c === 0x25) return true // "%"
    if (c !== text.charCodeAt(i)) return false
  }
  return true
}

const noLevels: ReadonlyMap<string, Level> = new Map()

const below = (levels: Map<string, Level>, text: string): Level => getOrInsert(levels, text, () => new Level())

/** The number of topics whose result is remembered for all clients, besides what each connection remembers. */
const rememberedTopics = 2_048

/** A generational cache. When the younger generation is full, the older one is dropped. */
class TopicCache {
  private young = new Map<string, RuleEntry | undefined>()
  private old = this.young

  clear(): void {
    if (this.young.size > 0) this.old = this.young = new Map()
  }

  get(topic: string, find: () => RuleEntry | undefined): RuleEntry | undefined {
    const young = this.young.get(topic)
    if (young !== undefined || this.young.has(topic)) return young
    const known = this.old.get(topic)
    const result = known !== undefined || this.old.has(topic) ? known : find()
    if (this.young.size >= rememberedTopics >> 1) {
      this.old = this.young
      this.young = new Map()
    }
    this.young.set(topic, result)
    return result
  }
}
