// The routes of all peers. It finds the peers that need a message on a topic. Plain code, owned by RouteExchange and read on
// the packet path. Filters without wildcards are in a hash table, filters with wildcards and shared groups are in
// tries. Invariant: a cached result is what `match` would compute now.
import { RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import type { SharedGroup } from "../../broker/router/SharedGroup.ts"
import { TopicTrie } from "../../broker/router/TopicTrie.ts"
import { hasWildcard, isSystemTopic, parseSharedFilter } from "../../mqtt/Topic.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { connectedOf, isGroupKey, membersOf } from "./routeRows.ts"
import { FilterHash, TopicHashTable } from "./TopicHashTable.ts"

export interface NodeMembers {
  readonly node: number
  /** The number of connected members. Above 16 it is not exact. */
  connected: number
  all: number
  state: number
  marked: boolean
  /** SharedPick uses this to take turns. */
  turn: number
}

/**
 * The number of members that a shared group has on each other node. SharedPick uses it to choose a node.
 * Invariant: a group lists only nodes that have a member or a backlog.
 */
export class RemoteGroup {
  readonly key: string
  readonly filter: string
  readonly nodes: Array<NodeMembers> = []
  /** The members of this node. Undefined: there are none. */
  local: SharedGroup | undefined = undefined
  /** Like `turn`, for the members of this node. */
  readonly ownTurn = { turn: 0 }
  /** The node that SharedPick prefers with the strategy "sticky". -1: this node. */
  favourite: number | undefined = undefined

  constructor(key: string, filter: string) {
    this.key = key
    this.filter = filter
  }

  get isEmpty(): boolean {
    return this.nodes.length === 0
  }

  unmark(node: number): void {
    for (const one of this.nodes) if (one.node === node) one.marked = false
  }

  /** Returns the former state. */
  set(node: number, state: number, marked: boolean): number {
    const position = this.nodes.findIndex((one) => one.node === node)
    const known = this.nodes[position]
    const before = known?.state ?? 0
    if (state === 0) {
      if (known !== undefined) this.nodes.splice(position, 1)
      if (this.favourite === node) this.favourite = undefined
    } else if (known !== undefined) {
      known.connected = connectedOf(state)
      known.all = membersOf(state)
      known.state = state
      known.marked = marked
    } else {
      this.nodes.push({ node, connected: connectedOf(state), all: membersOf(state), state, marked, turn: 0 })
    }
    return before
  }
}

/**
 * One node that has a filter with wildcards. The nodes of a filter form a linked list, which is short because a cluster
 * has tens of nodes.
 */
interface WildcardRoute {
  readonly filter: string
  node: number
  level: number
  marked: boolean
  next: WildcardRoute | undefined
}

export interface RemoteRow {
  readonly node: number
  readonly level: number
  readonly filter: string
}

interface GroupsOfFilter {
  groups: ReadonlyArray<RemoteGroup>
}

export class RemoteMatches {
  /** The numbers of the nodes, each once, and the highest level of their matching filters. The arrays never change. */
  readonly nodes: ReadonlyArray<number>
  readonly levels: ReadonlyArray<RouteLevel>
  readonly groups: ReadonlyArray<RemoteGroup>
  /** The number of the node, if only one node and no shared group gets the message. Otherwise -1. */
  readonly only: number
  /** The table that made this result. Undefined: the result is not valid any more. */
  table: RemoteTable | undefined

  constructor(
    table: RemoteTable,
    nodes: ReadonlyArray<number>,
    levels: ReadonlyArray<RouteLevel>,
    groups: ReadonlyArray<RemoteGroup>
  ) {
    this.table = table
    this.nodes = nodes
    this.levels = levels
    this.groups = groups
    this.only = nodes.length === 1 && groups.length === 0 ? nodes[0] ?? -1 : -1
  }
}

const noNumbers: ReadonlyArray<number> = []
const noLevels: ReadonlyArray<RouteLevel> = []
const noGroups: ReadonlyArray<RemoteGroup> = []
/**
 * This bit is added to the number of a node. It marks rows that the node has removed. Such rows stay in use until it is
 * known whether their sessions have moved to another node.
 */
const formerly = 1 << 23
/** How many different sets of nodes are kept for reuse. */
const maxSets = 4_096

interface RemoteTableOptions {
  readonly topicCache?: number | undefined
  /** True if a group with this matching filter does not get the topic (router/hiddenTopics.ts). */
  readonly hides?: (filter: string, topic: string) => boolean
  /** Called when a group appears, and when it is gone. */
  readonly onGroup?: (group: RemoteGroup, there: boolean) => void
  /** Called when the members of a group on some node have changed. */
  readonly onMembers?: (group: RemoteGroup) => void
}

export class RemoteTable {
  private readonly exact = new TopicHashTable()
  private readonly hash = new FilterHash()
  private readonly wildcards = new TopicTrie<WildcardRoute>()
  private readonly groupsByFilter = new TopicTrie<GroupsOfFilter>()
  private readonly groupsByKey = new Map<string, RemoteGroup>()
  private readonly cache = new Map<string, RemoteMatches>()
  private readonly topicCache: number
  private oldest: IterableIterator<string> | undefined = undefined
  private wildcardRoutes = 0
  private groupRoutes = 0
  /**
   * How many rows about `$SYS` each node has. It may be too high, because a sweep removes rows without knowing their
   * filters.
   */
  private readonly systemRoutes = new Map<number, number>()
  private readonly sets = new Map<string, ReadonlyArray<number>>()
  private readonly foundWildcards: Array<WildcardRoute> = []
  private readonly foundGroups: Array<GroupsOfFilter> = []
  /** By node, the filters that `match` leaves out. */
  private readonly unneeded = new Map<number, ReadonlySet<string>>()
  private readonly options: RemoteTableOptions

  constructor(options: RemoteTableOptions = {}) {
    this.options = options
    this.topicCache = options.topicCache ?? 65_536
  }

  /** The number of rows of all peers. */
  get size(): number {
    return this.exact.size + this.wildcardRoutes + this.groupRoutes
  }

  /** True if some node may have a filter under `$SYS`. */
  get wantsSystem(): boolean {
    return this.systemRoutes.size > 0
  }

  group(key: string): RemoteGroup | undefined {
    return this.groupsByKey.get(key)
  }

  /** The keys of the shared groups that have a member on this node. */
  groupsOf(node: number): ReadonlyArray<string> {
    const hasMember = ({ nodes }: RemoteGroup) => nodes.some((one) => one.node === node && one.all > 0)
    return [...this.groupsByKey.values()].filter(hasMember).map(({ key }) => key)
  }

  /**
   * Sets the state of a row and returns the former one. State 0 removes the row. `marked` rows belong to a complete set
   * that is arriving.
   */
  set(node: number, key: string, state: number, marked = false): number {
    if (isGroupKey(key)) return this.setGroup(node, key, state, marked)
    const before = hasWildcard(key)
      ? this.setWildcard(node, key, state, marked)
      : this.setExact(node, key, state, marked)
    if (before !== state) {
      this.changed(key)
      this.countSystem(node, key, before, state)
    }
    return before
  }

  /** No session on the node needs the messages of these filters any more. The rows stay, but they match nothing. */
  leaveOut(node: number, filters: ReadonlySet<string>): void {
    const before = this.unneeded.get(node) ?? new Set<string>()
    if (filters.size === 0) this.unneeded.delete(node)
    else this.unneeded.set(node, filters)
    for (const filter of [...before, ...filters]) if (before.has(filter) !== filters.has(filter)) this.changed(filter)
  }

  /** The node has removed the filter, but it still gets matching messages until `release`. */
  keep(node: number, filter: string): void {
    this.set(node | formerly, filter, RouteLevel.Durable)
  }

  /** Like `keep`, for all unmarked filters of the node's durable sessions. O(all routes). */
  keepUnmarked(node: number): void {
    const former = node | formerly
    this.exact.give(node, RouteLevel.Durable, former)
    for (const route of this.wildcardsOf(node)) {
      if (route.marked || route.level !== RouteLevel.Durable) continue
      route.node = former
      this.countSystem(node, route.filter, route.level, 0)
      this.countSystem(former, route.filter, 0, route.level)
    }
    this.forgetAll()
  }

  release(node: number): void {
    this.sweep(node | formerly, true)
  }

  private countSystem(node: number, filter: string, before: number, state: number): void {
    if (!isSystemTopic(filter) || (before === 0) === (state === 0)) return
    const count = (this.systemRoutes.get(node) ?? 0) + (state === 0 ? -1 : 1)
    if (count > 0) this.systemRoutes.set(node, count)
    else this.systemRoutes.delete(node)
  }

  unmark(node: number): void {
    this.exact.unmark(node)
    for (const route of this.wildcardsOf(node)) route.marked = false
    for (const group of this.groupsByKey.values()) group.unmark(node)
  }

  /** Removes the rows of a node that have no mark, or with `all` every row of the node. O(all routes). */
  sweep(node: number, all: boolean): void {
    let gone = this.exact.sweep(node, all)
    const wildcards = this.wildcardsOf(node).filter(({ marked }) => all || !marked)
    for (const { filter } of wildcards) this.countSystem(node, filter, this.setWildcard(node, filter, 0, false), 0)
    gone += wildcards.length
    for (const group of [...this.groupsByKey.values()]) {
      const members = group.nodes.find((one) => one.node === node)
      if (members !== undefined && (all || !members.marked)) this.setGroup(node, group.key, 0, false)
    }
    if (all) this.systemRoutes.delete(node)
    if (gone > 0) this.forgetAll()
  }

  private wildcardsOf(node: number): ReadonlyArray<WildcardRoute> {
    const routes: Array<WildcardRoute> = []
    for (const filter of this.wildcards.filters()) {
      for (let route = this.wildcards.get(filter); route !== undefined; route = route.next) {
        if (route.node === node) {
          routes.push(route)
        }
      }
    }
    return routes
  }

  /** Like `match`, but takes only two reads if the topic still has a valid result. */
  matchName(topicName: TopicName): RemoteMatches {
    const memo = topicName.remote
    // Only results that this class has made refer to this table.
    if (memo !== undefined && memo.table === this) return memo as RemoteMatches
    const result = this.match(topicName.text)
    topicName.remote = result
    return result
  }

  match(topic: string): RemoteMatches {
    const known = this.cache.get(topic)
    if (known !== undefined) return known
    const result = this.compute(topic)
    if (this.cache.size >= this.topicCache) this.forgetOldest()
    this.cache.set(topic, result)
    return result
  }

  /** Returns the level of a node's filter, or 0 if the node does not have it. */
  levelOf(node: number, filter: string): number {
    let found = 0
    if (hasWildcard(filter)) {
      for (let route = this.wildcards.get(filter); route !== undefined; route = route.next) {
        if (route.node === node) found = route.level
      }
    } else {
      this.hash.of(filter)
      this.exact.each(this.hash, (row, level) => found = row === node ? level : found)
    }
    return found
  }

  /** Returns the rows of all nodes that match a topic, without shared groups. Nothing is cached. */
  rowsOf(topic: string): ReadonlyArray<RemoteRow> {
    const rows: Array<RemoteRow> = []
    this.eachRow(topic, (node, level, filter) => rows.push({ node, level, filter }))
    return rows
  }

  private eachRow(topic: string, take: (node: number, level: number, filter: string) => void): void {
    this.hash.of(topic)
    this.exact.each(this.hash, (row, level) => take(row & ~formerly, level, topic))
    const { foundWildcards } = this
    foundWildcards.length = 0
    this.wildcards.match(topic, foundWildcards)
    for (const first of foundWildcards) {
      for (let route: WildcardRoute | undefined = first; route !== undefined; route = route.next) {
        take(route.node & ~formerly, route.level, route.filter)
      }
    }
    foundWildcards.length = 0
  }

  private setExact(node: number, filter: string, state: number, marked: boolean): number {
    this.hash.of(filter)
    return state === 0 ? this.exact.delete(this.hash, node) : this.exact.set(this.hash, node, state, marked)
  }

  private setWildcard(node: number, filter: string, level: number, marked: boolean): number {
    const first = this.wildcards.get(filter)
    let previous: WildcardRoute | undefined
    let route = first
    while (route !== undefined && route.node !== node) {
      previous = route
      route = route.next
    }
    const before = route?.level ?? 0
    if (level === 0) {
      if (route === undefined) return 0
      this.wildcardRoutes--
      if (previous !== undefined) previous.next = route.next
      else if (route.next !== undefined) this.wildcards.set(filter, route.next)
      else this.wildcards.delete(filter)
    } else if (route !== undefined) {
      route.level = level
      route.marked = marked
    } else {
      this.wildcards.set(filter, { filter, node, level, marked, next: first })
      this.wildcardRoutes++
    }
    return before
  }

  private setGroup(node: number, key: string, state: number, marked: boolean): number {
    let group = this.groupsByKey.get(key)
    if (group === undefined) {
      if (state === 0) return 0
      const parsed = parseSharedFilter(key)
      if (parsed?.group === undefined) return 0
      group = new RemoteGroup(key, parsed.filter)
      this.groupsByKey.set(key, group)
      const of = this.groupsByFilter.get(parsed.filter)
      if (of === undefined) this.groupsByFilter.set(parsed.filter, { groups: [group] })
      else of.groups = [...of.groups, group]
      this.changed(parsed.filter)
      this.options.onGroup?.(group, true)
    }
    const before = group.set(node, state, marked)
    if (before === 0 && state !== 0) this.groupRoutes++
    if (before !== 0 && state === 0) this.groupRoutes--
    this.countSystem(node, group.filter, before, state)
    if (group.isEmpty) this.removeGroup(group)
    if (before !== state) this.options.onMembers?.(group)
    return before
  }

  private removeGroup(group: RemoteGroup): void {
    const { filter, key } = group
    this.groupsByKey.delete(key)
    const of = this.groupsByFilter.get(filter)
    if (of !== undefined) {
      of.groups = of.groups.filter((one) => one !== group)
      if (of.groups.length === 0) this.groupsByFilter.delete(filter)
    }
    this.changed(filter)
    this.options.onGroup?.(group, false)
  }

  private changed(filter: string): void {
    if (hasWildcard(filter)) return this.forgetAll()
    this.forget(filter)
  }

  private forget(topic: string): void {
    const result = this.cache.get(topic)
    if (result === undefined) return
    result.table = undefined
    this.cache.delete(topic)
  }

  private forgetAll(): void {
    if (this.cache.size === 0) return
    for (const result of this.cache.values()) result.table = undefined
    this.cache.clear()
    this.oldest = undefined
  }

  /** A Map keeps the order of insertion, so the iterator continues where it stopped. */
  private forgetOldest(): void {
    let next = (this.oldest ??= this.cache.keys()).next()
    if (next.done === true) next = (this.oldest = this.cache.keys()).next()
    if (next.done !== true) this.forget(next.value)
  }

  private compute(topic: string): RemoteMatches {
    const nodes: Array<number> = []
    const levels: Array<RouteLevel> = []
    this.eachRow(topic, (node, level, filter) => {
      if (this.unneeded.get(node)?.has(filter) === true) return
      const position = nodes.indexOf(node)
      if (position < 0) {
        nodes.push(node)
        levels.push(level as RouteLevel)
      } else if ((levels[position] ?? 0) < level) levels[position] = level as RouteLevel
    })
    const { foundGroups } = this
    let groups = noGroups
    if (this.groupsByKey.size > 0) {
      foundGroups.length = 0
      this.groupsByFilter.match(topic, foundGroups)
      for (const of of foundGroups) groups = groups.length === 0 ? of.groups : [...groups, ...of.groups]
      foundGroups.length = 0
      if (topic.includes("/$")) groups = groups.filter(({ filter }) => this.options.hides?.(filter, topic) !== true)
    }
    return nodes.length === 0
      ? new RemoteMatches(this, noNumbers, noLevels, groups)
      : new RemoteMatches(this, this.interned(nodes), levels, groups)
  }

  /**
   * Returns the same array for the same nodes, so that messages of different topics for the same nodes can be sent
   * together.
   */
  private interned(nodes: ReadonlyArray<number>): ReadonlyArray<number> {
    const key = nodes.join()
    const known = this.sets.get(key)
    if (known !== undefined) return known
    if (this.sets.size >= maxSets) this.sets.clear()
    this.sets.set(key, nodes)
    return nodes
  }
}
