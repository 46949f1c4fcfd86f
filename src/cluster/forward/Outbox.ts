// The account of one PeerStream: how much it keeps in memory, and which entries have to go when that is too much. With a
// store, later entries wait on disk instead (Overflow.ts). Plain code.
// While the outbox is less than half full, it only adds and subtracts. So it costs linked nodes nothing.
import { BinaryHeap } from "../../base/std/BinaryHeap.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { ClusterSettings } from "../../config/Settings.ts"
import { type Entry, isAfter, nowhere } from "./Entry.ts"

export type OutboxLimits = Pick<ClusterSettings, "outboxBytes" | "outboxMessages" | "outboxWhenFull">

/** The number of dropped messages, by the subscriptions that they were kept for. */
export type OutboxDrops = ReadonlyMap<string, number>

export interface OutboxOwner {
  /** Names the subscriptions on the peer that an entry is kept for. */
  subscriptionsOf(peer: string, entry: Entry): string
  /** These subscriptions have lost their first message since the outbox had room. */
  onLoss(peer: string, subscriptions: string): void
  onRoom(peer: string, losses: OutboxDrops): void
}

/** An outbox has at most this much in memory. Without a store, this is its default limit. */
const memoryMessages = 100_000
const memoryBytes = 128 * 1024 * 1024

/** Losses are counted and reported under this many names. All others count as `otherSubscriptions`. */
const maxNamed = 10
const otherSubscriptions = "(others)"

export class Outbox {
  messages = 0
  bytes = 0
  /** Undefined while the outbox has much room. */
  private shares: OutboxShares | undefined = undefined
  private losses = new Map<string, number>()
  private readonly peer: string
  private readonly limits: OutboxLimits
  private readonly room: Room
  private readonly owner: OutboxOwner

  constructor(peer: string, limits: OutboxLimits, owner: OutboxOwner, hasStore: boolean) {
    this.peer = peer
    this.limits = limits
    const roomOf = (limit: number, memory: number) => hasStore ? Math.min(limit || memory, memory) : limit || memory
    this.room = {
      messages: roomOf(limits.outboxMessages, memoryMessages),
      bytes: roomOf(limits.outboxBytes, memoryBytes)
    }
    this.owner = owner
  }

  get isHalfFull(): boolean {
    return this.messages * 2 >= this.room.messages || this.bytes * 2 >= this.room.bytes
  }

  get isNearlyFull(): boolean {
    return this.messages * 4 >= this.room.messages * 3 || this.bytes * 4 >= this.room.bytes * 3
  }

  get isOverfull(): boolean {
    return this.messages > this.room.messages || this.bytes > this.room.bytes
  }

  hasRoomFor({ bytes, count }: Entry): boolean {
    return this.messages + count <= this.room.messages && this.bytes + bytes <= this.room.bytes
  }

  /** Unlike `isOverfull`, this ignores the settings, which may have been lowered since the entries were stored. */
  get fillsMemory(): boolean {
    return this.messages >= memoryMessages || this.bytes >= memoryBytes
  }

  /** How full the outbox would be with this much more. 1 is its limit. `diskBytes` is its share of the disk. */
  fillWith(messages: number, bytes: number, diskBytes: number): number {
    const { outboxBytes, outboxMessages } = this.limits
    return Math.max(
      (this.messages + messages) / (outboxMessages || Infinity),
      (this.bytes + bytes) / (outboxBytes || Math.max(memoryBytes, diskBytes))
    )
  }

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
    this.shares ??= new OutboxShares(this.room, this.limits.outboxWhenFull)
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
    const { limits: { outboxWhenFull }, room } = this
    if (!this.isOverfull) return undefined
    const measure = this.messages > room.messages ? "messages" : "bytes"
    const loser = this.shares?.loser(measure)
    if (loser === undefined) return undefined
    const { entry, name } = loser
    const isSpared = entry === newest && outboxWhenFull === "drop_oldest" && measure === "bytes"
    if (isSpared && this.bytes - entry.bytes <= room.bytes) return undefined
    this.noteLoss(name, entry.count)
    return entry
  }

  /** All entries must be in their shares. */
  get largestShare(): string | undefined {
    return this.shares?.loser("bytes")?.name
  }

  /** Like `nextLoss`, for an outbox that is full on disk. Undefined: these subscriptions have no entry in memory. */
  nextLossOf(name: string): Entry | undefined {
    const entry = this.shares?.nextOf(name)
    if (entry !== undefined) this.noteLoss(name, entry.count)
    return entry
  }

  noteLoss(subscriptions: string, messages: number): void {
    const name = this.losses.has(subscriptions) || this.losses.size < maxNamed ? subscriptions : otherSubscriptions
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

type WhenFull = OutboxLimits["outboxWhenFull"]

/** The two limits of an outbox. */
type Measure = "messages" | "bytes"
type Room = Readonly<Record<Measure, number>>

/** The name of the share of runs whose messages are for different subscriptions. A run cannot be split. */
export const severalSubscriptions = "(several)"

class Share {
  readonly name: string
  messages = 0
  bytes = 0
  private entries: Array<Entry> = []
  private first = 0

  constructor(name: string) {
    this.name = name
  }

  /** The entry that this policy drops first. */
  next(policy: WhenFull): Entry | undefined {
    return policy === "drop_oldest" ? this.entries[this.first] : this.entries.at(-1)
  }

  add(entry: Entry): void {
    this.entries.push(entry)
    this.messages += entry.count
    this.bytes += entry.bytes
  }

  remove(entry: Entry): void {
    while (this.entries.at(-1)?.isGone === true) this.entries.pop()
    while (this.entries[this.first]?.isGone === true) this.first++
    this.messages -= entry.count
    this.bytes -= entry.bytes
    if (this.first * 8 < this.entries.length) return
    this.entries = this.entries.slice(this.first)
    this.first = 0
  }
}

/**
 * Decides which message a full outbox drops. Messages for the same subscriptions form a share, and the largest share
 * loses one. So a flood only pushes out its own messages. An outbox makes it when it fills up.
 * Invariant: entries are added in the order of their stream, and no entry at an end of a share is gone.
 */
export class OutboxShares {
  private readonly byName = new Map<string, Share>()
  private readonly byEntry = new Map<Entry, Share>()
  private readonly rankings: Readonly<Record<Measure, BinaryHeap<Share>>>
  private readonly room: Room
  private readonly policy: WhenFull

  constructor(room: Room, policy: WhenFull) {
    this.room = room
    this.policy = policy
    this.rankings = { messages: this.rankingBy("messages"), bytes: this.rankingBy("bytes") }
  }

  /** `name` stands for the subscriptions that the entry is kept for. */
  add(entry: Entry, name: string): void {
    const share = this.byName.get(name) ?? new Share(name)
    this.byName.set(name, share)
    this.byEntry.set(entry, share)
    share.add(entry)
    this.rank(share)
  }

  /** The entry is gone. */
  remove(entry: Entry): void {
    const share = this.byEntry.get(entry)
    if (share === undefined) return
    this.byEntry.delete(entry)
    share.remove(entry)
    if (share.messages === 0) this.byName.delete(share.name)
    this.rank(share)
  }

  /** Returns the entry to drop when this limit is exceeded, with the name of its share. */
  loser(measure: Measure): { readonly entry: Entry; readonly name: string } | undefined {
    const share = this.rankings[measure].first
    const entry = share?.next(this.policy)
    return share === undefined || entry === undefined ? undefined : { entry, name: share.name }
  }

  nextOf(name: string): Entry | undefined {
    return this.byName.get(name)?.next(this.policy)
  }

  private rank(share: Share): void {
    for (const ranking of [this.rankings.messages, this.rankings.bytes]) {
      if (share.messages === 0) ranking.delete(share)
      else ranking.update(share)
    }
  }

  /** Among shares of equal size, the policy decides. */
  private rankingBy(measure: Measure): BinaryHeap<Share> {
    const { policy } = this
    return new BinaryHeap((one, other) => {
      const lead = this.weightOf(one, measure) - this.weightOf(other, measure)
      if (lead !== 0) return lead > 0
      return isAfter(one.next(policy) ?? nowhere, other.next(policy) ?? nowhere) === (policy === "drop_newest")
    })
  }

  /** Mixed runs may have the few messages of a quiet subscription. So they are safe in one half of the outbox. */
  private weightOf(share: Share, measure: Measure): number {
    return share[measure] - (share.name === severalSubscriptions ? this.room[measure] / 2 : 0)
  }
}
