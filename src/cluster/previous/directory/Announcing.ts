// Announces the client ids of this node's sessions to the members that are responsible for them. This happens when
// members join or leave, and when a link is new. At the end each peer is told that the list is complete. Plain code
// that runs in slices, in the cluster's turns. Invariants: if the queue of a member is full, it gets the rest later,
// and no other member waits for it. The frame that says "this was all" comes after all announcements.
import { forNext, getOrInsert } from "../../../base/std/collections.ts"
import { rendezvous } from "../../../base/std/hash.ts"
import { FrameKind } from "../../Bus.ts"
import { BodyWriter } from "../../frameBody.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"
import { Names } from "../../sessions/orderFrames.ts"
import { writeHeldSession } from "./directoryFrames.ts"
import type { DirectoryTable } from "./DirectoryTable.ts"
import type { DirectoryView } from "./DirectoryView.ts"

/** How many hashes of a client id and a member's name one slice computes. This takes some milliseconds. */
const hashedPerSlice = 25_000
/** How many frames one slice sends. Each has up to 64 KiB, and this takes some milliseconds. */
const framesPerSlice = 2
const frameBytes = 61_440

/** The client ids that still have to be announced to a peer. */
interface Listener {
  ids: Array<string>
  /** The ids before this position are announced. */
  at: number
  /** True if a frame then says that the list is complete. */
  tellsAll: boolean
}

export interface AnnouncingOptions extends ClusterContext {
  readonly view: DirectoryView
  /** The client ids that this node holds, with their tokens. */
  readonly held: ReadonlyMap<string, number>
  /** Gets the client ids that this node itself is responsible for. */
  readonly table: DirectoryTable
}

export class Announcing {
  private readonly options: AnnouncingOptions
  /** The client ids of this node that still have to be checked. Null: all are checked. */
  private left: Iterator<string> | null = null
  private before: ReadonlyArray<string> = []
  /** Members that do not know what this node holds. */
  private readonly uninformed = new Set<string>()
  private readonly listeners = new Map<string, Listener>()
  private readonly frame = new BodyWriter(65_536)

  constructor(options: AnnouncingOptions) {
    this.options = options
  }

  /** True if all held client ids are checked. Then this node's own table has all that belong there. */
  get done(): boolean {
    return this.left === null
  }

  /** Announces all client ids of this member. Its link is new, or it is this node itself after a start. */
  inform(member: string): void {
    this.uninformed.add(member)
    this.start(this.options.view.names)
  }

  /** The members have changed. `before` has the former ones. */
  start(before: ReadonlyArray<string>): void {
    if (this.left === null) this.before = before
    // Another member may be responsible now for the client ids that a peer has not got yet.
    for (const [peer, { at, ids, tellsAll }] of this.listeners) {
      if (at < ids.length || tellsAll) this.uninformed.add(peer)
    }
    this.listeners.clear()
    this.left = this.options.held.keys()
  }

  linkDown(peer: string): void {
    this.listeners.delete(peer)
    this.uninformed.delete(peer)
  }

  /** Does one slice of the work. Returns true if there is more that can be done at once. */
  some(): boolean {
    this.look()
    let frames = framesPerSlice
    for (const [peer, listener] of this.listeners) frames = this.send(peer, listener, frames)
    return this.left !== null || frames === 0
  }

  /** Announces one client id, if possible at once. */
  one(member: string, clientId: string): void {
    const { bus, held, now, table } = this.options
    const token = held.get(clientId)
    if (token === undefined) return
    if (member === bus.self.name) return table.announce(clientId, member, token, now())
    // Without a link, the client id is announced when there is one.
    if (!bus.peers.has(member)) return
    const listener = this.listenerOf(member)
    listener.ids.push(clientId)
    // The list has become too long, because the link accepts no frames. A complete announcement replaces it later.
    if (listener.ids.length - listener.at > 2 * held.size + 1_000) this.inform(member)
    else this.send(member, listener, 1)
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  /** Checks held client ids. It announces an id if its responsible member has changed or does not know the id. */
  private look(): void {
    const { left, options: { bus, held, now, table, view } } = this
    if (left === null) return
    const { before, uninformed } = this
    const moves = before.length !== view.names.length || before.some((name, at) => name !== view.names[at])
    const count = Math.ceil(hashedPerSlice / (view.names.length + (moves ? before.length : 0)))
    for (let seen = 0; seen < count; seen++) {
      const { done, value } = left.next()
      if (done === true) return this.seenAll()
      const member = view.memberFor(value)
      if (!uninformed.has(member) && !(moves && before.length > 0 && rendezvous(before, value) !== member)) continue
      if (member === bus.self.name) table.announce(value, member, held.get(value) ?? 0, now())
      else if (bus.peers.has(member)) this.listenerOf(member).ids.push(value)
    }
  }

  private seenAll(): void {
    this.left = null
    this.uninformed.clear()
    for (const peer of this.options.bus.peers.keys()) this.listenerOf(peer).tellsAll = true
  }

  private listenerOf(peer: string): Listener {
    return getOrInsert(this.listeners, peer, () => ({ ids: [], at: 0, tellsAll: false }))
  }

  /**
   * Sends at most `most` frames, and stops when the queue of the peer is full. Returns how many more frames may be
   * sent.
   */
  private send(peer: string, listener: Listener, most: number): number {
    const { bus, held, view } = this.options
    const { frame } = this
    let left = most
    while (listener.at < listener.ids.length) {
      if (left === 0 || bus.isCongested(peer)) return left
      frame.reset()
      let at = listener.at
      for (; at < listener.ids.length && frame.length <= frameBytes; at++) {
        const clientId = listener.ids[at] ?? ""
        const token = held.get(clientId)
        if (token !== undefined) writeHeldSession(clientId, token, frame)
      }
      if (!bus.send(peer, FrameKind.Announce, frame.written())) return left
      listener.at = at
      left--
    }
    if (listener.tellsAll && !bus.send(peer, FrameKind.AllAnnounced, Names.write(view.names))) return left
    this.listeners.delete(peer)
    return left
  }
}

/** How long reassigned client ids stay for claims of nodes that do not know the change yet, in ms. */
const keptMillis = 2_000
/** Like `hashedPerSlice`. */
const reassignedPerSlice = 20_000

/**
 * Client ids in this member's table for which another member is responsible now, because the members have changed. They
 * stay for a while, for claims of nodes that do not know the change yet. Then they are dropped. Plain state that is
 * handled in slices, in the cluster's turns.
 * Invariant: a client id is not dropped during a move, or while a peer sees other members. That peer may be right, and
 * it would not announce the client id again.
 */
export class ReassignedIds {
  private readonly options: AnnouncingOptions
  /** Client ids that may be dropped from `until` on. */
  private marked = new Set<string>()
  private until = 0
  private going: Iterator<string> | null = null
  /** Client ids of the table that still have to be checked after a change of members. */
  private toLook: Iterator<string> | null = null

  constructor(options: AnnouncingOptions) {
    this.options = options
  }

  /** The members have changed, so the whole table has to be checked. */
  lookAtAll(): void {
    this.toLook = this.options.table.clientIds()
  }

  /** Checks a client id that another node has added to the table. That node may see other members than this one. */
  look(clientId: string): void {
    if (this.isOurs(clientId)) return
    this.until = this.options.now() + keptMillis
    this.marked.add(clientId)
  }

  /** Does one slice of the work. Returns true if there is more that can be done at once. */
  some(): boolean {
    const { now, table, view } = this.options
    const count = Math.ceil(reassignedPerSlice / view.names.length)
    this.toLook = forNext(this.toLook, count, (clientId) => this.look(clientId))
    if (this.toLook !== null) return true
    if (this.going === null && this.marked.size > 0 && now() >= this.until && view.isShared) {
      this.going = this.marked.values()
      this.marked = new Set()
    }
    this.going = forNext(this.going, count, (clientId) => {
      if (this.isOurs(clientId)) return
      table.drop(clientId)
      if (table.holder(clientId) !== undefined) this.look(clientId)
    })
    return this.going !== null
  }

  private isOurs(clientId: string): boolean {
    return this.options.view.memberFor(clientId) === this.options.members.self
  }
}
