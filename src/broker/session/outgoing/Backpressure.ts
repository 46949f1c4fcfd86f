// Backpressure: decides which sessions may send while memory is short. A message that was sent cannot be taken back: it
// stays in the socket until the client reads it, and in flight until the client acknowledges it. Plain state of the
// QueuedMemory.
// A client that has taken everything gets a small message at once. No session waits for ever for others.
import { sumOf } from "../../../base/std/collections.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Waiter } from "../../../store/Journal.ts"
import { FairShares } from "./FairShares.ts"
import { largePacket, littleBytes } from "./MemoryHolder.ts"

/** A session whose client is connected. */
export interface Sender extends Waiter {
  readonly owner: Owner
  /** The memory that waits for the client to read or to acknowledge. */
  readonly sentBytes: number
  /** The same, but shared messages count with their `partOf`. It visits each message in flight. */
  measureSent(): number
  /** Rises when the client reads or acknowledges. */
  readonly progress: number
  readonly unreadBytes: number
  disconnectStalled(): void
}

/** The next message of a sender. */
export interface Wanted {
  readonly bytes: number
  readonly topic: string
}

/** The senders divide this share of the limit. */
const sentShare = 3 / 8
const minReserve = 16 * 1024 * 1024

/** A client without progress is stalled after this time. The kernel shows progress in steps, so sent bytes add time. */
const stallSeconds = 5
const slowBytesPerSecond = 128 * 1024

export class Backpressure {
  private readonly memory: { readonly limit: number; readonly isShort: boolean; senders(): ReadonlyArray<Sender> }
  private lazyShares: FairShares | null = null
  private readonly paused = new Map<Sender, Wanted>()
  /** Messages above the share of their senders. Each topic has at most one, so a fan-out cannot use the reserve up. */
  private readonly reserved = new Map<Sender, Wanted>()
  private readonly reservedTopics = new Set<string>()
  private reservedBytes = 0
  private stalls = new Map<Sender, { readonly progress: number; readonly seconds: number }>()

  constructor(memory: Backpressure["memory"]) {
    this.memory = memory
  }

  get hasPaused(): boolean {
    return this.paused.size > 0
  }

  remove(sender: Sender): void {
    this.resume(sender)
    this.releaseReserve(sender)
    if (this.stalls.size > 0) this.stalls.delete(sender)
  }

  /** Returns true if the message has to wait. The sender is woken when it may go. */
  pauses(sender: Sender, wanted: Wanted): boolean {
    this.settle(sender)
    if (!this.fitsShare(sender, wanted.bytes)) {
      if (!this.fitsReserve(sender, wanted)) {
        this.paused.set(sender, wanted)
        return true
      }
      this.reserved.set(sender, wanted)
      this.reservedTopics.add(wanted.topic)
      this.reservedBytes += wanted.bytes
    }
    this.resume(sender)
    return false
  }

  /** True while the sender need not read its next message, because that would have to wait. */
  isPaused(sender: Sender): boolean {
    if (!this.memory.isShort) return false
    this.settle(sender)
    const wanted = this.paused.get(sender)
    if (wanted === undefined) return !this.fitsShare(sender, 0)
    return !this.fitsShare(sender, wanted.bytes) && !this.fitsReserve(sender, wanted)
  }

  /** The sender does not wait for that message any more. */
  resume(sender: Sender): void {
    if (this.paused.size > 0) this.paused.delete(sender)
  }

  private settle(sender: Sender): void {
    if (this.reserved.size > 0 && sender.sentBytes <= littleBytes) this.releaseReserve(sender)
  }

  private releaseReserve(sender: Sender): void {
    const wanted = this.reserved.get(sender)
    if (wanted === undefined) return
    this.reserved.delete(sender)
    this.reservedTopics.delete(wanted.topic)
    this.reservedBytes -= wanted.bytes
  }

  private fitsShare({ owner, sentBytes }: Sender, bytes: number): boolean {
    if (sentBytes <= littleBytes && bytes < largePacket) return true
    const { shares } = this
    // Sent messages cannot be cut to a share. So a share for each further session would have no bound.
    if (shares.total > this.memory.limit && shares.hasToPay(owner)) return false
    // A message may take its size twice: in flight, and in the socket.
    return sentBytes + bytes <= shares.of(owner) && !shares.isExceededBy({ owner, bytes: sentBytes + 2 * bytes })
  }

  /** A message may take half of what is left, so a smaller one always finds room. */
  private fitsReserve({ sentBytes }: Sender, { bytes, topic }: Wanted): boolean {
    const left = Math.max(minReserve, this.memory.limit / 4) - this.reservedBytes
    return sentBytes <= littleBytes && bytes <= left / 2 && !this.reservedTopics.has(topic)
  }

  private get shares(): FairShares {
    return this.lazyShares ??= new FairShares(this.claims(), this.memory.limit * sentShare)
  }

  private claims() {
    return this.memory.senders().map((sender) => ({ sender, owner: sender.owner, bytes: sender.measureSent() }))
  }

  /** The memory in use has changed so much that the shares are outdated. */
  review(): void {
    this.lazyShares = null
    for (const sender of this.reserved.keys()) this.settle(sender)
    for (const sender of this.paused.keys()) {
      if (this.isPaused(sender)) continue
      this.paused.delete(sender)
      sender.wake()
    }
  }

  /** Disconnects stalled clients above their share, if others wait for them or a pause has not been enough. */
  onSecond(): void {
    this.review()
    const former = this.stalls
    if (!this.memory.isShort) return former.clear()
    const claims = this.claims()
    const isNeeded = sumOf(claims, ({ bytes }) => bytes) > 2 * this.memory.limit ||
      [...this.paused.keys()].some(({ sentBytes }) => sentBytes === 0)
    this.stalls = new Map()
    for (const claim of claims) {
      const { sender, sender: { progress } } = claim
      const before = former.get(sender)
      const seconds = before !== undefined && progress <= before.progress ? before.seconds + 1 : 0
      this.stalls.set(sender, { progress, seconds })
      const isStalled = seconds >= stallSeconds + sender.sentBytes / slowBytesPerSecond
      if (isNeeded && isStalled && claim.bytes > littleBytes && this.shares.isExceededBy(claim)) {
        sender.disconnectStalled()
      }
    }
  }
}
