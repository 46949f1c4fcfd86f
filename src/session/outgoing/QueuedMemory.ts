// Counts the memory of messages that wait in sessions, in queues and inflight windows. The node has one such object.
// Above its limit it asks sessions to give memory back. Durable sessions leave their messages on disk, others drop some
// by the policy of their queue. Long before that, the sessions of absent clients leave their messages on disk. So the
// memory does not grow with the store.
// Invariant: a message counts once, however many sessions hold it. Each session that holds it adds the cost of one
// delivery.
import type { Message } from "../../mqtt/Message.ts"
import type { Waiter } from "../../store/Journal.ts"

/**
 * Size in bytes of the objects around a message and around each of its deliveries, without the packet itself. Measured
 * on Bun and rounded up.
 */
export const messageOverhead = 300
export const deliveryOverhead = 200

/** The messages of one session. */
export interface MemoryHolder {
  /** How many bytes the session could give back. */
  readonly heldBytes: number
  /** True if the store has the messages, so that none is lost. */
  readonly isStored: boolean
  /** Asks the session to give memory back in its next turn. */
  giveBack(): void
  /** Asks the session to leave its messages on disk, if they are many and its client is away. */
  rest(): void
}

export const sizeOf = (message: Message): number => message.end - message.start

/**
 * The broker needs a copy of the packet for each client that reads slowly. So if many clients wait for a large message,
 * they get it one after the other.
 */
const largeMessage = 64 * 1024

/** After the memory was full, sessions give back this share of the limit. */
const freedShare = 0.25

/** Whenever the memory has grown by this many bytes, the sessions of absent clients leave their messages on disk. */
const restingGrowth = 64 * 1024 * 1024

export class QueuedMemory {
  limit: number
  private bytes = 0
  /** The lowest value of `bytes` that `watch` has seen since the sessions last rested. */
  private lowest = 0
  private readonly holders = new Set<MemoryHolder>()
  /** Sessions that were asked and have not had their turn. */
  private readonly asked = new Set<MemoryHolder>()

  private readonly collect: () => void
  /** Bytes that clients have not read yet. */
  private unsent = 0
  /** Bytes of packets that clients have begun to send. */
  private begun = 0
  /** Sessions with a large message that waits until other clients have read theirs. */
  private readonly postponed = new Set<Waiter>()

  /** `collect` is called when much memory was given back. That memory stays garbage until the runtime collects it. */
  constructor(limit: number, collect: () => void = () => {}) {
    this.limit = limit
    this.collect = collect
  }

  get used(): number {
    return this.bytes
  }

  get isFull(): boolean {
    return this.bytes > this.limit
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
  answered(holder: MemoryHolder): void {
    if (this.asked.delete(holder) && this.asked.size === 0) this.collect()
  }

  /** The total size of incomplete packets has changed by this number of bytes. */
  begunChanged(difference: number): void {
    this.begun += difference
  }

  /**
   * Returns true if a client may keep this number of bytes of an unfinished packet here. Small packets are always
   * allowed.
   */
  mayBegin(bytes: number): boolean {
    return this.begun <= this.limit / 2 || bytes < largeMessage
  }

  /** The number of bytes that sockets hold has changed. */
  unsentChanged(difference: number): void {
    this.unsent += difference
    if (this.postponed.size === 0 || this.unsent > this.limit / 4) return
    const woken = [...this.postponed]
    this.postponed.clear()
    for (const session of woken) session.wake()
  }

  /**
   * Returns true if the message has to wait because sockets hold too much. `message` is null if the session has not
   * read the message yet. The session is woken when the message may go.
   */
  postpones(message: Message | null, session: Waiter): boolean {
    if (this.unsent <= this.limit / 2 || (message !== null && sizeOf(message) < largeMessage)) return false
    this.postponed.add(session)
    return true
  }

  /** A session calls this when it holds more than before. */
  watch(): void {
    if (this.isFull) return this.relieve()
    if (this.bytes < this.lowest) this.lowest = this.bytes
    if (this.bytes - this.lowest < restingGrowth) return
    this.lowest = this.bytes
    for (const holder of this.holders) holder.rest()
  }

  /**
   * Asks the sessions that hold the most memory. Sessions that lose no message by this are asked first. A few passes
   * over all holders free a quarter of the limit.
   */
  relieve(): void {
    if (!this.isFull || this.asked.size > 0) return
    const wanted = this.bytes - this.limit * (1 - freedShare)
    const holders = [...this.holders].filter(({ heldBytes }) => heldBytes > 0)
    const stored = largest(holders.filter(({ isStored }) => isStored), wanted)
    const left = wanted - bytesOf(stored)
    const others = left <= 0 ? [] : largest(holders.filter(({ isStored }) => !isStored), left)
    for (const holder of [...stored, ...others]) {
      this.asked.add(holder)
      holder.giveBack()
    }
  }
}

const bytesOf = (holders: ReadonlyArray<MemoryHolder>): number =>
  holders.reduce((sum, { heldBytes }) => sum + heldBytes, 0)

/**
 * Returns the largest holders, as many as are needed to reach `wanted` bytes. It groups them by powers of two, which
 * costs less than sorting.
 */
const largest = (holders: ReadonlyArray<MemoryHolder>, wanted: number): ReadonlyArray<MemoryHolder> => {
  const sums = new Map<number, number>()
  for (const { heldBytes } of holders) {
    const group = magnitude(heldBytes)
    sums.set(group, (sums.get(group) ?? 0) + heldBytes)
  }
  let least = Infinity
  let sum = 0
  for (const [group, bytes] of [...sums].sort(([a], [b]) => b - a)) {
    if (sum >= wanted) break
    least = group
    sum += bytes
  }
  return holders.filter(({ heldBytes }) => magnitude(heldBytes) >= least)
}

const magnitude = (bytes: number): number => Math.floor(Math.log2(bytes))
