// Tells the peers which durable sessions hold a filter, and keeps their lists. Routes do not name sessions, so a node
// could not tell that the sessions of a dead peer need a filter no more (AbsentSubscribers.ts). A list is short: it has
// the first filters of a node and its busy ones. A part of the cluster.
// Invariant: a listed filter has all its durable holders or none, and its changes leave together with the routes.
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../std/collections.ts"
import type { Journal } from "../../store/Journal.ts"
import { isWildcard } from "../../router/TopicTrie.ts"
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import {
  type Bus,
  type BusPart,
  FrameKind,
  isRemoved,
  type MemberChange,
  type MembersListener,
  type Peer
} from "../Bus.ts"

export interface FilterHolder {
  readonly clientId: string
  /** The token of the session's connection when the filter was listed. */
  readonly token: number
}

/** The holders by filter. A filter has none if they are too many, or not known. */
export type HolderList = ReadonlyMap<string, ReadonlyArray<FilterHolder>>

export interface HolderListsOptions {
  readonly bus: Bus
  readonly journal: Pick<Journal, "deleteRecordLazily" | "putRecordLazily">
  /** The durable sessions of this node that have the filter. Undefined: it has more than `most` subscribers. */
  readonly holdersOf: (filter: string, most: number) => ReadonlyArray<FilterHolder> | undefined
}

/** The kind of the records that name the listed filters of peers. After a restart they tell the subscriptions apart. */
export const listedKind = "cluster_listed_filter"

/** Filters without wildcards take only the first half of this room, unless they are busy. */
const mostFilters = 2_000
const mostHolders = 32
/** The longest filter or client id in a list, in characters. */
const mostLength = 256
const frameBytes = 32 * 1024
/** This number of holders says that a filter is not listed any more. */
const unlisted = 0xff

/** A filter may have line breaks, and characters that the database cannot store as text. */
const keyOf = (peer: string, filter: string): string => `${peer}\n${Buffer.from(filter).toString("base64")}`

export class HolderLists implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Holders]
  private readonly options: HolderListsOptions
  /** The listed filters of this node. The one that was busy last is at the end. */
  private readonly own = new Set<string>()
  private readonly lists = new Map<string, Map<string, ReadonlyArray<FilterHolder>>>()
  /** By peer, the filters that it has not got yet. */
  private readonly unsent = new Map<string, Set<string>>()
  private readonly body = new BodyWriter()

  constructor(options: HolderListsOptions) {
    this.options = options
  }

  get ofPeers(): ReadonlyMap<string, HolderList> {
    return this.lists
  }

  /** The holders of a filter on this node, whether it is listed or not. Undefined: it has no durable subscription. */
  ownHolders(filter: string): ReadonlyArray<FilterHolder> | undefined {
    const holders = this.options.holdersOf(filter, mostHolders)
    if (holders === undefined || holders.some(({ clientId }) => clientId.length > mostLength)) return []
    return holders.length === 0 ? undefined : holders
  }

  /** Subscriptions of these filters have changed. */
  changed(filters: Iterable<string>): void {
    const { own } = this
    for (const filter of filters) {
      const hasRoom = own.size < mostFilters && (own.size * 2 < mostFilters || isWildcard(filter))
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
      if (own.size <= mostFilters) break
      own.delete(oldest)
      this.announce(oldest)
    }
  }

  private update(filter: string): void {
    if (filter.length <= mostLength && this.ownHolders(filter) !== undefined) this.own.add(filter)
    else if (!this.own.delete(filter)) return
    this.announce(filter)
  }

  private announce(filter: string): void {
    for (const filters of this.unsent.values()) filters.add(filter)
  }

  private sendAll(): void {
    for (const [peer, filters] of this.unsent) {
      while (filters.size > 0) if (!this.sendSome(peer, filters)) break
    }
  }

  /** Returns false if the link has no room. */
  private sendSome(peer: string, filters: Set<string>): boolean {
    const body = this.body.reset()
    const written: Array<string> = []
    for (const filter of filters) {
      const holders = this.own.has(filter) ? this.ownHolders(filter) : undefined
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
    if (this.lists.get(peer)?.delete(filter)) this.options.journal.deleteRecordLazily(listedKind, keyOf(peer, filter))
  }

  private forgetAll(peer: string): void {
    for (const filter of this.lists.get(peer)?.keys() ?? []) this.forget(peer, filter)
    this.lists.delete(peer)
  }

  private listOf(peer: string): Map<string, ReadonlyArray<FilterHolder>> {
    return getOrInsert(this.lists, peer, () => new Map())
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
    if (isRemoved(status)) this.forgetAll(name)
  }
}
