// Messages of a durable session that are on disk and not in memory, after a restart or because the memory for queued
// messages was full. They are read in pages when the client is there and its queue runs low. Plain state of one
// Outgoing. Invariants: pages come in the order of the sequence, so exchanges that were under way come first. New
// deliveries follow all of them, and only the last few are in memory. So the order holds and memory is bounded.
import type { Message } from "../../mqtt/Message.ts"
import { Route } from "../../router/Route.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { type DeliveryPage, hasMore, type StoredDelivery } from "../../store/Engine.ts"
import type { DurableDelivery } from "../../store/DurableDelivery.ts"
import type { Journal, Waiter } from "../../store/Journal.ts"
import type { StoreReads } from "../../store/StoreReads.ts"
import type { DurableState } from "../DurableState.ts"
import { readableMessage } from "../../store/storedMessage.ts"
import { isShared } from "../subscriptions/isShared.ts"
import type { InflightWindow } from "./InflightWindow.ts"
import type { Delivery, OutgoingQueue } from "./OutgoingQueue.ts"
import { type QueuedMemory, sizeOf } from "./QueuedMemory.ts"
import type { SessionServices } from "../SessionServices.ts"

export interface RecordedDelivery extends Delivery {
  readonly record: DurableDelivery
}

const pageSize = 256
/** The next page is read when the queue is shorter than this. */
const lowWater = 128
/** This number of new deliveries is kept in memory. Further ones are read back like the others. */
const freshAtMost = 256
/** Limit in bytes for new deliveries in memory, and for the queue before the next page is read. */
const freshBytesAtMost = 1024 * 1024

/** The messages of a session that gives its memory back. */
export interface SessionMessages {
  readonly services: Pick<SessionServices, "journal" | "memory" | "reads">
  readonly session: Waiter
  readonly durable: DurableState
  readonly queue: OutgoingQueue
  readonly inflight: InflightWindow
  readonly backlog: Backlog | null
  /** True: the client is there, and exchanges that are under way stay in memory. */
  readonly isConnected: boolean
}

export class Backlog {
  /**
   * Number of the oldest deliveries that are dropped when they are read, because the queue reached its limit while they
   * were on disk.
   */
  excess = 0
  /** True while exchanges that were under way may be unread. Until then no packet identifier is free. */
  exchangesUnread = true
  private unread: number
  private fresh: Array<RecordedDelivery> = []
  private readonly journal: Journal
  private readonly reads: StoreReads
  private readonly session: number
  private readonly owner: Waiter
  /**
   * The sequence of the youngest unread delivery. Younger ones are in memory, here or on their way here, even if a page
   * has them too.
   */
  private last: number
  private after = 0
  private reading = false
  private arrived: DeliveryPage | null = null
  /** The batch that has the youngest unread delivery. */
  private batch = 0
  /** The committed batch when the last page was requested. `askedWhole`: that batch had all unread deliveries. */
  private askedAt = -1
  private askedWhole = false
  private short = false
  /** Nothing is read before this batch is committed, because the store may still have deliveries that are finished. */
  private notBefore = 0
  private readonly memory: QueuedMemory
  private freshBytes = 0
  /** An estimate, because after a restart nobody knows how large the messages on disk are. */
  private unreadBytes = 0

  /**
   * `unread` is the number of deliveries that the store has. `owner` is the session, which is woken when a page has
   * come.
   */
  constructor(
    { journal, memory, reads }: Pick<SessionServices, "journal" | "memory" | "reads">,
    durable: DurableState,
    unread: number,
    owner: Waiter
  ) {
    this.memory = memory
    this.journal = journal
    this.reads = reads
    this.session = durable.number
    this.last = durable.storedSequence
    this.unread = unread
    this.owner = owner
  }

  /** How many deliveries the queue does not have yet. */
  get size(): number {
    return this.unread + this.fresh.length
  }

  /** Estimated size of their packets in bytes. */
  get bytes(): number {
    return this.unreadBytes + this.freshBytes
  }

  /** Size of those that are in memory. */
  get heldBytes(): number {
    return this.freshBytes
  }

  /**
   * Frees the memory of a durable session while the memory for queued messages is full. The store has the messages, so
   * none is lost: they are read back as after a restart. Messages that are in no store (QoS 0) stay in the queue.
   * Returns the backlog that takes the place of the former one.
   */
  static fromMemory(messages: SessionMessages): Backlog | null {
    const { backlog, durable, inflight, isConnected, queue, services, session } = messages
    const queued = queue.removeWhere(({ record }) => record !== null)
    const exchanges = isConnected ? [] : inflight.inOrder().filter(({ record }) => record !== null)
    const sequences = [...exchanges, ...queued].map(({ record }) => record?.sequence ?? 0)
    const count = sequences.length + (backlog?.size ?? 0)
    if (count === 0) return backlog
    const oldest = Math.min(...sequences.slice(0, 1), backlog === null ? Infinity : backlog.after + 1)
    const next = new Backlog(services, durable, count, session)
    next.after = isConnected ? oldest - 1 : 0
    next.last = backlog?.youngest ?? sequences[sequences.length - 1] ?? 0
    next.unreadBytes = queued.reduce((sum, { message }) => sum + sizeOf(message), backlog?.bytes ?? 0)
    next.excess = backlog?.excess ?? 0
    next.exchangesUnread = exchanges.length > 0 || backlog?.exchangesUnread === true
    // The journal has all of them by now. Nothing is read before they are committed.
    next.batch = next.notBefore = services.journal.barrier()
    for (const entry of exchanges) inflight.close(entry)
    backlog?.release()
    return next
  }

  /** The sequence of the youngest delivery. */
  private get youngest(): number {
    return this.fresh[this.fresh.length - 1]?.record.sequence ?? this.last
  }

  /** Adds a new delivery, which the journal has already. */
  add(delivery: RecordedDelivery): void {
    const last = this.fresh[this.fresh.length - 1]
    if (last !== undefined && (this.fresh.length >= freshAtMost || this.freshBytes >= freshBytesAtMost)) {
      this.unread += this.fresh.length
      this.batch = Math.max(this.batch, last.record.batch)
      this.last = last.record.sequence
      // A page that was requested earlier may not have them.
      this.askedWhole = false
      this.unreadBytes += this.freshBytes
      this.release()
    }
    this.fresh.push(delivery)
    this.freshBytes += sizeOf(delivery.message)
    this.memory.hold(delivery.message)
  }

  /** Gives back the memory of all deliveries. */
  release(): void {
    for (const { message } of this.fresh) this.memory.release(message)
    this.fresh = []
    this.freshBytes = 0
  }

  /** Returns the page that has come, once. Null: there is none. */
  take(): ReadonlyArray<StoredDelivery> | null {
    const rows = this.arrived
    if (rows === null) return null
    this.arrived = null
    const older = rows.filter((row) => row.sequence <= this.last)
    const last = older[older.length - 1]
    if (last !== undefined) this.after = last.sequence
    this.short = !hasMore(rows, pageSize)
    // If the store has no more rows, the deliveries that are still counted were finished in the meantime.
    const ended = older.length < rows.length || (this.short && this.askedWhole)
    this.unread = ended ? 0 : Math.max(1, this.unread - older.length)
    const read = older.reduce((sum, { stored }) => sum + stored.packet.byteLength, 0)
    this.unreadBytes = ended ? 0 : Math.max(0, this.unreadBytes - read)
    return older
  }

  /** If nothing is unread, returns the deliveries in memory, which come next. */
  get rest(): ReadonlyArray<RecordedDelivery> | null {
    return this.unread > 0 ? null : this.fresh
  }

  /**
   * Requests the next page if the client can use it. `queued` messages wait in memory, and `present` says that the
   * client is connected.
   */
  readOn(queued: number, present: boolean, queuedBytes = 0): void {
    if (this.reading || this.arrived !== null || this.unread === 0) return
    if (this.excess === 0 && (!present || queued >= lowWater || queuedBytes >= freshBytesAtMost)) return
    const { committed } = this.journal
    if (committed < this.notBefore) return this.journal.wait(this.owner)
    // A page has only committed deliveries. After the last page, the backlog waits for a commit.
    if (this.short && committed === this.askedAt) return this.journal.wait(this.owner)
    this.askedAt = committed
    this.askedWhole = committed >= this.batch
    this.reading = true
    this.reads.request({
      session: this.session,
      after: this.after,
      limit: pageSize,
      reply: (rows) => {
        this.reading = false
        this.arrived = rows
        this.owner.wake()
      }
    })
  }
}

/**
 * Turns a row into a message. Returns undefined if its bytes are not a valid message. Then the row stays in the store,
 * the log names it, and the session continues.
 */
export const storedMessage = (
  row: StoredDelivery,
  clientId: string,
  services: Pick<SessionServices, "counters" | "log" | "topics">
): Message | undefined =>
  readableMessage(row.stored, services.topics, (reason) => {
    const { message, sequence, session } = row
    services.counters.store_deliveries_unreadable_total++
    services.log.error("store: a message cannot be read, its session continues without it", {
      client_id: clientId,
      session,
      sequence,
      message,
      reason
    })
  })

/** Returns the route of the original delivery. A shared subscription is looked up again. */
export const storedRoute = (
  row: StoredDelivery,
  subscriber: Subscriber,
  { router }: Pick<SessionServices, "router">
): Route => Route.stored(subscriber, row, isShared(row.topicFilter) ? router.share(row.topicFilter) : undefined)
