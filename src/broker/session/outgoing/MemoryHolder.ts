// Declares the interface between QueuedMemory.ts and the holders of messages, and estimates the memory of a message.
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Message } from "../../../mqtt/Message.ts"

/**
 * Size in bytes of the objects around a message and around each of its deliveries, without the packet itself. Measured
 * on Bun and rounded up.
 */
export const messageOverhead = 300
export const deliveryOverhead = 200

export const largePacket = 64 * 1024

/** A session that holds up to this many bytes holds little. */
export const littleBytes = 32 * 1024

export const sizeOf = (message: Message): number => message.end - message.start

/** The memory of messages that nobody else holds. */
export const costOf = (packetBytes: number, count: number): number =>
  packetBytes + count * (messageOverhead + deliveryOverhead)

/** All holders of a message have an equal part of its memory. */
export const partOf = (message: Message): number =>
  (sizeOf(message) + messageOverhead) / message.holders + deliveryOverhead

/** The memory of one holder in bytes, by the way in which it can be freed. Each message counts with `partOf`. */
export class MemoryUsage {
  /** The store has these messages too. */
  spillable = 0
  /** Only the client can free this. */
  pinned = 0
  droppable = 0
  /** The `costOf` all droppable messages, and of the largest one. */
  droppableCost = 0
  largestCost = 0

  addDroppable(message: Message): void {
    const cost = costOf(sizeOf(message), 1)
    this.droppable += partOf(message)
    this.droppableCost += cost
    this.largestCost = Math.max(this.largestCost, cost)
  }
}

export interface MemoryHolder {
  readonly owner: Owner
  /** Only a `Sender` has this. */
  readonly sentBytes?: number
  /** Visits each message. Null: it holds nothing. */
  measure(): MemoryUsage | null
  /**
   * Asks the holder to leave its stored messages on disk, and to drop others until their `costOf` is at most
   * `keptBytes`.
   * It calls `responded` afterwards.
   */
  giveBack(keptBytes: number): void
  /** Asks a session to leave its messages on disk, if they are many and its client is away. */
  spillToDisk?(): void
}
