// The replicated connection records: where a client has connected last, and which of its sessions and wills are over. A
// record is the tombstone of the sessions that it ends. The node that sees a change stores it and sends it to all
// peers, with one frame for all changes of a turn. On a new link a node sends its own records, and also sends records
// on behalf of some other nodes (anti-entropy).
// Invariant: the tokens of a record only grow, so records can arrive twice and in any order.
import { getOrInsert } from "../../../base/std/collections.ts"
import { rendezvous } from "../../../base/std/hash.ts"
import type { ConnectionRecord } from "../../../broker/session/move/RemoteSessions.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { type BusPart, FrameKind, type Peer } from "../../Bus.ts"
import { BodyReader, BodyWriter } from "../../frameBody.ts"
import { millisOf } from "../../HybridClock.ts"
import type { PostingContext } from "../ClusterContext.ts"

export const connectionRecordKind = "cluster_client"

interface KeptRecord extends ConnectionRecord {
  /** The node that has made the last change, and the timestamp of that change. */
  readonly author: string
  readonly time: number
  /** True if this node has made a change, or has pinned the record. Then the record is in its store. */
  readonly isOwn: boolean
  /** True if `pin` has stored this version of the record. */
  readonly isPinned?: true
  /** The timestamp of the change that has raised `willsBefore` last. It is not sent. */
  readonly willTime?: number
  /** A will from this node may have replaced the status of connections before this time. It is stored, but not sent. */
  readonly publishedAt?: number
}

/** A token that no peer may get before this batch of the store. Other changes are sent with the former token. */
interface Uncommitted {
  readonly batch: number
  readonly token: number
  readonly former: Pick<ConnectionRecord, "node" | "token">
}

/** Records that a peer still has to get. */
interface Backlog {
  readonly clientIds: Iterator<string>
  /** Says for each author whether this node sends that author's records on its behalf. */
  readonly relays: Map<string, boolean>
}

export interface ConnectionRecordsOptions extends PostingContext {
  readonly rememberMillis: number
  /** True while an absent member may need older records. */
  readonly keepsTombstones?: () => boolean
  /** Above this number, the oldest record is dropped. */
  readonly maxRecords: number
  readonly counts: { cluster_facts_dropped_total: number }
  /** Another node has reported something new about this client id. */
  readonly onNews: (clientId: string) => void
}

const frameBytes = 32 * 1024
/** How many records one tick handles: this many for each peer, and this many in the check for old records. */
const recordsPerTick = 10_000

const nothing: ConnectionRecord = { node: "", token: 0, endedBefore: 0, willsBefore: 0 }

export class ConnectionRecords implements BusPart {
  readonly kinds = [FrameKind.Connections]
  private readonly options: ConnectionRecordsOptions
  /** In the order of their last changes here. */
  private readonly records = new Map<string, KeptRecord>()
  private readonly unsent = new Set<string>()
  private readonly uncommitted = new Map<string, Uncommitted>()
  private readonly backlogs = new Map<string, Backlog>()
  private readonly body = new BodyWriter()

  constructor(options: ConnectionRecordsOptions) {
    this.options = options
  }

  get(clientId: string): ConnectionRecord {
    return this.records.get(clientId) ?? nothing
  }

  /** Returns about when a will of this client was last published, as a timestamp. 0: there is no such record. */
  willTimeOf(clientId: string): number {
    return this.records.get(clientId)?.willTime ?? 0
  }

  /** The change is stored with the next batch, so it is on disk with the session that it is about. */
  record(clientId: string, change: Partial<KeptRecord>): void {
    if (this.store(clientId, change)) this.spread(clientId)
  }

  /** Like `record`, but the peers learn of the change only when a crash cannot undo it. */
  recordSafely(clientId: string, change: Partial<ConnectionRecord>): void {
    const { options: { journal }, uncommitted } = this
    const former = this.shownOf(clientId)
    if (!this.store(clientId, change)) return
    const batch = journal.barrier()
    uncommitted.set(clientId, { batch, token: change.token ?? 0, former })
    whenCommitted(journal, batch, () => {
      if (uncommitted.get(clientId)?.batch === batch && uncommitted.delete(clientId)) this.spread(clientId)
    })
  }

  /** The latest connection that the peers may know of. */
  private shownOf(clientId: string): Uncommitted["former"] {
    const [record, uncommitted] = [this.get(clientId), this.uncommitted.get(clientId)]
    return uncommitted?.token === record.token ? uncommitted.former : record
  }

  /** Treats the present record like an own one: this node stores it, and sends it on each new link. */
  pin(clientId: string): void {
    const record = this.records.get(clientId)
    if (record === undefined || record.isPinned === true) return
    this.records.set(clientId, { ...record, isOwn: true, isPinned: true })
    this.save(clientId)
  }

  /** Returns true if the change is new. */
  private store(clientId: string, change: Partial<KeptRecord>): boolean {
    const { bus, clock } = this.options
    const record = { ...nothing, ...change, author: bus.self.name, time: clock.next(), isOwn: true }
    if (!this.join(clientId, record)) return false
    this.save(clientId)
    return true
  }

  private save(clientId: string): void {
    const body = this.write(this.body.reset(), clientId, this.get(clientId))
      .uint64(this.records.get(clientId)?.publishedAt ?? 0)
    this.options.journal.putRecordLazily(connectionRecordKind, clientId, body.written().slice())
  }

  private spread(clientId: string): void {
    if (this.unsent.size === 0) this.options.post(() => this.flush())
    this.unsent.add(clientId)
  }

  /** This node has published the will of the connection with this token. It counts as a change at `publishedAt`. */
  recordWill(clientId: string, token: number, publishedAt: number): void {
    this.record(clientId, { willsBefore: token + 1, publishedAt })
  }

  /** Takes a record of the store. Returns false if it is damaged. */
  restore(_: string, value: Uint8Array): boolean {
    try {
      const reader = new BodyReader(Buffer.from(value))
      this.join(reader.text(), { ...readRecord(reader, true), publishedAt: reader.uint64() })
      return true
    } catch {
      return false
    }
  }

  /** Sends one record to a peer that does not seem to know it. */
  remind(peer: string, clientId: string): void {
    if (this.records.has(clientId)) {
      this.options.bus.send(peer, FrameKind.Connections, this.write(this.body.reset(), clientId).written())
    }
  }

  hasSentAll(peer: string): boolean {
    this.flush()
    return !this.backlogs.has(peer)
  }

  linkUp(peer: Peer): void {
    this.sendBacklog(peer.name, this.beginBacklog(peer.name))
  }

  linkDown({ name }: Peer): void {
    this.backlogs.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    for (const reader = new BodyReader(body); !reader.atEnd;) {
      const clientId = reader.text()
      if (this.join(clientId, readRecord(reader, false))) this.options.onNews(clientId)
      this.checkExecutedWill(clientId, name)
    }
  }

  /**
   * This node may have published an old will during a later connection on this peer, because it did not know of that
   * connection. Then that connection's will counts as published too, and the peer makes the client connect again.
   */
  private checkExecutedWill(clientId: string, peer: string): void {
    const record = this.records.get(clientId)
    if (record?.node !== peer || record.token >= (record.publishedAt ?? 0)) return
    this.record(clientId, { willsBefore: record.token + 1 })
  }

  tick(): void {
    this.flush()
    for (const [peer, backlog] of this.backlogs) this.sendBacklog(peer, backlog)
    if (this.options.keepsTombstones?.() === true) return
    let left = recordsPerTick
    for (const [clientId, record] of this.records) {
      if (left-- === 0 || !this.isOld(record)) return
      this.forget(clientId, record)
    }
  }

  private isOld({ time }: KeptRecord): boolean {
    return millisOf(time) + this.options.rememberMillis < this.options.clock.millis
  }

  /** Returns true if the record says something new. */
  private join(clientId: string, news: KeptRecord): boolean {
    const { clock, counts, maxRecords } = this.options
    const known = this.get(clientId)
    const publishedBefore = this.records.get(clientId)?.publishedAt ?? 0
    const publishedAt = Math.max(news.publishedAt ?? 0, publishedBefore)
    const isNew = news.token > known.token || news.endedBefore > known.endedBefore ||
      news.willsBefore > known.willsBefore || publishedAt > publishedBefore
    if (!isNew || !clock.observe(news.time)) return false
    const isOwn = news.isOwn || this.records.get(clientId)?.isOwn === true
    const { node, token } = news.token > known.token ? news : known
    const endedBefore = Math.max(news.endedBefore, known.endedBefore)
    const willsBefore = Math.max(news.willsBefore, known.willsBefore)
    const { author, time } = news
    const willTime = willsBefore > known.willsBefore ? time : this.willTimeOf(clientId)
    this.records.delete(clientId)
    this.records.set(clientId, { node, token, endedBefore, willsBefore, author, time, isOwn, willTime, publishedAt })
    if (this.records.size <= maxRecords) return true
    // One percent is dropped at once, because finding the start of a large map is slow after many deletions.
    for (const [oldest, record] of this.records) {
      if (this.records.size <= Math.ceil(maxRecords * 0.99)) break
      counts.cluster_facts_dropped_total++
      this.forget(oldest, record)
    }
    return true
  }

  private forget(clientId: string, { isOwn }: KeptRecord): void {
    this.records.delete(clientId)
    if (isOwn) this.options.journal.deleteRecordLazily(connectionRecordKind, clientId)
  }

  private flush(): void {
    const { body, unsent } = this
    body.reset()
    for (const clientId of unsent) {
      unsent.delete(clientId)
      if (this.write(body, clientId).length < frameBytes && unsent.size > 0) continue
      for (const peer of this.options.bus.peers.values()) this.send(peer.name)
      body.reset()
    }
  }

  /** If the link has no room, the peer gets all records again later. */
  private send(peer: string): void {
    if (!this.options.bus.send(peer, FrameKind.Connections, this.body.written())) this.beginBacklog(peer)
  }

  private beginBacklog(peer: string): Backlog {
    const backlog = { clientIds: this.records.keys(), relays: new Map() }
    this.backlogs.set(peer, backlog)
    return backlog
  }

  private sendBacklog(peer: string, backlog: Backlog): void {
    const { body, options: { bus } } = this
    for (let left = recordsPerTick; left > 0 && this.backlogs.get(peer) === backlog && !bus.isCongested(peer);) {
      for (body.reset(); left > 0 && body.length < frameBytes; left--) {
        const { done, value } = backlog.clientIds.next()
        if (done === true) {
          this.backlogs.delete(peer)
          break
        }
        if (this.isFor(peer, backlog, value)) this.write(body, value)
      }
      if (body.length > 0) this.send(peer)
    }
  }

  /**
   * One other node sends each author's records, because the author may be down or have no link to the peer.
   */
  private isFor(peer: string, { relays }: Backlog, clientId: string): boolean {
    const record = this.records.get(clientId)
    if (record === undefined || record.isOwn) return true
    const { author } = record
    return getOrInsert(relays, author, () => {
      const { peers, self } = this.options.bus
      const able = [self, ...peers.values()].filter(({ name }) => name !== peer && name !== author)
      return author === self.name || rendezvous(able.map(({ name }) => name), author) === self.name
    })
  }

  private write(to: BodyWriter, clientId: string, { node, token } = this.shownOf(clientId)): BodyWriter {
    const record = this.records.get(clientId)
    if (record === undefined) return to
    to.text(clientId).text(node).uint64(token).uint64(record.endedBefore).uint64(record.willsBefore)
    return to.text(record.author).uint64(record.time)
  }
}

const readRecord = (from: BodyReader, isOwn: boolean): KeptRecord => ({
  node: from.text(),
  token: from.uint64(),
  endedBefore: from.uint64(),
  willsBefore: from.uint64(),
  author: from.text(),
  time: from.uint64(),
  isOwn
})
