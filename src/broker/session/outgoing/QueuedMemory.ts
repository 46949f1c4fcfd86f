// Counts the memory of messages that wait in sessions, in queues, inflight windows and sockets. The node has one such
// object. Above its limit the largest holders give memory back (`planReclaim`) and pause (Backpressure.ts). Only then
// are they grouped by owner. Long before that, the sessions of absent clients leave their messages on disk. So the
// memory does not grow with the store.
// Invariant: a message counts once, however many sessions hold it. Each session that holds it adds the cost of one
// delivery.
import { sumOf } from "../../../base/std/collections.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { Backpressure, type Sender } from "./Backpressure.ts"
import { FairShares } from "./FairShares.ts"
import {
  deliveryOverhead,
  largePacket,
  littleBytes,
  type MemoryHolder,
  type MemoryUsage,
  messageOverhead,
  sizeOf
} from "./MemoryHolder.ts"

/** A pass over all holders is repeated when the memory has changed by this share of the limit. */
const stepShare = 1 / 16

/** Whenever the memory has grown by this many bytes, the sessions of absent clients leave their messages on disk. */
const spillGrowth = 64 * 1024 * 1024

const shrinkEveryMillis = 10_000

/** Memory that was given back stays garbage until the runtime collects it. */
export interface Collector {
  /** Much memory was given back. */
  freed(): void
  /** Called often while much memory is in use, and while large packets come or go. */
  check(): void
}

export class QueuedMemory {
  limit: number
  readonly backpressure: Backpressure = new Backpressure(this)
  readonly unfinished: UnfinishedPackets = new UnfinishedPackets(this)
  /** The memory of the indexes of LatestOnly.ts, which limits it. It is no part of `used`. */
  indexBytes = 0
  private bytes = 0
  /** The lowest value of `bytes` that `watch` has seen since the sessions last spilled to disk. */
  private lowest = 0
  readonly holders = new Set<MemoryHolder>()
  /** Inflight windows that have grown for a burst. */
  readonly largeWindows = new Set<{ shrink(): boolean }>()
  /** Sessions that were asked and have not had their turn. */
  private readonly asked = new Set<MemoryHolder>()

  readonly collector: Collector | undefined
  /** Bytes that clients have not read yet. */
  private unsent = 0
  /** The lowest value of `bytes` that `watch` has seen since the holders last gave memory back. */
  private reclaimedAt = 0
  /** The sum of `bytes` and `unsent` at the last review of the backpressure. */
  private reviewedAt = 0
  private nextSecondAt = 0
  private nextShrinkAt = 0

  constructor(limit: number, collector?: Collector) {
    this.limit = limit
    this.collector = collector
  }

  get used(): number {
    return this.bytes
  }

  get isFull(): boolean {
    return this.bytes + this.unsent > this.limit
  }

  /** True while a session has to call `pauses` before it sends. */
  get isShort(): boolean {
    const { bytes, unsent } = this
    return unsent + (bytes > unsent ? bytes : unsent) > this.limit
  }

  /** From here on it is worth a copy to keep each message in a buffer of its own size. */
  get isMuchUsed(): boolean {
    return this.bytes > this.limit * stepShare
  }

  /** False once a request to give memory back is outdated. */
  get wantsReclaim(): boolean {
    return this.bytes + this.unsent > this.limit * keptShare
  }

  /** The sessions that wait for their clients to read or to acknowledge. */
  senders(): ReadonlyArray<Sender> {
    return [...this.holders].filter((holder): holder is MemoryHolder & Sender => (holder.sentBytes ?? 0) > 0)
  }

  /** See `Backpressure.pauses`. */
  pauses(sender: Sender, bytes: number, topic: string): boolean {
    this.review()
    if (bytes >= largePacket) this.collector?.check()
    return this.backpressure.pauses(sender, { bytes, topic })
  }

  /** Counts memory of a holder beside its messages. A negative number releases it. */
  charge(bytes: number): void {
    this.bytes += bytes
  }

  hold(message: Message): void {
    this.bytes += message.holders++ === 0 ? sizeOf(message) + messageOverhead + deliveryOverhead : deliveryOverhead
  }

  release(message: Message): void {
    this.bytes -= --message.holders === 0 ? sizeOf(message) + messageOverhead + deliveryOverhead : deliveryOverhead
  }

  /** From now on the holder may be asked to give memory back. */
  add(holder: MemoryHolder): void {
    this.holders.add(holder)
  }

  remove(holder: MemoryHolder): void {
    this.holders.delete(holder)
    this.asked.delete(holder)
  }

  /** The holder has given back what it could. */
  responded(holder: MemoryHolder): void {
    if (!this.asked.delete(holder) || this.asked.size > 0) return
    this.collector?.freed()
    this.collector?.check()
    // Messages that have come since the request may need another pass.
    this.watch()
  }

  /** The number of bytes that sockets hold has changed. */
  unsentChanged(difference: number): void {
    this.unsent += difference
    this.review()
  }

  /** Divides the memory anew if it has changed much. */
  review(): void {
    const load = this.bytes + this.unsent
    if (Math.abs(load - this.reviewedAt) < this.limit * stepShare) return
    this.reviewedAt = load
    if (load > this.limit / 4) this.collector?.check()
    this.backpressure.review()
  }

  /** With less memory in use, `tick` has nothing urgent to do. */
  get needsEachTick(): boolean {
    return this.bytes + this.unsent + this.unfinished.total > this.limit / 4
  }

  /** `now` is a time of the broker's clock. */
  tick(now: number): void {
    if (this.needsEachTick) this.collector?.check()
    if (now < this.nextSecondAt) return
    this.nextSecondAt = now + 1_000
    this.backpressure.onSecond()
    if (now >= this.nextShrinkAt) this.shrinkWindows(now)
    // Clients may have left messages in flight. So a pass follows within four seconds, even without growth.
    this.reclaimedAt = Math.max(0, this.reclaimedAt - this.limit * stepShare / 4)
    if (this.isFull) this.reclaim()
  }

  private shrinkWindows(now: number): void {
    this.nextShrinkAt = now + shrinkEveryMillis
    for (const window of this.largeWindows) if (window.shrink()) this.largeWindows.delete(window)
  }

  /** A holder calls this when it holds more than before. */
  watch(): void {
    if (this.bytes < this.reclaimedAt) this.reclaimedAt = this.bytes
    if (this.isFull) return this.reclaim()
    if (this.bytes < this.lowest) this.lowest = this.bytes
    if (this.bytes - this.lowest < spillGrowth) return
    this.lowest = this.bytes
    for (const holder of this.holders) holder.spillToDisk?.()
  }

  private reclaim(): void {
    if (this.asked.size > 0 || this.bytes - this.reclaimedAt < this.limit * stepShare) return
    this.reclaimedAt = this.bytes
    const plan = planReclaim(this.holders, this.limit, this.unsent)
    for (const holder of plan.keys()) this.asked.add(holder)
    for (const [holder, keptBytes] of plan) holder.giveBack(keptBytes)
  }
}

// --- reclaiming memory -----------------------------------------------------------------------------------------------
// Decides who gives memory back when the memory for messages is full.
// No message is dropped if it is enough to leave stored messages on disk.

/** Holders give memory back until this share of the limit is in use. */
const keptShare = 0.75

interface Measured {
  readonly holder: MemoryHolder
  readonly usage: MemoryUsage
}

/** Returns the holders that have to pay, each with the argument for its `giveBack`. `unsent` bytes cause only spills. */
const planReclaim = (
  holders: Iterable<MemoryHolder>,
  limit: number,
  unsent: number
): ReadonlyMap<MemoryHolder, number> => {
  const all: Array<Measured> = []
  for (const holder of holders) {
    const usage = holder.measure()
    if (usage !== null) all.push({ holder, usage })
  }
  const rest = sumOf(all, ({ usage }) => usage.droppable + usage.pinned)
  return new Map([
    ...spills(all, Math.max(limit / 16, limit * keptShare - rest - unsent)),
    ...rest > limit ? drops(all, limit) : []
  ])
}

function* spills(all: ReadonlyArray<Measured>, budget: number): Iterable<[MemoryHolder, number]> {
  const claims = all.map(({ holder, usage }) => ({ holder, owner: holder.owner, bytes: usage.spillable }))
  const shares = new FairShares(claims, budget)
  for (const claim of claims) if (shares.isExceededBy(claim)) yield [claim.holder, Infinity]
}

function* drops(all: ReadonlyArray<Measured>, limit: number): Iterable<[MemoryHolder, number]> {
  const claims = all.map(({ holder, usage }) => ({
    holder,
    usage,
    owner: holder.owner,
    bytes: usage.droppable + usage.pinned,
    size: usage.droppableCost + usage.pinned
  }))
  const shares = new FairShares(claims, limit * keptShare)
  const payers = claims.filter((claim) => claim.usage.droppable > 0 && shares.isExceededBy(claim))
  const spared = modestAmong(payers.map(({ usage }) => usage), limit)
  for (const { holder, usage, owner } of payers) {
    if (!spared.has(usage)) yield [holder, Math.max(0, shares.of(owner) - usage.pinned)]
  }
}

/**
 * Among many small holders, one message can make a modest client the largest. So a holder with one message and little
 * beside it is spared, unless many have its size.
 */
const modestAmong = (payers: ReadonlyArray<MemoryUsage>, limit: number): ReadonlySet<MemoryUsage> => {
  const candidates = payers.filter((one) => one.droppableCost - one.largestCost <= littleBytes)
  const bySize = Map.groupBy(candidates, ({ droppableCost }) => 2 ** Math.ceil(Math.log2(droppableCost)))
  let reserve = limit / 2
  return new Set(
    [...bySize].sort(([one], [other]) => one - other).flatMap(([size, alike]) => {
      const bytes = sumOf(alike, ({ droppable }) => droppable)
      if (bytes > Math.min(reserve, Math.max(size, limit / 16))) return []
      reserve -= bytes
      return alike
    })
  )
}

interface PacketHolder {
  readonly owner: Owner
  /** Closes the connection. */
  evict(): void
}

/** Less than this belongs to the cost of a connection. So ordinary traffic needs no entry. */
const countedFrom = 16 * 1024

/**
 * Counts the packets that clients have begun to send, and those that wait in the sockets of ended connections. Only the
 * end of a socket frees them. Plain state of the QueuedMemory.
 * At the limit the largest owners lose connections, whoever has sent the last bytes.
 */
class UnfinishedPackets {
  private readonly memory: { readonly limit: number; readonly collector: { check(): void } | undefined }
  /** The holder that has made no progress for the longest time comes first. */
  private readonly held = new Map<PacketHolder, number>()
  total = 0

  constructor(memory: UnfinishedPackets["memory"]) {
    this.memory = memory
  }

  change(holder: PacketHolder, before: number, bytes: number): void {
    if (before >= countedFrom) this.remove(holder)
    if (bytes < countedFrom) return
    this.memory.collector?.check()
    this.held.set(holder, bytes)
    this.total += bytes
    const limit = Math.max(this.memory.limit / 2, 4 * countedFrom)
    if (this.total > limit) this.reclaim(limit * keptShare)
  }

  claims() {
    return Array.from(this.held, ([holder, bytes]) => ({ holder, owner: holder.owner, bytes }))
  }

  private remove(holder: PacketHolder): void {
    this.total -= this.held.get(holder) ?? 0
    this.held.delete(holder)
  }

  /** An owner loses its silent connections first, so that many small packets do not displace one that is arriving. */
  private reclaim(budget: number): void {
    const claims = this.claims()
    const shares = new FairShares(claims, budget)
    for (const own of Map.groupBy(claims, ({ owner }) => owner).values()) {
      let excess = sumOf(own, (claim) => shares.isExceededBy(claim) ? claim.bytes - shares.of(claim.owner) : 0)
      const average = sumOf(own, ({ bytes }) => bytes) / own.length
      for (const { bytes, holder } of own) {
        if (excess <= 0) break
        if (bytes < average / 2) continue
        excess -= bytes
        this.remove(holder)
        holder.evict()
      }
    }
  }
}
