// Decides which node runs a bridge, without leader election. Each node tells the others which bridges its settings
// have, and since when it runs them. A bridge stays where it is; if its node goes away, all others choose the same next
// one, by rendezvous hashing. This code runs in the cluster's turns, but `nodeOf` may be asked in any turn.
// Invariant: while all nodes see each other, one of them runs a bridge. After a split brain, the node that took the
// bridge later keeps it.
import { rendezvous } from "../base/std/hash.ts"
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "./Bus.ts"
import { BodyReader, BodyWriter } from "./frameBody.ts"
import * as Layout from "./Layout.ts"
import { requestKind } from "./requests/RequestKind.ts"
import type { ClusterContext } from "./sessions/ClusterContext.ts"

/** After its start, a node waits this long for the others, in ms. */
const startMillis = 2_000
/** An unfinished handshake shows a node that is slow and not absent. It would run the same bridges. */
const linkingMillis = 10_000
/** Limit of nodes whose bridges are known. Membership has a limit too, but news of a node may come before the node. */
const maxNodes = 10_000

/** A link keeps the order of its frames. So after any response, the two nodes have each other's earlier offers. */
const confirmOffer = requestKind<void, void>("confirm bridges", { isUrgent: true, limitMillis: startMillis })

/**
 * The bridges that a node has announced. The offer with the greater epoch (a restart) is newer. Within one epoch, the
 * greater version is newer.
 */
const Offer = Layout.struct({
  epoch: Layout.uint64,
  version: Layout.uint32,
  /**
   * The bridges in the settings of the node. Each has the time at which the node began to run it, or 0 if the node does
   * not run it.
   */
  bridges: Layout.map(Layout.uint64, Layout.uint32)
})
type Offer = Layout.Type<typeof Offer>

export interface BridgePlacementOptions
  extends Pick<ClusterContext, "bus" | "clock" | "expectsPeers" | "members" | "now" | "requests"> {
  /** Returns the time at which this node got the stored session of the bridge, or 0 if it has none. */
  readonly heldSince: (bridge: string) => number
  /** True while the handshake of a link is unfinished. */
  readonly isLinking: () => boolean
}

export class BridgePlacement implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Bridges]
  private readonly listeners: Array<() => void> = []
  private readonly options: BridgePlacementOptions
  private startedAt: number | undefined
  private own: Offer
  /** The bridges of the settings. They are not offered while this node stops or has left. */
  private names: ReadonlyArray<string> = []
  private isWithdrawn = false
  private readonly others = new Map<string, Offer>()
  /** For each peer, the nodes whose announcements it still has to get. */
  private readonly due = new Map<string, Set<string>>()
  private isSettled = false
  /** The number of open `confirmOffer` requests. Meanwhile this node takes no bridge, because a peer may offer it too. */
  private unconfirmed = 0
  private readonly waiting: Array<() => void> = []
  private readonly body = new BodyWriter(1024)

  constructor(options: BridgePlacementOptions) {
    this.options = options
    this.own = { epoch: options.bus.self.epoch, version: 1, bridges: new Map() }
    options.requests.serveAtOnce(confirmOffer, (_, respond) => respond())
  }

  /** Calls `listener` when results of `nodeOf` may have changed. */
  listen(listener: () => void): void {
    this.listeners.push(listener)
  }

  // --- what this node has ------------------------------------------------------------------------------------------

  /** The settings have these bridges now. `done` is called once this node knows the others. */
  offer(bridges: ReadonlyArray<string>, done: () => void): void {
    // On a slow machine, the first bridges come after the wait at the start.
    if (this.names.length === 0 && bridges.length > 0 && this.awaitsHandshake) this.isSettled = false
    this.names = bridges
    this.waiting.push(done)
    if (!this.isWithdrawn) this.announce()
    this.settle()
    this.notifyWaiting()
  }

  private announce(): void {
    const before = this.own.bridges
    this.change(new Map(this.names.map((bridge) => [bridge, before.get(bridge) ?? this.options.heldSince(bridge)])))
    if (this.names.some((bridge) => !before.has(bridge))) this.confirm()
    this.decide()
  }

  private confirm(): void {
    const { bus: { peers }, requests } = this.options
    this.unconfirmed += peers.size
    for (const peer of peers.keys()) {
      requests.send(confirmOffer, peer, undefined, () => {
        this.unconfirmed--
        this.decide()
        this.notifyWaiting()
      })
    }
  }

  private get knowsOffers(): boolean {
    return this.isSettled && this.unconfirmed === 0
  }

  /** This node stops or leaves. Returns the bridges that other nodes now take over. */
  withdraw(): ReadonlyArray<string> {
    this.isWithdrawn = true
    this.change(new Map())
    this.decide()
    return this.names.filter((bridge) => this.nodeOf(bridge) !== undefined)
  }

  /** This node is a member again. */
  rejoin(): void {
    if (!this.isWithdrawn) return
    this.isWithdrawn = false
    this.announce()
  }

  /** The node that has to run the bridge. Undefined: no node has it in its settings, or this node does not know yet. */
  nodeOf(bridge: string): string | undefined {
    const { self } = this.options.bus
    const able: Array<string> = []
    let runner: string | undefined
    let latest = 0
    for (const name of this.options.members.present) {
      const since = (name === self.name ? this.own : this.others.get(name))?.bridges.get(bridge)
      if (since === undefined) continue
      able.push(name)
      if (since === 0 || since < latest || (since === latest && name < (runner ?? ""))) continue
      runner = name
      latest = since
    }
    // At its start, this node may not know yet that another one has taken the bridge.
    if (runner !== undefined && (runner !== self.name || this.isSettled)) return runner
    return this.knowsOffers && able.length > 0 ? rendezvous(able, bridge) : undefined
  }

  private decide(): void {
    const { bus: { self }, clock } = this.options
    const decided = new Map<string, number>()
    for (const [bridge, since] of this.own.bridges) {
      const node = this.nodeOf(bridge)
      // Until this node knows the others, it does not change its announcement.
      decided.set(bridge, node === self.name ? since || clock.next() : node === undefined ? since : 0)
    }
    this.change(decided)
    for (const listener of this.listeners) listener()
  }

  private change(bridges: ReadonlyMap<string, number>): void {
    const before = this.own.bridges
    if (before.size === bridges.size && [...bridges].every(([bridge, since]) => before.get(bridge) === since)) return
    this.own = { ...this.own, version: this.own.version + 1, bridges }
    for (const peer of this.options.bus.peers.keys()) this.tell(peer, [this.options.bus.self.name])
  }

  /** Begins to choose nodes when this node has heard from all others, or has waited long enough. */
  private settle(): void {
    if (this.isSettled) return
    const { bus, expectsPeers, members, now } = this.options
    this.startedAt ??= now()
    if (this.names.length > 0 && this.awaitsHandshake) return
    const isDue = now() - this.startedAt >= startMillis
    const isAlone = bus.peers.size === 0 && expectsPeers()
    // A link is up before its node is a member.
    const isUnheard = (name: string) => !this.others.has(name) || !members.present.includes(name)
    const others = [...members.present, ...bus.peers.keys()].filter((name) => name !== bus.self.name)
    if (!isDue && (isAlone || others.some(isUnheard))) return
    this.isSettled = true
    this.decide()
    this.notifyWaiting()
  }

  private get awaitsHandshake(): boolean {
    const { isLinking, now } = this.options
    return now() - (this.startedAt ?? now()) < linkingMillis && isLinking()
  }

  private notifyWaiting(): void {
    if (!this.knowsOffers) return
    for (const done of this.waiting.splice(0)) done()
  }

  // --- the bus -----------------------------------------------------------------------------------------------------

  linkUp({ name }: Peer): void {
    this.tell(name, [this.options.bus.self.name, ...this.others.keys()])
  }

  linkDown({ name }: Peer): void {
    this.due.delete(name)
  }

  receive({ name: from }: Peer, _: FrameKind, bytes: Buffer): void {
    const reader = new BodyReader(bytes)
    const news: Array<string> = []
    while (!reader.atEnd) {
      const name = reader.text()
      if (this.isNews(name, Offer.readFrom(reader))) news.push(name)
    }
    if (news.length === 0) return
    // Two nodes may have no link to each other, so announcements are passed on.
    for (const peer of this.options.bus.peers.keys()) {
      if (peer !== from) this.tell(peer, news.filter((name) => name !== peer))
    }
    this.settle()
    this.decide()
  }

  private isNews(name: string, offer: Offer): boolean {
    const known = this.others.get(name)
    if (name === this.options.bus.self.name || (known === undefined && this.others.size >= maxNodes)) return false
    if (known !== undefined && !isLater(offer, known)) return false
    for (const since of offer.bridges.values()) this.options.clock.observe(since)
    this.others.set(name, offer)
    return true
  }

  writable({ name }: Peer): void {
    this.tell(name, [])
  }

  tick(): void {
    this.settle()
    for (const peer of this.due.keys()) this.tell(peer, [])
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.others.delete(name)
    this.decide()
  }

  private tell(peer: string, nodes: ReadonlyArray<string>): void {
    const due = this.due.get(peer) ?? new Set<string>()
    for (const node of nodes) due.add(node)
    if (due.size === 0) return
    const body = this.body.reset()
    for (const node of due) {
      const offer = node === this.options.bus.self.name ? this.own : this.others.get(node)
      if (offer !== undefined) Offer.writeTo(body.text(node), offer)
    }
    // The remaining announcements are sent when the link has room.
    if (this.options.bus.send(peer, FrameKind.Bridges, body.written())) this.due.delete(peer)
    else this.due.set(peer, due)
  }
}

const isLater = (one: Offer, other: Offer): boolean =>
  one.epoch === other.epoch ? one.version > other.version : one.epoch > other.epoch
