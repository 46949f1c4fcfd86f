// Knows for whom this node keeps messages while a peer is absent. It stops that for a filter whose sessions have all
// ended, or have the same filter on a living node now. It also names the subscriptions that share an outbox.
// A part of the cluster. Invariant: a filter is left out only while its node is dead, and only if all its holders are
// known. In any doubt the messages are kept.
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../base/std/collections.ts"
import { RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import type { Route } from "../../broker/router/Route.ts"
import { isOfClient } from "../../config/sessionIds.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import type { Journal } from "../../store/Journal.ts"
import {
  type Bus,
  type BusPart,
  FrameKind,
  type MemberChange,
  type Members,
  type MembersListener,
  type Peer
} from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { everything, type RouteExchange } from "./RouteExchange.ts"
import type { SetVersion } from "./routeRows.ts"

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
const maxFilters = 8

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
    return `(unknown) ${nameOf([`${level}/#`, ...others.filter((one) => one !== everything && hasWildcard(one))])}`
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
    return this.options.routesHere(topicName).slice(0, maxFilters).map(({ topicFilter }) => topicFilter)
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
    if (status === "left" || status === "forgotten") this.doubtedUntil.delete(name)
  }
}

/**
 * The two sessions of a client are merged when they meet. So the later one takes the messages for both. This does not
 * hold for a bridge: no connection record outdates its old session, which would count skipped messages as received.
 */
const hasMoved = ({ clientId, token }: FilterHolder, others: ReadonlyArray<FilterHolder>): boolean =>
  isOfClient(clientId) && others.some((other) => other.clientId === clientId && other.token > token)

const nameOf = (filters: ReadonlyArray<string>): string => [...new Set(filters)].sort().slice(0, maxFilters).join(", ")

interface FilterHolder {
  readonly clientId: string
  /** The token of the session's connection when the filter was listed. */
  readonly token: number
}

/** The holders by filter. A filter has none if they are too many, or not known. */
type HolderList = ReadonlyMap<string, ReadonlyArray<FilterHolder>>

interface HolderListsOptions {
  readonly bus: Bus
  readonly journal: Pick<Journal, "awaitedBatch" | "committed" | "deleteRecordLazily" | "putRecordLazily" | "wait">
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** The durable sessions of this node that have the filter. Undefined: it has more than `most` subscribers. */
  readonly holdersOf: (filter: string, most: number) => ReadonlyArray<FilterHolder> | undefined
}

/** The kind of the records that name the listed filters of peers. After a restart they tell the subscriptions apart. */
export const listedKind = "cluster_listed_filter"

/** Filters without wildcards take only the first half of this room, unless they are busy. */
const maxListed = 2_000
const maxHolders = 32
/** The longest filter or client id in a list, in characters. */
const maxLength = 256
const frameBytes = 32 * 1024
/** This number of holders says that a filter is not listed any more. */
const unlisted = 0xff

/** A filter may have line breaks, and characters that the database cannot store as text. */
const keyOf = (peer: string, filter: string): string => `${peer}\n${Buffer.from(filter).toString("base64")}`

/**
 * Tells the peers which durable sessions hold a filter, and keeps their lists. Routes do not name sessions, so a node
 * could not tell that the sessions of a dead peer need a filter no more. A list is short: it has the first filters of a
 * node and its busy ones.
 * Invariant: a listed filter has all its durable holders or none, and its changes leave together with the routes. It has
 * none until they are committed, because a crash can undo the arrival of a holder.
 */
export class HolderLists implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Holders]
  private readonly options: HolderListsOptions
  /** The listed filters of this node. The one that was busy last is at the end. */
  private readonly own = new Set<string>()
  /** The listed filters whose changes wait for these batches of the store. */
  private readonly uncommitted = new Map<string, number>()
  private readonly waiter = { wake: () => this.options.post(() => this.sendAll()) }
  readonly ofPeers = new Map<string, Map<string, ReadonlyArray<FilterHolder>>>()
  /** By peer, the filters that it has not got yet. */
  private readonly unsent = new Map<string, Set<string>>()
  private readonly body = new BodyWriter()

  constructor(options: HolderListsOptions) {
    this.options = options
  }

  /** The holders of a filter on this node, whether it is listed or not. Undefined: it has no durable subscription. */
  ownHolders(filter: string): ReadonlyArray<FilterHolder> | undefined {
    const holders = this.options.holdersOf(filter, maxHolders)
    if (holders === undefined || holders.some(({ clientId }) => clientId.length > maxLength)) return []
    return holders.length === 0 ? undefined : holders
  }

  changed(filters: Iterable<string>): void {
    const { own } = this
    for (const filter of filters) {
      const hasRoom = own.size < maxListed && (own.size * 2 < maxListed || hasWildcard(filter))
      if (own.has(filter) || hasRoom) this.update(filter)
    }
    this.sendAll()
  }

  /**
   * A session has taken a copy from another node, and the copy now stops taking messages. The list may still have an
   * earlier token than that copy. Peers would then count the copy as the later session, and keep nothing for this node.
   */
  merged(filters: Iterable<string>): void {
    for (const filter of filters) if (this.own.has(filter)) this.announce(filter)
    this.sendAll()
  }

  /** Lists a filter even if another one has to make room. */
  prefer(filter: string): void {
    const { own } = this
    if (own.delete(filter)) return void own.add(filter)
    this.update(filter)
    for (const oldest of own) {
      if (own.size <= maxListed) break
      own.delete(oldest)
      this.announce(oldest)
    }
  }

  private update(filter: string): void {
    if (filter.length <= maxLength && this.ownHolders(filter) !== undefined) this.own.add(filter)
    else if (!this.own.delete(filter)) return
    this.announce(filter)
  }

  private announce(filter: string): void {
    if (this.own.has(filter)) this.uncommitted.set(filter, this.options.journal.awaitedBatch)
    else this.uncommitted.delete(filter)
    this.enqueue(filter)
  }

  private enqueue(filter: string): void {
    for (const filters of this.unsent.values()) filters.add(filter)
  }

  private sendAll(): void {
    const { options: { journal }, uncommitted } = this
    for (const [filter, batch] of uncommitted) {
      if (batch > journal.committed) continue
      uncommitted.delete(filter)
      this.enqueue(filter)
    }
    if (uncommitted.size > 0) journal.wait(this.waiter)
    for (const [peer, filters] of this.unsent) {
      while (filters.size > 0) if (!this.sendSome(peer, filters)) break
    }
  }

  /** Returns false if the link has no room. */
  private sendSome(peer: string, filters: Set<string>): boolean {
    const body = this.body.reset()
    const written: Array<string> = []
    for (const filter of filters) {
      const holders = this.uncommitted.has(filter) ? [] : this.own.has(filter) ? this.ownHolders(filter) : undefined
      body.text(filter).uint8(holders?.length ?? unlisted)
      for (const { clientId, token } of holders ?? []) body.text(clientId).uint64(token)
      written.push(filter)
      if (body.length >= frameBytes) break
    }
    if (!this.options.bus.send(peer, FrameKind.Holders, body.written())) return false
    for (const filter of written) filters.delete(filter)
    return true
  }

  // --- the lists of peers ------------------------------------------------------------------------------------------

  /** Takes the key of a record, before the first link is up. */
  restore(key: string): void {
    const [peer = "", filter = ""] = key.split("\n")
    this.listOf(peer).set(Buffer.from(filter, "base64").toString(), [])
  }

  receive({ name }: Peer, _: FrameKind, bytes: Buffer): void {
    for (const reader = new BodyReader(bytes); !reader.atEnd;) {
      const filter = reader.text()
      const length = reader.uint8()
      if (length === unlisted) this.forget(name, filter)
      else this.keep(name, filter, Array.from({ length }, () => ({ clientId: reader.text(), token: reader.uint64() })))
    }
  }

  private keep(peer: string, filter: string, holders: ReadonlyArray<FilterHolder>): void {
    const list = this.listOf(peer)
    if (!list.has(filter)) this.options.journal.putRecordLazily(listedKind, keyOf(peer, filter), new Uint8Array(1))
    list.set(filter, holders)
  }

  private forget(peer: string, filter: string): void {
    if (this.ofPeers.get(peer)?.delete(filter)) this.options.journal.deleteRecordLazily(listedKind, keyOf(peer, filter))
  }

  private forgetAll(peer: string): void {
    for (const filter of this.ofPeers.get(peer)?.keys() ?? []) this.forget(peer, filter)
    this.ofPeers.delete(peer)
  }

  private listOf(peer: string): Map<string, ReadonlyArray<FilterHolder>> {
    return getOrInsert(this.ofPeers, peer, () => new Map())
  }

  linkUp({ name }: Peer): void {
    this.forgetAll(name)
    this.unsent.set(name, new Set(this.own))
    this.sendAll()
  }

  linkDown({ name }: Peer): void {
    this.unsent.delete(name)
  }

  tick(): void {
    this.sendAll()
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.forgetAll(name)
  }
}
