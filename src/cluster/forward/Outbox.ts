// The account of one PeerStream: how much it keeps, and which entries have to go when that is too much. Plain code.
// Invariant: while the outbox is less than half full, it only adds and subtracts. So it costs linked nodes nothing.
import { invariant } from "../../std/invariant.ts"
import type { Entry } from "./Entry.ts"
import { OutboxShares, type WhenFull } from "./OutboxShares.ts"

export interface OutboxLimits {
  readonly outboxMessages: number
  readonly outboxBytes: number
  readonly outboxWhenFull: WhenFull
}

/** The number of dropped messages, by the subscriptions that they were kept for. */
export type OutboxDrops = ReadonlyMap<string, number>

export interface OutboxOwner {
  /** Names the subscriptions on the peer that an entry is kept for. */
  subscriptionsOf(peer: string, entry: Entry): string
  /** These subscriptions have lost their first message since the outbox had room. */
  onLoss(peer: string, subscriptions: string): void
  /** The outbox has room again. */
  onRoom(peer: string, losses: OutboxDrops): void
}

/** Losses are counted and reported under this many names. All others count as `otherSubscriptions`. */
const mostNamed = 10
const otherSubscriptions = "(others)"

export class Outbox {
  messages = 0
  bytes = 0
  /** Undefined while the outbox has much room. */
  private shares: OutboxShares | undefined = undefined
  private losses = new Map<string, number>()
  private readonly peer: string
  private readonly limits: OutboxLimits
  private readonly owner: OutboxOwner

  constructor(peer: string, limits: OutboxLimits, owner: OutboxOwner) {
    this.peer = peer
    this.limits = limits
    this.owner = owner
  }

  get isHalfFull(): boolean {
    return this.messages * 2 >= this.limits.outboxMessages || this.bytes * 2 >= this.limits.outboxBytes
  }

  get isNearlyFull(): boolean {
    return this.messages * 4 >= this.limits.outboxMessages * 3 || this.bytes * 4 >= this.limits.outboxBytes * 3
  }

  get isOverfull(): boolean {
    return this.messages > this.limits.outboxMessages || this.bytes > this.limits.outboxBytes
  }

  /** True if some entries are in shares. */
  get hasShares(): boolean {
    return this.shares !== undefined
  }

  add(messages: number, bytes: number): void {
    this.messages += messages
    this.bytes += bytes
  }

  remove(entry: Entry): void {
    this.add(-entry.count, -entry.bytes)
    invariant(this.messages > 0 || this.bytes === 0, "an outbox without messages has no bytes")
    this.shares?.remove(entry)
  }

  /** Puts the next entry of the stream into its share. */
  assign(entry: Entry): void {
    const { outboxBytes: bytes, outboxMessages: messages, outboxWhenFull } = this.limits
    this.shares ??= new OutboxShares({ messages, bytes }, outboxWhenFull)
    this.shares.add(entry, this.owner.subscriptionsOf(this.peer, entry))
  }

  forgetShares(): void {
    this.shares = undefined
  }

  /**
   * Returns an entry that has to be dropped, and notes the loss. All entries must be in their shares. With
   * "drop_oldest", the `newest` entry may exceed the size of the outbox, so that a very large message still arrives.
   */
  nextLoss(newest: Entry | undefined): Entry | undefined {
    const { outboxBytes, outboxMessages, outboxWhenFull } = this.limits
    if (!this.isOverfull) return undefined
    const measure = this.messages > outboxMessages ? "messages" : "bytes"
    const loser = this.shares?.loser(measure)
    if (loser === undefined) return undefined
    const { entry, name } = loser
    const isSpared = entry === newest && outboxWhenFull === "drop_oldest" && measure === "bytes"
    if (isSpared && this.bytes - entry.bytes <= outboxBytes) return undefined
    this.noteLoss(this.losses.has(name) || this.losses.size < mostNamed ? name : otherSubscriptions, entry.count)
    return entry
  }

  private noteLoss(name: string, messages: number): void {
    const before = this.losses.get(name) ?? 0
    this.losses.set(name, before + messages)
    if (before === 0) this.owner.onLoss(this.peer, name)
  }

  /** Reports the losses once the outbox has room again. */
  reportRoom(): void {
    const { losses } = this
    if (losses.size === 0 || this.isHalfFull) return
    this.losses = new Map()
    this.owner.onRoom(this.peer, losses)
  }
}
