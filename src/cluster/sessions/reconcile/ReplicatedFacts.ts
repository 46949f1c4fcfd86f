// The replicated facts about client ids: where a client has connected last, and which of its sessions and wills are
// over. The node that sees a change stores it and sends it to all peers, with one frame for all changes of a turn. On a
// new link a node sends its own facts, and also sends facts on behalf of some other nodes.
// Invariant: the tokens of a fact only grow, so facts can arrive twice and in any order.
import type { ClientFact } from "../../../session/move/Reconciler.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { BodyReader } from "../../BodyReader.ts"
import { BodyWriter } from "../../BodyWriter.ts"
import { type BusPart, FrameKind, type Peer, reconciles } from "../../Bus.ts"
import { millisOfStamp } from "../../HybridClock.ts"
import { rendezvous } from "../rendezvous.ts"
import type { ClusterContext } from "../ClusterContext.ts"

export const factKind = "cluster_client"

interface KeptFact extends ClientFact {
  /** The node that has made the last change, and the stamp of that change. */
  readonly author: string
  readonly stamp: number
  /** True if this node has made a change, or has pinned the fact. Then the fact is in its store. */
  readonly isOwn: boolean
  /** True if `pin` has stored this version of the fact. */
  readonly isPinned?: true
  /** The stamp of the change that has raised `willsBefore` last. It is not sent. */
  readonly willStamp?: number
  /** A will from this node may have replaced the status of connections before this stamp. It is stored, but not sent. */
  readonly executedAt?: number
}

/** Facts that a peer still has to get. */
interface Backlog {
  readonly clientIds: Iterator<string>
  /** Says for each author whether this node sends that author's facts on its behalf. */
  readonly standsIn: Map<string, boolean>
}

export interface ReplicatedFactsOptions extends ClusterContext {
  readonly rememberMillis: number
  /** Above this number, the oldest fact is dropped. */
  readonly mostFacts: number
  readonly counts: { cluster_facts_dropped_total: number }
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** Another node has reported something new about this client id. */
  readonly onNews: (clientId: string) => void
}

const frameBytes = 32 * 1024
/** How many facts one tick handles: this many for each peer, and this many in the check for old facts. */
const factsPerTick = 10_000

const nothing: ClientFact = { node: "", token: 0, endedBefore: 0, willsBefore: 0 }

export class ReplicatedFacts implements BusPart {
  readonly kinds = [FrameKind.Facts]
  private readonly options: ReplicatedFactsOptions
  /** In the order of their last changes here. */
  private readonly facts = new Map<string, KeptFact>()
  private readonly unsent = new Set<string>()
  private readonly backlogs = new Map<string, Backlog>()
  private readonly body = new BodyWriter()

  constructor(options: ReplicatedFactsOptions) {
    this.options = options
  }

  get(clientId: string): ClientFact {
    return this.facts.get(clientId) ?? nothing
  }

  /** Returns about when a will of this client was last published, as a stamp. 0: there is no such fact. */
  willStampOf(clientId: string): number {
    return this.facts.get(clientId)?.willStamp ?? 0
  }

  /** The change is stored with the next batch, so it is on disk with the session that it is about. */
  record(clientId: string, change: Partial<KeptFact>): void {
    if (this.store(clientId, change)) this.spread(clientId)
  }

  /** Like `record`, but the peers learn of the change only when a crash cannot undo it. */
  recordSafely(clientId: string, change: Partial<ClientFact>): void {
    const { journal } = this.options
    if (this.store(clientId, change)) whenCommitted(journal, journal.barrier(), () => this.spread(clientId))
  }

  /** Treats the present fact like an own one: this node stores it, and sends it on each new link. */
  pin(clientId: string): void {
    const fact = this.facts.get(clientId)
    if (fact === undefined || fact.isPinned === true) return
    this.facts.set(clientId, { ...fact, isOwn: true, isPinned: true })
    this.save(clientId)
  }

  /** Returns true if the change is new. */
  private store(clientId: string, change: Partial<KeptFact>): boolean {
    const { bus, clock } = this.options
    const fact = { ...nothing, ...change, author: bus.self.name, stamp: clock.next(), isOwn: true }
    if (!this.join(clientId, fact)) return false
    this.save(clientId)
    return true
  }

  private save(clientId: string): void {
    const record = this.write(this.body.reset(), clientId).uint64(this.facts.get(clientId)?.executedAt ?? 0)
    this.options.journal.putRecordLazily(factKind, clientId, record.written().slice())
  }

  private spread(clientId: string): void {
    if (this.unsent.size === 0) this.options.post(() => this.flush())
    this.unsent.add(clientId)
  }

  /** This node has published the will of the connection with this token. It counts as a change at `executedAt`. */
  recordWill(clientId: string, token: number, executedAt: number): void {
    this.record(clientId, { willsBefore: token + 1, executedAt })
  }

  /** Takes a record of the store. Returns false if it is damaged. */
  restore(_: string, value: Uint8Array): boolean {
    try {
      const reader = new BodyReader(Buffer.from(value))
      this.join(reader.text(), { ...readFact(reader, true), executedAt: reader.atEnd ? 0 : reader.uint64() })
      return true
    } catch {
      return false
    }
  }

  /** Sends one fact to a peer that does not seem to know it. */
  remind(peer: string, clientId: string): void {
    if (this.facts.has(clientId)) {
      this.options.bus.send(peer, FrameKind.Facts, this.write(this.body.reset(), clientId).written())
    }
  }

  /** True if all facts for this peer have been sent. */
  hasSentAll(peer: string): boolean {
    this.flush()
    return !this.backlogs.has(peer)
  }

  linkUp(peer: Peer): void {
    if (reconciles(peer)) this.sendBacklog(peer.name, this.beginBacklog(peer.name))
  }

  linkDown({ name }: Peer): void {
    this.backlogs.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    for (const reader = new BodyReader(body); !reader.atEnd;) {
      const clientId = reader.text()
      if (this.join(clientId, readFact(reader, false))) this.options.onNews(clientId)
      this.checkExecutedWill(clientId, name)
    }
  }

  /**
   * This node may have published an old will during a later connection on this peer, because it did not know of that
   * connection. Then that connection's will counts as published too, and the peer makes the client connect again.
   */
  private checkExecutedWill(clientId: string, peer: string): void {
    const fact = this.facts.get(clientId)
    if (fact?.node !== peer || fact.token >= (fact.executedAt ?? 0)) return
    this.record(clientId, { willsBefore: fact.token + 1 })
  }

  tick(): void {
    this.flush()
    for (const [peer, backlog] of this.backlogs) this.sendBacklog(peer, backlog)
    let left = factsPerTick
    for (const [clientId, fact] of this.facts) {
      if (left-- === 0 || !this.isOld(fact)) return
      this.forget(clientId, fact)
    }
  }

  private isOld({ stamp }: KeptFact): boolean {
    return millisOfStamp(stamp) + this.options.rememberMillis < this.options.clock.millis
  }

  /** Returns true if the fact says something new. */
  private join(clientId: string, news: KeptFact): boolean {
    const { clock, counts, mostFacts } = this.options
    const known = this.get(clientId)
    const executedBefore = this.facts.get(clientId)?.executedAt ?? 0
    const executedAt = Math.max(news.executedAt ?? 0, executedBefore)
    const isNew = news.token > known.token || news.endedBefore > known.endedBefore ||
      news.willsBefore > known.willsBefore || executedAt > executedBefore
    if (!isNew || !clock.observe(news.stamp)) return false
    const isOwn = news.isOwn || this.facts.get(clientId)?.isOwn === true
    const { node, token } = news.token > known.token ? news : known
    const endedBefore = Math.max(news.endedBefore, known.endedBefore)
    const willsBefore = Math.max(news.willsBefore, known.willsBefore)
    const { author, stamp } = news
    const willStamp = willsBefore > known.willsBefore ? stamp : this.willStampOf(clientId)
    this.facts.delete(clientId)
    this.facts.set(clientId, { node, token, endedBefore, willsBefore, author, stamp, isOwn, willStamp, executedAt })
    if (this.facts.size <= mostFacts) return true
    // One percent of the facts is dropped at once, because finding the start of a large map is slow after many
    // deletions.
    for (const [oldest, fact] of this.facts) {
      if (this.facts.size <= Math.ceil(mostFacts * 0.99)) break
      counts.cluster_facts_dropped_total++
      this.forget(oldest, fact)
    }
    return true
  }

  private forget(clientId: string, { isOwn }: KeptFact): void {
    this.facts.delete(clientId)
    if (isOwn) this.options.journal.deleteRecordLazily(factKind, clientId)
  }

  private flush(): void {
    const { body, unsent } = this
    body.reset()
    for (const clientId of unsent) {
      unsent.delete(clientId)
      if (this.write(body, clientId).length < frameBytes && unsent.size > 0) continue
      for (const peer of this.options.bus.peers.values()) if (reconciles(peer)) this.send(peer.name)
      body.reset()
    }
  }

  /** If the link has no room, the peer gets all facts again later. */
  private send(peer: string): void {
    if (!this.options.bus.send(peer, FrameKind.Facts, this.body.written())) this.beginBacklog(peer)
  }

  private beginBacklog(peer: string): Backlog {
    const backlog = { clientIds: this.facts.keys(), standsIn: new Map() }
    this.backlogs.set(peer, backlog)
    return backlog
  }

  private sendBacklog(peer: string, backlog: Backlog): void {
    const { body, options: { bus } } = this
    for (let left = factsPerTick; left > 0 && this.backlogs.get(peer) === backlog && !bus.isCongested(peer);) {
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
   * One other node sends each author's facts on its behalf, because the author may be down or have no link to the peer.
   */
  private isFor(peer: string, { standsIn }: Backlog, clientId: string): boolean {
    const fact = this.facts.get(clientId)
    if (fact === undefined || fact.isOwn) return true
    const { author } = fact
    if (!standsIn.has(author)) {
      const { peers, self } = this.options.bus
      const able = [self, ...peers.values()].filter((one) =>
        reconciles(one) && one.name !== peer && one.name !== author
      )
      standsIn.set(author, author === self.name || rendezvous(able.map(({ name }) => name), author) === self.name)
    }
    return standsIn.get(author) === true
  }

  private write(to: BodyWriter, clientId: string): BodyWriter {
    const fact = this.facts.get(clientId)
    if (fact === undefined) return to
    to.text(clientId).text(fact.node).uint64(fact.token).uint64(fact.endedBefore).uint64(fact.willsBefore)
    return to.text(fact.author).uint64(fact.stamp)
  }
}

const readFact = (from: BodyReader, isOwn: boolean): KeptFact => ({
  node: from.text(),
  token: from.uint64(),
  endedBefore: from.uint64(),
  willsBefore: from.uint64(),
  author: from.text(),
  stamp: from.uint64(),
  isOwn
})
