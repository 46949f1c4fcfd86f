// Replicates the routes of all nodes. It sends changes of this node's set to the peers, and keeps their sets in the
// RemoteTable. Plain code in the cluster's turns, but the router's turn calls `touch`, and publishers read `table`.
// Each node changes only its own set. It numbers the changes, and sends a digest on each new link and at intervals. If
// a peer sees in the digest that changes are missing, it requests them or the complete set (anti-entropy).
// Invariant: if a set does not change and the link is up, the peer's copy becomes equal to it, even after lost frames.
import { Buffer } from "node:buffer"
import { nextBeat } from "../../base/otp/beats.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { Signal } from "../../base/std/hooks.ts"
import { RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import { type Bus, type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import { RemoteTable } from "./RemoteTable.ts"
import {
  Digest,
  FrameMalformed,
  groupState,
  isGroupKey,
  readRows,
  readRowsHead,
  RoutesDigest,
  RoutesRequest,
  type RowsHead,
  RowsWriter,
  type SetVersion
} from "./routeRows.ts"

/** The filters and groups of this node's sessions. The router implements this. */
export interface OwnFilters {
  /** Returns 0 if no session of this node has the filter or group. */
  stateOf(key: string): number
  keys(): Iterable<string>
}

export interface RoutesOptions {
  readonly bus: Bus
  readonly own: OwnFilters
  readonly table?: RemoteTable
  /**
   * Called when a peer gets its first durable subscription or loses its last one. This node keeps messages for an
   * unreachable peer that has such a subscription.
   */
  readonly onDurable?: (name: string, hasDurable: boolean) => void
  /**
   * Returns true while this node does not know the current sets of all nodes. A filter that a peer removes may then
   * have moved to another node, so it is kept until `release`.
   */
  readonly keepsRemoved?: () => boolean
  /** Called after each flush with all keys that were touched, even if their rows have stayed the same. */
  readonly onFlush?: (keys: Iterable<string>) => void
}

/**
 * The state of both directions: this node's copy of the peer's set, and the transfer of this node's set to the peer.
 */
interface PeerRoutes {
  readonly number: number
  readonly name: string
  /** 0: this node has never had a set of the peer. */
  epoch: number
  /** -1: there is no set to which changes could be added. */
  version: number
  /** True if this copy of the peer's set is at least as new as the link. */
  isCurrent: boolean
  readonly digest: Digest
  rows: number
  /** The number of rows with level Durable, and of shared groups. */
  durableRows: number
  /** The last value that `onDurable` got. */
  hasDurable: boolean
  /** The complete set that is arriving from the peer. */
  whole:
    | {
      readonly epoch: number
      readonly version: number
      readonly digest: Digest
      offset: number
      rows: number
      durableRows: number
    }
    | undefined
  /**
   * How many digests must arrive before this node may repeat its request. Each request sets it to 2. So a lost frame
   * causes only one request, however many changes follow it.
   */
  asked: 0 | 1 | 2
  /** The complete set of this node that is being sent to the peer. */
  transfer: Transfer | undefined
}

interface Transfer {
  readonly rows: IterableIterator<[string, number]>
  readonly version: number
  /** Keys that have changed since the transfer began. They are sent at its end. */
  readonly changed: Set<string>
  offset: number
  /** A frame that the link had no room for. */
  waiting: { readonly body: Buffer; readonly head: RowsHead; readonly rows: number } | undefined
}

/** The filter that stands for the unknown routes of an expected peer. */
export const everything = "#"

/** How many frames of a complete set are sent in one turn. */
const framesAtATime = 8
/** With more changes than this, it is cheaper to ask a peer than to search them. */
const searchedChanges = 64
/** The interval at which each peer gets a digest, so that it notices missing changes. */
const digestMillis = 10_000

export class RouteExchange implements BusPart, MembersListener {
  readonly kinds = [FrameKind.RoutesDelta, FrameKind.RoutesDigest, FrameKind.RoutesRequest, FrameKind.RoutesWhole]
  readonly table: RemoteTable
  /** This node's copy of a peer's set has become at least as new as the link to that peer. */
  readonly onCurrent = new Signal<[name: string]>()
  private readonly bus: Bus
  private readonly own: AnnouncedFilters
  private readonly options: RoutesOptions
  /** The numbers of the peers whose removed filters are kept. */
  private readonly kept = new Set<number>()
  private readonly peers = new Map<string, PeerRoutes>()
  private readonly numbers = new Map<string, number>()
  private readonly names: Array<string> = []
  private readonly changed = new Set<string>()
  /**
   * Peers that have left the cluster but still have a link. Their last frames can add them again, until the link is
   * down.
   */
  private readonly gone = new Set<string>()
  private readonly writer = new RowsWriter()
  private nextDigests = 0

  constructor(options: RoutesOptions) {
    this.options = options
    this.bus = options.bus
    this.own = new AnnouncedFilters(options.bus.self.epoch)
    this.table = options.table ?? new RemoteTable()
  }

  // --- this node's set ---------------------------------------------------------------------------------------------

  /** This row may have changed. `flush` checks it. */
  touch(key: string): void {
    this.changed.add(key)
  }

  /** All rows may have changed. */
  touchAll(): void {
    for (const key of this.own.rows.keys()) this.changed.add(key)
    for (const key of this.options.own.keys()) this.changed.add(key)
  }

  /** Returns the state of a row as the peers know it. */
  ownState(key: string): number {
    return this.own.get(key)
  }

  get hasChanges(): boolean {
    return this.changed.size > 0
  }

  /** False if a peer that has this version of the set has the present state of these rows. */
  mayLack(version: number, keys: ReadonlyArray<string>): boolean {
    const { own } = this
    if (keys.some((key) => this.changed.has(key) && this.options.own.stateOf(key) !== own.get(key))) return true
    if (version === own.version) return false
    const changed = own.version - version > searchedChanges ? undefined : own.changedSince(version)
    return keys.some((key) => changed?.has(key) !== false)
  }

  /** Sends the changes. Called at the end of a turn. */
  flush(): void {
    if (this.changed.size === 0) return
    const { own, writer } = this
    let from = own.version
    const send = () => {
      if (writer.rows === 0) return
      const body = writer.take({ epoch: own.epoch, from, to: own.version, last: true })
      for (const name of this.bus.peers.keys()) {
        // If the complete set is being sent to a peer, these changes follow after the set. A peer whose link has no
        // room notices the gap later.
        if (this.peers.get(name)?.transfer === undefined) this.bus.send(name, FrameKind.RoutesDelta, body)
      }
      from = own.version
    }
    for (const key of this.changed) {
      const state = this.options.own.stateOf(key)
      if (!own.set(key, state)) continue
      writer.add(key, state)
      for (const peer of this.peers.values()) peer.transfer?.changed.add(key)
      if (writer.isFull) send()
    }
    send()
    this.options.onFlush?.(this.changed)
    this.changed.clear()
  }

  // --- what others see ---------------------------------------------------------------------------------------------

  nameOf(number: number): string {
    return this.names[number] ?? ""
  }

  numberOf(name: string): number {
    let number = this.numbers.get(name)
    if (number === undefined) {
      number = this.names.length
      this.names.push(name)
      this.numbers.set(name, number)
    }
    return number
  }

  /**
   * Returns the digest of a node's set as this node knows it. Undefined: it is not known. When all links work again,
   * all nodes return the same digest.
   */
  digestOf(name: string): { readonly a: number; readonly b: number; readonly rows: number } | undefined {
    if (name === this.bus.self.name) return { a: this.own.digest.a, b: this.own.digest.b, rows: this.own.size }
    const peer = this.peers.get(name)
    return peer === undefined || peer.version < 0 ? undefined : { a: peer.digest.a, b: peer.digest.b, rows: peer.rows }
  }

  // --- the bus -----------------------------------------------------------------------------------------------------

  linkUp(peer: Peer): void {
    const known = this.peer(peer.name)
    known.asked = 0
    known.isCurrent = false
    known.whole = undefined
    known.transfer = undefined
    this.flush()
    this.sendDigest(peer.name)
  }

  linkDown({ name }: Peer): void {
    if (this.gone.delete(name)) return this.memberChanged(name, "left")
    const known = this.peers.get(name)
    if (known === undefined) return
    known.asked = 0
    known.isCurrent = false
    // The part of the set that has arrived stays. The next complete set removes rows that are not valid any more.
    if (known.whole !== undefined) known.version = -1
    known.whole = undefined
    known.transfer = undefined
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    const peer = this.peer(name)
    if (kind === FrameKind.RoutesDelta) return this.onDelta(peer, body)
    if (kind === FrameKind.RoutesDigest) return this.onDigest(peer, body)
    if (kind === FrameKind.RoutesRequest) return this.onRequest(peer, RoutesRequest.read(body))
    this.onWhole(peer, body)
  }

  writable({ name }: Peer): void {
    const peer = this.peers.get(name)
    if (peer?.transfer !== undefined) this.transfer(peer, peer.transfer)
  }

  tick(now: number): void {
    this.flush()
    for (const peer of this.peers.values()) if (peer.transfer !== undefined) this.transfer(peer, peer.transfer)
    if (now < this.nextDigests) return
    this.nextDigests = nextBeat(now, digestMillis)
    for (const name of this.bus.peers.keys()) if (this.peers.get(name)?.transfer === undefined) this.sendDigest(name)
  }

  /**
   * The routes of a node that is down stay, because messages may have to be kept for it. They are removed when the node
   * has left the cluster or is forgotten.
   */
  memberChanged(name: string, status: MemberChange): void {
    if (status === "alive") this.gone.delete(name)
    if (status !== "left" && status !== "forgotten") return
    if (this.bus.peers.has(name)) this.gone.add(name)
    const peer = this.peers.get(name)
    if (peer === undefined) return
    if (this.options.keepsRemoved?.()) {
      this.table.unmark(peer.number)
      this.keepUnmarked(peer)
    }
    this.table.sweep(peer.number, true)
    this.peers.delete(name)
    if (peer.hasDurable) this.options.onDurable?.(name, false)
  }

  // --- replication -------------------------------------------------------------------------------------------------

  private onDelta(peer: PeerRoutes, body: Buffer): void {
    const { epoch, from, last, to } = readRowsHead(body)
    // The peer sends changes only after the complete set, even if it made them during the transfer.
    if (peer.whole !== undefined) return
    if (epoch !== peer.epoch || from !== peer.version) {
      if (epoch === peer.epoch && to <= peer.version) return
      return this.ask(peer, epoch)
    }
    readRows(body, (key, state) => this.take(peer, key, state))
    this.tellOwed(peer)
    if (!last) return
    peer.version = to
    peer.asked = 0
    this.isNow(peer)
  }

  private isNow(peer: PeerRoutes): void {
    if (peer.isCurrent) return
    peer.isCurrent = true
    this.onCurrent.emit(peer.name)
  }

  private take(peer: PeerRoutes, key: string, state: number): void {
    const before = this.table.set(peer.number, key, checked(key, state))
    peer.digest.subtract(key, before)
    peer.digest.add(key, state)
    if (before === 0 && state !== 0) peer.rows++
    if (before !== 0 && state === 0) peer.rows--
    if (before === RouteLevel.Durable && state === 0 && !isGroupKey(key) && this.options.keepsRemoved?.()) {
      this.table.keep(peer.number, key)
      this.kept.add(peer.number)
    }
    peer.durableRows += owedBy(key, state) - owedBy(key, before)
  }

  private keepUnmarked({ number }: PeerRoutes): void {
    this.table.keepUnmarked(number)
    this.kept.add(number)
  }

  /** Called when this node knows the current sets of all nodes. */
  release(): void {
    for (const number of this.kept) this.table.release(number)
    this.kept.clear()
  }

  private tellOwed(peer: PeerRoutes): void {
    if (peer.hasDurable === peer.durableRows > 0) return
    peer.hasDurable = peer.durableRows > 0
    this.options.onDurable?.(peer.name, peer.hasDurable)
  }

  /**
   * For a member that was in the cluster before this node started. Its durable sessions may need any message. So this
   * node keeps every message for the member until the member's set arrives. The member drops the messages that none of
   * its sessions needs. The `known` filters only tell its subscriptions apart in a full outbox.
   */
  expect(name: string, known: Iterable<string> = []): void {
    const peer = this.peer(name)
    peer.hasDurable = true
    if (peer.version >= 0) return
    for (const filter of [everything, ...known]) {
      // A row of the arriving set must keep its mark.
      const hasArrived = peer.whole !== undefined && this.table.levelOf(peer.number, filter) !== 0
      if (!hasArrived) this.table.set(peer.number, filter, RouteLevel.Durable)
    }
  }

  /** An expected peer counts as having an absent member in each of these shared groups, until its set arrives. */
  expectGroups(name: string, keys: Iterable<string>): void {
    const peer = this.peers.get(name)
    if (peer === undefined || peer.version >= 0 || peer.whole !== undefined) return
    for (const key of keys) this.table.set(peer.number, key, groupState(0, 1))
  }

  /** True if the known set of this peer has a durable subscription or a shared group. */
  hasDurable(name: string): boolean {
    return this.peers.get(name)?.hasDurable === true
  }

  /** Returns true if the known set of this peer is not older than its link. */
  isCurrent(name: string): boolean {
    return this.peers.get(name)?.isCurrent === true
  }

  /**
   * The names of all peers that are expected or have had a link since the start. Peers that have left are not included.
   */
  peerNames(): IterableIterator<string> {
    return this.peers.keys()
  }

  /** Returns true if this peer has sent its set since the start. */
  knows(name: string): boolean {
    return (this.peers.get(name)?.version ?? -1) >= 0
  }

  /** Returns true if this node knows the set of the peer in this version or a later one. */
  hasReached(name: string, { epoch, version }: SetVersion): boolean {
    const peer = this.peers.get(name)
    if (peer === undefined || peer.version < 0) return false
    return peer.epoch > epoch || (peer.epoch === epoch && peer.version >= version)
  }

  get ownVersion(): SetVersion {
    return { epoch: this.own.epoch, version: this.own.version }
  }

  private onDigest(peer: PeerRoutes, body: Buffer): void {
    const { a, b, epoch, rows, version } = RoutesDigest.read(body)
    if (peer.whole !== undefined) return
    if (peer.asked > 0) peer.asked--
    if (peer.epoch === epoch && peer.version === version) {
      if (peer.digest.equals({ a, b }) && peer.rows === rows) return this.isNow(peer)
      peer.version = -1
    } else if (peer.version > version) peer.version = -1
    this.ask(peer, epoch)
  }

  private ask(peer: PeerRoutes, epoch: number): void {
    if (peer.asked > 0) return
    const version = peer.epoch === epoch ? peer.version : -1
    if (this.bus.send(peer.name, FrameKind.RoutesRequest, RoutesRequest.write({ epoch, version }))) peer.asked = 2
  }

  private onRequest(peer: PeerRoutes, { epoch, version }: SetVersion): void {
    if (peer.transfer !== undefined) return
    this.flush()
    const { own } = this
    const keys = epoch === own.epoch ? own.changedSince(version) : undefined
    if (keys !== undefined && keys.size * 2 <= own.size + 64) return this.sendChanges(peer, version, keys)
    const rows = own.rows.entries()
    peer.transfer = { rows, version: own.version, changed: new Set(), offset: 0, waiting: undefined }
    this.transfer(peer, peer.transfer)
  }

  /** The changes may need several frames. Only the last one raises the version that the peer has. */
  private sendChanges(peer: PeerRoutes, version: number, keys: Iterable<string>): void {
    const { own, writer } = this
    const { epoch } = own
    for (const key of keys) {
      writer.add(key, own.get(key))
      if (!writer.isFull) continue
      const body = writer.take({ epoch, from: version, to: version, last: false })
      // The peer notices the gap at the next digest.
      if (!this.bus.send(peer.name, FrameKind.RoutesDelta, body)) return
    }
    const body = writer.take({ epoch, from: version, to: own.version, last: true })
    this.bus.send(peer.name, FrameKind.RoutesDelta, body)
  }

  private transfer(peer: PeerRoutes, transfer: Transfer): void {
    const { own, writer } = this
    for (let frames = 0; frames < framesAtATime; frames++) {
      let ended = false
      if (transfer.waiting === undefined) {
        while (!writer.isFull) {
          const next = transfer.rows.next()
          if (next.done === true) {
            ended = true
            break
          }
          const [key, state] = next.value
          if (!transfer.changed.has(key)) writer.add(key, state)
        }
        const head = { epoch: own.epoch, from: transfer.offset, to: transfer.version, last: ended }
        const { rows } = writer
        transfer.waiting = { body: writer.take(head), head, rows }
      }
      const { body, head, rows } = transfer.waiting
      if (this.bus.isCongested(peer.name) || !this.bus.send(peer.name, FrameKind.RoutesWhole, body)) {
        // Others use the writer's buffer before the frame is sent again.
        transfer.waiting = { body: Buffer.from(body), head, rows }
        return
      }
      transfer.waiting = undefined
      transfer.offset += rows
      if (!head.last) continue
      peer.transfer = undefined
      if (transfer.version !== own.version) this.sendChanges(peer, transfer.version, transfer.changed)
      return
    }
  }

  private onWhole(peer: PeerRoutes, body: Buffer): void {
    const { epoch, from, last, to } = readRowsHead(body)
    if (from === 0 && peer.whole === undefined) {
      this.table.unmark(peer.number)
      peer.whole = { epoch, version: to, digest: new Digest(), offset: 0, rows: 0, durableRows: 0 }
    }
    const { whole } = peer
    if (whole === undefined || whole.epoch !== epoch || whole.version !== to || whole.offset !== from) {
      throw new FrameMalformed("a part of a set of routes that is not the next one")
    }
    readRows(body, (key, state) => {
      this.table.set(peer.number, key, checked(key, state), true)
      whole.digest.add(key, state)
      whole.rows++
      whole.durableRows += owedBy(key, state)
    })
    whole.offset = whole.rows
    if (!last) return
    if (this.options.keepsRemoved?.()) this.keepUnmarked(peer)
    this.table.sweep(peer.number, false)
    peer.whole = undefined
    peer.asked = 0
    peer.epoch = epoch
    peer.version = to
    peer.rows = whole.rows
    peer.durableRows = whole.durableRows
    peer.digest.a = whole.digest.a
    peer.digest.b = whole.digest.b
    this.tellOwed(peer)
    this.isNow(peer)
  }

  private sendDigest(name: string): void {
    const { digest: { a, b }, epoch, size, version } = this.own
    this.bus.send(name, FrameKind.RoutesDigest, RoutesDigest.write({ epoch, version, a, b, rows: size }))
  }

  private peer(name: string): PeerRoutes {
    return getOrInsert(this.peers, name, (): PeerRoutes => ({
      number: this.numberOf(name),
      name,
      epoch: 0,
      version: -1,
      isCurrent: false,
      digest: new Digest(),
      rows: 0,
      durableRows: 0,
      hasDurable: false,
      whole: undefined,
      asked: 0,
      transfer: undefined
    }))
  }
}

const owedBy = (key: string, state: number): number =>
  (isGroupKey(key) ? state !== 0 : state === RouteLevel.Durable) ? 1 : 0

const checked = (key: string, state: number): number => {
  if (state > 0x7f && !isGroupKey(key)) throw new FrameMalformed("the state of a route")
  return state
}

/**
 * How many changes the log has. A peer that has missed at most this many gets only the changed rows. A peer that has
 * missed more gets all rows.
 */
export const logLength = 16_384

/**
 * The routes of this node as it has sent them to its peers, and a log of the latest changes.
 * Invariant: the digest matches the rows, and the log has the keys of the latest changes without a gap.
 */
export class AnnouncedFilters {
  /** Each start of the node has a greater epoch. */
  readonly epoch: number
  /** The number of changes so far. */
  version = 0
  readonly digest = new Digest()
  /** In the order in which they were added. Rows may change during an iteration, and new ones come at the end. */
  readonly rows = new Map<string, number>()
  /** The key of change n is at n % logLength. */
  private readonly log: Array<string> = []

  constructor(epoch: number) {
    this.epoch = epoch
  }

  get size(): number {
    return this.rows.size
  }

  get(key: string): number {
    return this.rows.get(key) ?? 0
  }

  /** Returns false if the row had this state already. */
  set(key: string, state: number): boolean {
    const before = this.rows.get(key) ?? 0
    if (before === state) return false
    this.digest.subtract(key, before)
    this.digest.add(key, state)
    if (state === 0) this.rows.delete(key)
    else this.rows.set(key, state)
    this.log[++this.version % logLength] = key
    return true
  }

  /** Returns the keys that have changed since this version, each once. Undefined: the log does not go back so far. */
  changedSince(version: number): Set<string> | undefined {
    if (version < 0 || version > this.version || this.version - version > logLength) return undefined
    const keys = new Set<string>()
    for (let change = version + 1; change <= this.version; change++) {
      const key = this.log[change % logLength]
      if (key !== undefined) keys.add(key)
    }
    return keys
  }
}
