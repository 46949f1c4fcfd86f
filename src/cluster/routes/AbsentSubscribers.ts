// Knows for whom this node keeps messages while a peer is absent. It stops that for a filter whose sessions have all
// ended, or have the same filter on a living node now. It also names the subscriptions that share an outbox.
// A part of the cluster. Invariant: a filter is left out only while its node is dead, and only if all its holders are
// known. In any doubt the messages are kept.
import { isOfClient } from "../../config/sessionIds.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { RouteLevel } from "../../router/RemoteRoutes.ts"
import type { Route } from "../../router/Route.ts"
import { isWildcard } from "../../router/TopicTrie.ts"
import {
  type Bus,
  type BusPart,
  isRemoved,
  type MemberChange,
  type Members,
  type MembersListener,
  type Peer
} from "../Bus.ts"
import type { FilterHolder, HolderList, HolderLists } from "./HolderLists.ts"
import { everything, type RouteExchange } from "./RouteExchange.ts"
import type { SetVersion } from "./routeFrames.ts"

export interface AbsentSubscribersOptions {
  readonly bus: Bus
  readonly members: Pick<Members, "status">
  readonly routes: RouteExchange
  readonly lists: HolderLists
  /** The subscriptions of this node that get a peer's message on this topic. */
  readonly routesHere: (topicName: TopicName) => ReadonlyArray<Route>
  /** True if the cluster knows that this session has ended, and that its client has not returned to `node`. */
  readonly hasEnded: (holder: FilterHolder, node: string) => boolean
  /** Makes this node send the client's connection record on each new link, also after a restart. */
  readonly pinRecord: (clientId: string) => void
}

const checkMillis = 300
/** A link that carries nothing is closed long before this time, in ms. */
const doubtMillis = 30_000
/** How many subscriptions of a topic can count as busy, and how many filters the name of a share has. */
const mostFilters = 8

export class AbsentSubscribers implements BusPart, MembersListener {
  /** The topic of the latest message from a peer. Each tick takes it as a sample. */
  latestTopic: TopicName | undefined = undefined
  private readonly options: AbsentSubscribersOptions
  private sampled: ReadonlyArray<string> = []
  private checkAt = 0
  /** The peers whose lists may lack a holder. The doubt ends only if the peer has a link after this time. */
  private readonly doubtedUntil = new Map<string, number>()

  constructor(options: AbsentSubscribersOptions) {
    this.options = options
  }

  /** Names the subscriptions of a peer that match a topic. */
  subscriptionsOn(peer: string, topicName: TopicName): string {
    const { routes } = this.options
    const number = routes.numberOf(peer)
    const rows = routes.table.rowsOf(topicName.text)
    const filters = rows.flatMap(({ filter, node }) => node === number ? [filter] : [])
    if (routes.knows(peer)) return nameOf(filters)
    // After its start, this node keeps everything for the peer and knows only its listed filters.
    const listed = filters.filter((filter) => filter !== everything)
    if (listed.length > 0) return nameOf(listed)
    // The first level and the subscriptions of other nodes still tell most streams of messages apart.
    const others = [...rows.map(({ filter }) => filter), ...this.filtersHere(topicName)]
    const [level] = topicName.text.split("/", 1)
    return `(unknown) ${nameOf([`${level}/#`, ...others.filter((one) => one !== everything && isWildcard(one))])}`
  }

  /**
   * True if this node knows this version of a peer's routes, to which a session has moved. The version does not show a
   * new holder of a known filter. So the peer's list is in doubt until its frames have had time to arrive.
   */
  confirmsRoutes(peer: string, version: SetVersion): boolean {
    if (!this.options.routes.hasReached(peer, version)) return false
    this.keepAll(peer)
    this.doubtedUntil.set(peer, this.checkAt + doubtMillis)
    return true
  }

  tick(now: number): void {
    this.listBusyFilters()
    if (now < this.checkAt) return
    this.checkAt = now + checkMillis
    const { bus, lists, members, routes } = this.options
    for (const [peer, list] of lists.ofPeers) {
      if (bus.peers.has(peer) && now >= (this.doubtedUntil.get(peer) ?? Infinity)) this.doubtedUntil.delete(peer)
      if (members.status(peer) !== "dead" || bus.peers.has(peer) || this.doubtedUntil.has(peer)) continue
      routes.table.leaveOut(routes.numberOf(peer), this.unneededOf(peer, list))
    }
  }

  /** A filter is busy if it matches two samples in a row. */
  private listBusyFilters(): void {
    const { latestTopic, sampled } = this
    if (latestTopic === undefined) return
    this.latestTopic = undefined
    this.sampled = this.filtersHere(latestTopic)
    for (const filter of this.sampled) if (sampled.includes(filter)) this.options.lists.prefer(filter)
  }

  private filtersHere(topicName: TopicName): ReadonlyArray<string> {
    return this.options.routesHere(topicName).slice(0, mostFilters).map(({ topicFilter }) => topicFilter)
  }

  private unneededOf(peer: string, list: HolderList): ReadonlySet<string> {
    const { hasEnded, lists, pinRecord } = this.options
    const unneeded = new Set<string>()
    for (const [filter, holders] of list) {
      const here = lists.ownHolders(filter) ?? []
      // The other nodes have to learn that the session is here.
      if (holders.some((holder) => hasMoved(holder, here))) lists.prefer(filter)
      const living = [...here, ...this.holdersOnPeers(filter)]
      const isOver = (holder: FilterHolder) => hasMoved(holder, living) || hasEnded(holder, peer)
      if (holders.length === 0 || !holders.every(isOver)) continue
      unneeded.add(filter)
      // The peer may reach only this node. Without the connection records, its sessions would count skipped messages as
      // received.
      for (const { clientId } of holders) pinRecord(clientId)
    }
    return unneeded
  }

  /** Only counts peers that this node sends the filter's messages to. */
  private *holdersOnPeers(filter: string): IterableIterator<FilterHolder> {
    const { bus, lists, routes } = this.options
    for (const peer of bus.peers.keys()) {
      const holders = lists.ofPeers.get(peer)?.get(filter)
      if (holders === undefined) continue
      if (routes.table.levelOf(routes.numberOf(peer), filter) === RouteLevel.Durable) yield* holders
    }
  }

  private keepAll(peer: string): void {
    const { routes } = this.options
    routes.table.leaveOut(routes.numberOf(peer), new Set())
  }

  linkUp({ name }: Pick<Peer, "name">): void {
    this.keepAll(name)
    this.doubtedUntil.delete(name)
  }

  memberChanged(name: string, status: MemberChange): void {
    this.keepAll(name)
    if (isRemoved(status)) this.doubtedUntil.delete(name)
  }
}

/**
 * The two sessions of a client are merged when they meet. So the later one takes the messages for both. This does not
 * hold for a bridge: no connection record outdates its old session, which would count skipped messages as received.
 */
const hasMoved = ({ clientId, token }: FilterHolder, others: ReadonlyArray<FilterHolder>): boolean =>
  isOfClient(clientId) && others.some((other) => other.clientId === clientId && other.token > token)

const nameOf = (filters: ReadonlyArray<string>): string => [...new Set(filters)].sort().slice(0, mostFilters).join(", ")
