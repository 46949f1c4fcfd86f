// All subscriptions of this node by topic filter, and a cache of recent results by topic. Plain code, owned by the
// Router: only the Router changes it, but any part may read it. Invariant: a cached result whose `table` is this table
// is what `match` would compute now.
//
// A change of a filter without wildcards invalidates the result for one topic. A change of a filter with wildcards
// invalidates all results. The cache is bounded. So invalidating results never costs more than computing them did.
import { sumOf } from "../../base/std/collections.ts"
import { fitsGlob } from "../../base/std/text.ts"
import { isOfClient, isOfTenant, shownId } from "../../config/sessionIds.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { hasWildcard, isSystemTopic, parseSharedFilter } from "../../mqtt/Topic.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { FilterSubscribers } from "./FilterSubscribers.ts"
import { hidingTenant, tenantOfUnnamedSystem } from "./hiddenTopics.ts"
import { Matches, noGroups, noRoutes } from "./Matches.ts"
import { noQueues, type Queues } from "./Queues.ts"
import { noRemoteRoutes, type RemoteRoutes, RouteLevel } from "./RemoteRoutes.ts"
import { type Overlap, Route, type Subscriber } from "./Route.ts"
import { type Random, SharedGroup } from "./SharedGroup.ts"
import type { Subscription } from "./Subscription.ts"
import { TopicTrie } from "./TopicTrie.ts"

export interface RouteTableOptions {
  readonly strategy?: SharedStrategy
  /** `router.copy_per_subscription` */
  readonly copyPerSubscription?: ReadonlyArray<string>
  readonly random?: Random
  /**
   * How many topics the cache holds. When it is full, the oldest result is removed. A result takes about 200 bytes.
   */
  readonly topicCache?: number
  readonly remote?: RemoteRoutes
  readonly queues?: Queues
  /** Says whether there is a tenant of this name. */
  readonly isTenant?: (name: string) => boolean
  /** Called with the cost of a result that was not in the cache: the nodes visited plus the subscriptions found. */
  readonly spend?: (visits: number) => void
}

export interface FilterUse {
  readonly subscribers: number
  /** The members of all shared groups of this filter. */
  readonly sharedSubscribers: number
  /** One of the subscriptions. It stays the same until a subscription of this filter ends. */
  readonly first: Route | undefined
}

export class RouteTable {
  private strategy: SharedStrategy
  /** The patterns of the client ids that get copies, split at their stars. */
  private copyPatterns: ReadonlyArray<ReadonlyArray<string>> = []
  private readonly random: Random
  private readonly queues: Queues
  private readonly topicCache: number
  private readonly spend: ((visits: number) => void) | undefined
  private readonly isTenant: ((name: string) => boolean) | undefined
  /** Gets a call for each filter and each group that changes. */
  remote: RemoteRoutes
  private readonly trie = new TopicTrie<Leaf>()
  /** A session may have both "$local/a" and "a". They match the same topics but are two subscriptions. */
  private readonly localTrie = new TopicTrie<Leaf>()
  private readonly cache = new Map<string, Matches>()
  private oldest: IterableIterator<string> | undefined = undefined
  private readonly found: Array<Leaf> = []
  private readonly memberships = new Tally<Subscriber>()
  private subscriptions = 0
  private clientSubscriptions = 0
  private sharedSubscriptions = 0
  private systemSubscriptions = 0

  constructor(options: RouteTableOptions = {}) {
    this.strategy = options.strategy ?? "round_robin"
    this.random = options.random ?? Math.random
    this.queues = options.queues ?? noQueues
    this.topicCache = Math.max(1, options.topicCache ?? 65_536)
    this.remote = options.remote ?? noRemoteRoutes
    this.spend = options.spend
    this.isTenant = options.isTenant
    this.changeCopyPatterns(options.copyPerSubscription ?? [])
  }

  changeCopyPatterns(patterns: ReadonlyArray<string>): void {
    this.copyPatterns = patterns.map((pattern) => pattern.split("*"))
    this.forgetAll()
  }

  /** True if this session gets a copy of a message for each Subscription Identifier. */
  getsCopies(sessionId: string): boolean {
    const clientId = shownId(sessionId)
    return isOfClient(sessionId) && this.copyPatterns.some((parts) => fitsGlob(parts, clientId))
  }

  private readonly merge = (routes: Overlap): Route => {
    const hasIdentifier = routes.some((route) => route.subscriptionIdentifiers !== undefined)
    return hasIdentifier && this.getsCopies(routes[0].subscriber.clientId)
      ? Route.withCopies(routes)
      : Route.merge(routes)
  }

  changeStrategy(strategy: SharedStrategy): void {
    if (strategy === this.strategy) return
    this.strategy = strategy
    for (const group of this.sharedGroups()) group.strategy = strategy
  }

  /** The number of subscriptions, including shared ones. */
  get size(): number {
    return this.subscriptions
  }

  get clientSize(): number {
    return this.clientSubscriptions
  }

  get sharedSize(): number {
    return this.sharedSubscriptions
  }

  /** True if there is a subscription to topics under `$SYS`. */
  get wantsSystem(): boolean {
    return this.systemSubscriptions > 0
  }

  /** The number of different filters that have subscriptions. */
  get filterCount(): number {
    return this.trie.size + this.localTrie.size
  }

  /** The filters that other nodes have to know: all except those of "$local/" subscriptions. */
  filters(): IterableIterator<string> {
    return this.trie.filters()
  }

  /**
   * Returns what the normal subscriptions of a filter need from other nodes. 0: there are none. If there are many, it
   * returns the highest level without reading them.
   */
  levelOf(filter: string): RouteLevel | 0 {
    const leaf = this.trie.get(filter)
    if (leaf === undefined) return 0
    if (leaf instanceof Route) return levelOf(leaf)
    if (leaf.size > searched) return RouteLevel.Durable
    return leaf.routes.reduce<RouteLevel | 0>((level, route) => Math.max(level, levelOf(route)) as RouteLevel, 0)
  }

  /** The sessions for which `levelOf` a filter is Durable. Undefined: it has more than `most` subscribers. */
  durableSubscribers(filter: string, most: number): ReadonlyArray<Subscriber> | undefined {
    const leaf = this.trie.get(filter)
    if (leaf instanceof FilterSubscribers && leaf.size > most) return undefined
    const routes = leaf instanceof Route ? [leaf] : leaf?.routes ?? noRoutes
    return routes.filter((route) => levelOf(route) === RouteLevel.Durable).map(({ subscriber }) => subscriber)
  }

  /** Counts the subscribers of one filter, without its prefixes. Undefined: there are none. */
  useOf(filter: string, local: boolean): FilterUse | undefined {
    const leaf = (local ? this.localTrie : this.trie).get(filter)
    if (leaf === undefined) return undefined
    if (leaf instanceof Route) return { subscribers: 1, sharedSubscribers: 0, first: leaf }
    const { groups, routes } = leaf
    const sharedSubscribers = sumOf(groups, ({ size }) => size)
    return { subscribers: routes.length, sharedSubscribers, first: routes[0] ?? groups[0]?.routes[0] }
  }

  /** The shared groups that other nodes have to know. */
  *sharedGroups(): IterableIterator<SharedGroup> {
    for (const filter of this.trie.filters()) {
      const leaf = this.trie.get(filter)
      if (leaf instanceof FilterSubscribers) yield* leaf.groups
    }
  }

  /**
   * Returns the subscribers of a topic. This takes two reads if the topic still has a valid result from an earlier
   * call.
   */
  match(topicName: TopicName): Matches {
    const memo = topicName.route
    if (memo instanceof Matches && memo.table === this) return memo
    let matches = this.cache.get(topicName.text)
    if (matches === undefined) {
      matches = this.compute(topicName.text)
      if (this.cache.size >= this.topicCache) this.forgetOldest()
      this.cache.set(topicName.text, matches)
    }
    topicName.route = matches
    return matches
  }

  /** Says for each subscription whether it existed before. If it did, its options are replaced [MQTT-3.8.4-3]. */
  subscribe(subscriber: Subscriber, subscriptions: ReadonlyArray<Subscription>): Array<boolean> {
    const existed: Array<boolean> = []
    for (const subscription of subscriptions) existed.push(this.add(subscriber, subscription))
    return existed
  }

  /**
   * Takes the filters as the client wrote them, and says for each whether it existed. Later messages do not match a
   * removed filter [MQTT-3.10.4-2] [MQTT5-3.10.4-2].
   */
  unsubscribe(subscriber: Subscriber, topicFilters: Iterable<string>): Array<boolean> {
    const existed: Array<boolean> = []
    for (const topicFilter of topicFilters) existed.push(this.remove(subscriber, topicFilter))
    return existed
  }

  /** Returns the group of a shared filter, which is written as the client wrote it. */
  share(topicFilter: string): SharedGroup | undefined {
    const parsed = parseSharedFilter(topicFilter)
    if (parsed?.group === undefined) return undefined
    const leaf = (parsed.local ? this.localTrie : this.trie).get(parsed.filter)
    return leaf instanceof FilterSubscribers ? leaf.group(parsed.group) : undefined
  }

  /** Called when another table replaces this one. Invalidates all its results. */
  retire(): void {
    this.forgetAll()
  }

  private add(subscriber: Subscriber, subscription: Subscription): boolean {
    const { filter, group, local, stream, topicFilter } = subscription
    // It may replace a subscription from the time when the prefix had no meaning.
    if (stream !== undefined) return this.remove(subscriber, topicFilter)
    const trie = local ? this.localTrie : this.trie
    if (group !== undefined) return this.join(trie, trie.get(filter), group, subscriber, subscription)
    const route = Route.of(subscriber, subscription, undefined)
    const leaf = trie.set(filter, route, true)
    let existed = false
    if (leaf instanceof FilterSubscribers) {
      const position = leaf.positionOf(subscriber)
      existed = position >= 0
      if (!existed) leaf.add(route)
      else if (leaf.routeAt(position)?.equals(route)) return true
      else leaf.replace(position, route)
    } else if (leaf?.subscriber === subscriber) {
      if (leaf.equals(route)) return true
      existed = true
      trie.set(filter, route)
    } else if (leaf !== undefined) widen(trie, filter, leaf).add(route)
    if (!existed) this.count(subscriber, filter, 1)
    this.changed(filter)
    if (!local) this.remote.changed(filter)
    return existed
  }

  private join(
    trie: TopicTrie<Leaf>,
    leaf: Leaf | undefined,
    name: string,
    subscriber: Subscriber,
    subscription: Subscription
  ): boolean {
    const { filter, local } = subscription
    const several = leaf instanceof FilterSubscribers ? leaf : widen(trie, filter, leaf)
    let group = several.group(name)
    if (group === undefined) {
      const { memberships, queues, random, strategy } = this
      group = new SharedGroup(name, filter, { strategy, random, queues, memberships, isLocal: local })
      several.addGroup(group)
      this.changed(filter)
    }
    // Results contain the group and not its members, so they stay valid when members join or leave.
    const existed = group.join(subscriber, subscription)
    if (!existed) {
      this.count(subscriber, filter, 1)
      this.sharedSubscriptions++
      if (!local) this.remote.groupChanged(group)
    }
    return existed
  }

  private remove(subscriber: Subscriber, topicFilter: string): boolean {
    const parsed = topicFilter.startsWith("$") ? parseSharedFilter(topicFilter) : undefined
    const filter = parsed?.filter ?? topicFilter
    const local = parsed?.local ?? false
    const trie = local ? this.localTrie : this.trie
    const leaf = trie.get(filter)
    if (leaf === undefined) return false
    if (parsed?.group !== undefined) {
      const group = leaf instanceof FilterSubscribers ? leaf.group(parsed.group) : undefined
      if (!(leaf instanceof FilterSubscribers) || group === undefined || !group.leave(subscriber)) return false
      this.sharedSubscriptions--
      this.count(subscriber, filter, -1)
      if (!local) this.remote.groupChanged(group)
      if (group.size > 0) return true
      leaf.removeGroup(group)
    } else if (leaf instanceof Route) {
      if (leaf.subscriber !== subscriber) return false
      leaf.release()
      this.count(subscriber, filter, -1)
    } else {
      const position = leaf.positionOf(subscriber)
      if (position < 0) return false
      leaf.remove(position)
      this.count(subscriber, filter, -1)
    }
    if (leaf instanceof Route || leaf.isEmpty) trie.delete(filter)
    this.changed(filter)
    if (!local && parsed?.group === undefined) this.remote.changed(filter)
    return true
  }

  private count(subscriber: Subscriber, filter: string, more: 1 | -1): void {
    if (isOfClient(subscriber.clientId)) this.clientSubscriptions += more
    this.subscriptions += more
    if (isSystemTopic(filter)) this.systemSubscriptions += more
  }

  private changed(filter: string): void {
    if (this.cache.size === 0) return
    if (hasWildcard(filter)) {
      this.forgetAll()
      return
    }
    const matches = this.cache.get(filter)
    if (matches === undefined) return
    matches.invalidate()
    this.cache.delete(filter)
  }

  private forgetAll(): void {
    if (this.cache.size === 0) return
    for (const matches of this.cache.values()) matches.invalidate()
    this.cache.clear()
    this.oldest = undefined
  }

  /** The iterator continues where it stopped, because a Map keeps the order of insertion. It skips deleted entries. */
  private forgetOldest(): void {
    let next = (this.oldest ??= this.cache.keys()).next()
    if (next.done === true) next = (this.oldest = this.cache.keys()).next()
    if (next.done === true) return
    this.cache.get(next.value)?.invalidate()
    this.cache.delete(next.value)
  }

  /** True if a group with this matching filter does not get the topic, because it begins with "$" for a tenant. */
  hides(filter: string, topic: string): boolean {
    return this.exists(hidingTenant(filter, topic)) || this.exists(tenantOfUnnamedSystem(filter, topic))
  }

  private exists(tenant: string | undefined): boolean {
    return tenant !== undefined && this.isTenant?.(tenant) === true
  }

  /** A group whose filter hides the topic belongs to the tenant, whoever its members are. */
  private collect(trie: TopicTrie<Leaf>, topic: string): void {
    const { found } = this
    const before = found.length
    trie.match(topic, found)
    if (found.length === before || !topic.includes("/$")) return
    for (const leaf of found.splice(before)) {
      const filter = filterOf(leaf)
      if (this.exists(tenantOfUnnamedSystem(filter, topic))) continue
      if (!this.exists(hidingTenant(filter, topic))) {
        found.push(leaf)
        continue
      }
      for (const route of leaf instanceof Route ? [leaf] : leaf.routes) {
        if (!isOfTenant(route.subscriber.clientId)) found.push(route)
      }
    }
  }

  private compute(topic: string): Matches {
    const { found, localTrie, trie } = this
    const before = trie.visits + localTrie.visits
    found.length = 0
    this.collect(trie, topic)
    const notLocal = found.length
    if (localTrie.size > 0) this.collect(localTrie, topic)
    this.spend?.(trie.visits + localTrie.visits - before + found.length)
    if (found.length === 0) return new Matches(noRoutes, noGroups, this)
    const only = found.length === 1 ? found[0] : undefined
    const matches = only === undefined
      ? new Matches(mergedRoutes(found, this.merge), groupsOf(found), this)
      : only instanceof Route
      ? new Matches([only], noGroups, this)
      : new Matches(only.handOut(), only.groups, this)
    if (found.length > notLocal) matches.forwardedRoutes = mergedRoutes(found.slice(0, notLocal), this.merge)
    found.length = 0
    return matches
  }
}

/** Gives the filter room for several subscribers and groups. It keeps its only route, if it has one. */
const widen = (trie: TopicTrie<Leaf>, filter: string, only: Route | undefined): FilterSubscribers => {
  const several = new FilterSubscribers()
  if (only !== undefined) several.add(only)
  trie.set(filter, several)
  return several
}

const filterOf = (leaf: Leaf): string => {
  const route = leaf instanceof Route ? leaf : leaf.routes[0] ?? leaf.groups[0]?.routes[0]
  return parseSharedFilter(route?.topicFilter ?? "")?.filter ?? ""
}

/** Returns what one subscription needs from other nodes. */
const levelOf = ({ qos, subscriber }: Route): RouteLevel =>
  qos === 0 ? RouteLevel.QoS0 : (subscriber.durable ?? null) === null ? RouteLevel.Assured : RouteLevel.Durable

// --- overlapping filters ---------------------------------------------------------------------------------------------
// Makes the result for a topic that several filters match: one route for each subscriber, and all shared groups. Used
// by the RouteTable. The cost is linear in the number of routes and groups, even if one client has thousands of
// overlapping filters.

/** The subscribers of one filter. Most filters have one subscriber and no group. Then this is only the route. */
type Leaf = Route | FilterSubscribers

/** Up to this many routes are searched one by one for a subscriber. */
const searched = 16

const groupsOf = (found: ReadonlyArray<Leaf>): ReadonlyArray<SharedGroup> => {
  let groups: Array<SharedGroup> | undefined
  for (const leaf of found) {
    if (leaf instanceof Route) continue
    for (const group of leaf.groups) (groups ??= []).push(group)
  }
  return groups ?? noGroups
}

/**
 * One route per subscriber [MQTT-3.3.5-1]. The filter with the most subscribers is the base. The subscribers of the
 * other filters are merged into a copy of it. If the others have none, the base itself is returned.
 */
const mergedRoutes = (found: ReadonlyArray<Leaf>, merge: (routes: Overlap) => Route): ReadonlyArray<Route> => {
  let base: FilterSubscribers | undefined
  for (const leaf of found) {
    if (!(leaf instanceof Route) && leaf.size > (base?.size ?? 0)) base = leaf
  }
  let merged: Array<Route> | undefined
  let added: Map<Subscriber, number> | undefined
  /** All routes of subscribers that have several, by position. Each subscriber's routes are merged once, at the end. */
  let overlaps: Map<number, [Route, ...Array<Route>]> | undefined
  const baseCount = base?.size ?? 0
  const take = (route: Route): void => {
    merged ??= base === undefined ? [] : base.routes.slice()
    let position = -1
    if (merged.length <= searched) {
      position = merged.findIndex((other) => other.subscriber === route.subscriber)
    } else {
      if (added === undefined) {
        added = new Map()
        for (let index = baseCount; index < merged.length; index++) {
          const other = merged[index]
          if (other !== undefined) added.set(other.subscriber, index)
        }
      }
      position = added.get(route.subscriber) ?? base?.positionOf(route.subscriber) ?? -1
    }
    const other = merged[position]
    if (other === undefined) {
      added?.set(route.subscriber, merged.length)
      merged.push(route)
      return
    }
    const several = (overlaps ??= new Map()).get(position)
    if (several === undefined) overlaps.set(position, [other, route])
    else several.push(route)
  }
  for (const leaf of found) {
    if (leaf === base) continue
    if (leaf instanceof Route) take(leaf)
    else for (const route of leaf.routes) take(route)
  }
  if (merged === undefined) return base?.handOut() ?? noRoutes
  for (const [position, routes] of overlaps ?? []) merged[position] = merge(routes)
  return merged
}
