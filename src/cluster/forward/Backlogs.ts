// Tells a moving session whether older messages are still on their way to its former node. A node that returns gets the
// outboxes of all others, which can take many seconds. Meanwhile their barriers wait behind these messages, and newer
// ones must not overtake them. So a node announces its backlog to all peers. A part of the cluster. A backlog counts
// only while it makes progress, so a silent member holds no session up.
import { getOrInsert } from "../../base/std/collections.ts"
import { type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { isAfter, type Position } from "./Entry.ts"
import type { ForwardContext, Forwarder } from "./Forwarder.ts"
import type { Oldest } from "./Overflow.ts"

export interface BacklogsOptions extends ForwardContext {
  readonly forwarder: Pick<Forwarder, "isClosed" | "known" | "pulled" | "reached">
}

/** A peer has caught up when its oldest unacknowledged message is younger than its link, and than this, in ms. */
const caughtUpMillis = 500
/** A backlog is not announced while the peer acknowledges nothing for this long, in ms. */
const stalledMillis = 5_000
/** A peer that never catches up is announced for this long, in ms. */
const longestMillis = 300_000
/** The backlog of a member counts for this long after its last announcement or message, in ms. */
const heardMillis = 1_000

interface Sending {
  readonly since: number
  oldest: Oldest | undefined
  progressAt: number
  isAnnounced: boolean
}

interface Heard {
  at: number
  /** The last position of the member that had arrived here at that time. */
  reached: Position
}

export class Backlogs implements BusPart {
  readonly kinds = [FrameKind.Backlog]
  private readonly options: BacklogsOptions
  /** The peers that have not caught up since their link came up. */
  private readonly sending = new Map<string, Sending>()
  /** The backlogs of other members, by their receiver and their sender. */
  private readonly heard = new Map<string, Map<string, Heard>>()
  private readonly body = new BodyWriter(256)

  constructor(options: BacklogsOptions) {
    this.options = options
  }

  comesFrom(member: string): boolean {
    const { bus, forwarder } = this.options
    return forwarder.pulled.has(member) || this.isFresh(this.heard.get(bus.self.name)?.get(member))
  }

  /** True if some member, or this node, is sending a backlog to the peer. */
  goesTo(peer: string): boolean {
    return this.sending.has(peer) || [...this.heard.get(peer)?.values() ?? []].some((heard) => this.isFresh(heard))
  }

  /** True if some member is sending a backlog to this node. */
  get isArriving(): boolean {
    return this.options.forwarder.pulled.size > 0 || this.goesTo(this.options.bus.self.name)
  }

  private isFresh(heard: Heard | undefined): boolean {
    return heard !== undefined && this.options.now() - heard.at < heardMillis
  }

  tick(now: number): void {
    const { bus, forwarder } = this.options
    for (const [peer, sending] of this.sending) this.look(peer, sending, now)
    // The announcements for this node stand behind the backlog on the link. So its messages count as progress.
    for (const [member, heard] of this.heard.get(bus.self.name) ?? []) {
      if (isAfter(forwarder.reached(member), heard.reached)) Object.assign(heard, this.heardNow(member))
    }
  }

  private look(peer: string, sending: Sending, now: number): void {
    const { forwarder } = this.options
    const oldest = forwarder.known(peer)?.oldest
    if (oldest !== sending.oldest) sending.progressAt = now
    sending.oldest = oldest
    const isBehind = oldest !== undefined &&
      (forwarder.isClosed || oldest.at <= Math.max(sending.since, now - caughtUpMillis))
    if (!isBehind || now - sending.since >= longestMillis) {
      this.sending.delete(peer)
      if (sending.isAnnounced) this.announce(peer, false)
    } else if (now - sending.progressAt < stalledMillis) {
      sending.isAnnounced = true
      this.announce(peer, true)
    }
  }

  private announce(peer: string, isBehind: boolean): void {
    const { bus } = this.options
    const body = this.body.reset().text(peer).uint8(isBehind ? 1 : 0).written()
    for (const name of bus.peers.keys()) bus.send(name, FrameKind.Backlog, body)
  }

  private heardNow(member: string): Heard {
    return { at: this.options.now(), reached: this.options.forwarder.reached(member) }
  }

  linkUp({ name }: Peer): void {
    const now = this.options.now()
    const sending = { since: now, oldest: undefined, progressAt: now, isAnnounced: false }
    this.sending.set(name, sending)
    this.look(name, sending, now)
  }

  linkDown({ name }: Peer): void {
    this.sending.delete(name)
    for (const receiver of this.heard.keys()) this.forget(name, receiver)
  }

  receive({ name }: Peer, _: FrameKind, bytes: Buffer): void {
    const reader = new BodyReader(bytes)
    const receiver = reader.text()
    if (reader.uint8() === 0) return this.forget(name, receiver)
    getOrInsert(this.heard, receiver, () => new Map()).set(name, this.heardNow(name))
  }

  private forget(sender: string, receiver: string): void {
    const senders = this.heard.get(receiver)
    senders?.delete(sender)
    if (senders?.size === 0) this.heard.delete(receiver)
  }
}
