// Messages of a durable session that are on disk and not in memory: after a restart, or because the queue was long or
// the memory full. They are read in pages when the client is there and its queue runs low. Plain state of one
// Outgoing. The backlog returns each of its deliveries once, in the order of their sequences, and no other
// delivery. Only the last few are in memory.
import { firstWhere } from "../../../base/std/SortedMap.ts"
import { lostByFailure } from "../../../metrics/generalAlerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { type DeliveryPage, hasMore, type StoredDelivery } from "../../../store/Engine.ts"
import type { Journal, Waiter } from "../../../store/Journal.ts"
import { deliveryBytes } from "../../../store/records/rows.ts"
import { readableMessage, storedSize } from "../../../store/storedMessage.ts"
import type { StoreReads } from "../../../store/StoreReads.ts"
import { isShared } from "../../router/Subscription.ts"
import type { DurableState } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { InflightWindow } from "./InflightWindow.ts"
import type { OutgoingQueue, QueuedDelivery, QueueIndex } from "./OutgoingQueue.ts"
import type { QueuedMemory } from "./QueuedMemory.ts"

export interface RecordedDelivery extends QueuedDelivery {
  readonly record: DurableDelivery
}

const smallPage = 256
/** The full queue of an absent client is read only to drop its oldest messages. This many more stay in memory. */
const absentPage = 16
/** Reads alternate with commits. So a long backlog needs large pages to shrink while new messages come. */
const largePage = 2_048
/** A long backlog keeps this many messages in the queue, so that the client does not wait during a commit. */
const readAhead = 4_096
const longBacklog = 10_000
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
  /** True: exchanges that are under way stay in memory. */
  readonly keepsExchanges: boolean
  /** How many of the oldest queued messages stay in memory. */
  readonly kept: number
}

/** Stored deliveries that the session has passed over (WithheldMessages.ts). `first` and `last` are sequences. */
export interface EarlierDeliveries {
  readonly onDisk: number
  readonly bytesOnDisk: number
  readonly first: number
  readonly last: number
}

/** The sequences between `after` and `before`, without these two. */
export interface Range {
  readonly after: number
  readonly before: number
}

const isIn = ({ after, before }: Range, sequence: number): boolean => after < sequence && sequence < before

export const widened = (range: Range | null, sequence: number): Range => ({
  after: Math.min(range?.after ?? Infinity, sequence - 1),
  before: Math.max(range?.before ?? 0, sequence + 1)
})

export class Backlog {
  /**
   * How many of the oldest deliveries are dropped when they are read. The queue reached its limit while they were on
   * disk.
   */
  excess = 0
  /**
   * True while the oldest deliveries have to be read and dropped, because the deliveries together have too many bytes.
   */
  isTooLarge = false
  /** True while exchanges that were under way may be unread. Until then no packet identifier is free. */
  exchangesUnread = true
  /** The deliveries of shared subscriptions lie in this range. Null: there are none. */
  shared: Range | null
  /** The index of the queue, if it has one. */
  latest: QueueIndex | null = null
  private unread: number
  /** The newest deliveries, which are in memory. */
  fresh: Array<RecordedDelivery> = []
  private readonly journal: Journal
  private readonly reads: StoreReads
  private readonly durable: DurableState
  private readonly owner: Waiter
  /**
   * The sequence of the newest unread delivery. Newer deliveries are in memory, even if a page has them too. They are
   * in this backlog or on their way to it.
   */
  private last: number
  /** The highest sequence that the backlog has seen. */
  youngest: number
  /**
   * Deliveries in these ranges are finished, or the session has them elsewhere. In ascending order. Gaps are rare,
   * except while sessions of a cluster are merged.
   */
  private gaps: Array<Range> = []
  /** The deliveries up to this sequence have left the backlog. */
  after = 0
  private pageSize = smallPage
  private reading = false
  private arrived: DeliveryPage | null = null
  /** True if the page that is being read may have deliveries that were removed meanwhile. */
  private isPageOutdated = false
  /** The batch that has the newest unread delivery. */
  private batch = 0
  /**
   * The highest batch that was committed when the last page was requested. `askedWhole` is true if the store had all
   * unread deliveries by then.
   */
  private askedAt = -1
  private askedWhole = false
  private short = false
  /** Nothing is read before this batch is committed, because the store may still have deliveries that are finished. */
  private notBefore = 0
  private readonly memory: QueuedMemory
  private freshBytes = 0
  private unreadBytes: number
  /**
   * The deliveries from before the restart. Each counts with its `deliveryBytes`, as in the store's sum. Other
   * deliveries count with the size of their packet.
   */
  private restored: Range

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
    this.durable = durable
    this.unreadBytes = durable.storedBytes
    this.shared = this.restored = { after: 0, before: durable.storedSequence + 1 }
    this.last = this.youngest = durable.storedSequence
    this.unread = unread
    this.owner = owner
  }

  /** How many deliveries the queue does not have yet. */
  get size(): number {
    return this.unread + this.fresh.length
  }

  /** Their size in bytes. After a restart it includes the topic filter and the publisher of each. */
  get bytes(): number {
    return this.unreadBytes + this.freshBytes
  }

  /** How many of them are in memory. */
  get held(): number {
    return this.fresh.length
  }

  /** Size of those that are in memory. */
  get heldBytes(): number {
    return this.freshBytes
  }

  /**
   * Frees the memory of a durable session. The store has the messages, so
   * none is lost: they are read back as after a restart. Messages that are in no store (QoS 0) stay in the queue.
   * Returns the backlog that takes the place of the former one.
   */
  static fromMemory(messages: SessionMessages): Backlog | null {
    const { backlog, durable, inflight, keepsExchanges, kept, queue, services, session } = messages
    let passed = 0
    const queued = queue.removeWhere((delivery) => {
      const leaves = delivery.record !== null && ++passed > kept
      if (leaves) queue.latest?.spilled(delivery)
      return leaves
    })
    const firstQueued = queued[0]?.record?.sequence ?? (backlog === null ? Infinity : backlog.after + 1)
    // An exchange from another node may be newer than queued messages. It stays in memory, because exchanges have to be
    // read back first.
    const exchanges = keepsExchanges
      ? []
      : inflight.inOrder().filter(({ record }) => record !== null && record.sequence < firstQueued)
    const leaving = [...exchanges, ...queued]
    const sequences = Float64Array.from(leaving, ({ record }) => record?.sequence ?? 0).sort()
    const count = sequences.length + (backlog?.size ?? 0)
    if (count === 0) return backlog
    const next = new Backlog(services, durable, count, session)
    next.after = next.youngest = (sequences[0] ?? firstQueued) - 1
    for (const sequence of sequences) next.advanceTo(sequence)
    if (backlog !== null) {
      next.advanceTo(backlog.after + 1)
      next.gaps = next.gaps.concat(backlog.gaps)
      next.youngest = backlog.youngest
    }
    next.last = next.youngest
    next.latest = queue.latest
    next.restored = backlog === null
      ? { after: 0, before: 0 }
      : { ...backlog.restored, after: Math.max(backlog.after, backlog.restored.after) }
    next.unreadBytes = backlog?.bytes ?? 0
    for (const { message } of leaving) if (message !== null) next.unreadBytes += storedSize(message)
    next.shared = backlog?.shared ?? null
    for (const { record } of leaving) if (record !== null) next.noteShared(record)
    next.excess = backlog?.excess ?? 0
    next.isTooLarge = backlog?.isTooLarge ?? false
    next.exchangesUnread = exchanges.length > 0 || backlog?.exchangesUnread === true
    // The journal has all these deliveries by now. Nothing is read before they are committed.
    next.batch = next.notBefore = services.journal.barrier()
    for (const entry of exchanges) inflight.close(entry)
    backlog?.release()
    return next
  }

  /**
   * Returns a backlog that has the earlier deliveries, and all stored ones of the queue and the former backlog.
   * `elsewhere` has the sequences of the session's other deliveries, which are in flight or in its inbox.
   */
  static withEarlier(
    messages: Omit<SessionMessages, "keepsExchanges" | "kept">,
    earlier: EarlierDeliveries,
    elsewhere: ReadonlyArray<number>
  ): Backlog {
    const { durable, services, session } = messages
    let next = Backlog.fromMemory({ ...messages, keepsExchanges: true, kept: 0 })
    if (next === null) {
      next = new Backlog(services, durable, 0, session)
      next.after = next.youngest = earlier.last
      next.unreadBytes = 0
      next.restored = { after: 0, before: 0 }
      next.shared = null
      next.exchangesUnread = false
      next.batch = next.notBefore = services.journal.barrier()
    }
    const after = next.after = Math.min(next.after, earlier.first - 1)
    const last = next.last = next.youngest = Math.max(next.youngest, earlier.last)
    next.unread += earlier.onDisk
    next.unreadBytes += earlier.bytesOnDisk
    // Finished deliveries need no gap, because nothing is read before the store has deleted them.
    next.gaps = elsewhere.filter((one) => after < one && one <= last).sort((one, other) => one - other)
      .map((one) => widened(null, one))
    return next
  }

  private advanceTo(sequence: number): void {
    if (sequence > this.youngest + 1) this.gaps.push({ after: this.youngest, before: sequence })
    this.youngest = sequence
  }

  private noteShared({ sequence, topicFilter }: DurableDelivery): void {
    if (isShared(topicFilter)) this.shared = widened(this.shared, sequence)
  }

  /** Drops a new delivery. It needs no gap if it never reaches the disk. */
  refuse(record: DurableDelivery): void {
    if (record.sequence === this.youngest + 1 && record.batch === this.journal.batch) this.youngest++
    this.journal.done(record)
  }

  /** Adds a new delivery, which the journal has already. */
  add(delivery: RecordedDelivery): void {
    if (delivery.record.sequence <= this.youngest) return this.recordAgain(delivery)
    this.advanceTo(delivery.record.sequence)
    this.noteShared(delivery.record)
    if (this.fresh.length >= freshAtMost || this.freshBytes >= freshBytesAtMost) this.leaveFreshOnDisk()
    this.fresh.push(delivery)
    this.freshBytes += storedSize(delivery.message)
    this.memory.hold(delivery.message)
  }

  /** The new deliveries in memory are read back like the others. */
  leaveFreshOnDisk(): void {
    const last = this.fresh[this.fresh.length - 1]
    if (last === undefined) return
    this.unread += this.fresh.length
    this.batch = Math.max(this.batch, last.record.batch)
    this.last = last.record.sequence
    // A page that was requested earlier may not have these deliveries.
    this.askedWhole = false
    this.unreadBytes += this.freshBytes
    this.release()
  }

  /** This delivery has waited while newer deliveries came from another node. It has to follow them on disk too. */
  private recordAgain({ message, record, route }: RecordedDelivery): void {
    const again = this.durable.deliver(message, route, record.retain)
    this.journal.done(record)
    if (again !== null) this.add({ message, route, record: again })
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
    this.short = !hasMore(rows, this.pageSize)
    // If the store has no more rows, the deliveries that are still counted were finished in the meantime.
    const ended = older.length < rows.length || (this.short && this.askedWhole)
    const { latest } = this
    const outside = this.gaps.length === 0 ? older : this.outsideGaps(older)
    const own = latest === null ? outside : outside.filter(({ sequence }) => !latest.isReplaced(sequence))
    if (latest !== null) { for (const { sequence } of own) latest.forget(sequence) }
    this.unread = ended ? 0 : Math.max(1, this.unread - own.length)
    const read = own.reduce((sum, row) => sum + this.bytesOf(row), 0)
    this.unreadBytes = ended ? 0 : Math.max(0, this.unreadBytes - read)
    return own
  }

  bytesOf(row: StoredDelivery): number {
    return isIn(this.restored, row.sequence) ? deliveryBytes(row) : row.stored.packet.length
  }

  /** True if this row of the session is one of the unread deliveries. */
  has({ sequence }: Pick<StoredDelivery, "sequence">): boolean {
    if (sequence <= this.after || sequence > this.last || this.latest?.isReplaced(sequence) === true) return false
    const gap = this.gaps[firstWhere(this.gaps, ({ before }) => before > sequence)]
    return gap === undefined || !isIn(gap, sequence)
  }

  /** True if no unread delivery has changed after this batch. Only then may `remove` get the rows of a page. */
  isCurrentAt(batch: number): boolean {
    return this.notBefore <= batch
  }

  /** An unread delivery was finished in the current batch: its shared group has taken it back, or it was deleted. */
  remove(row: StoredDelivery): void {
    this.unread = Math.max(0, this.unread - 1)
    this.unreadBytes = Math.max(0, this.unreadBytes - this.bytesOf(row))
    this.excess = Math.max(0, this.excess - 1)
    this.latest?.forget(row.sequence)
    this.outdatePages()
  }

  /**
   * Removes a replaced delivery, or returns false if it is not here. Unlike `remove` it outdates no page, because
   * frequent replacements would let none arrive. The index filters the pages instead.
   */
  takeOut(sequence: number, bytes: number): boolean {
    if (this.has({ sequence })) {
      this.unread = Math.max(0, this.unread - 1)
      this.unreadBytes = Math.max(0, this.unreadBytes - bytes)
      return true
    }
    const at = this.fresh.findIndex(({ record }) => record.sequence === sequence)
    for (const { message } of at < 0 ? [] : this.fresh.splice(at, 1)) {
      this.freshBytes -= storedSize(message)
      this.memory.release(message)
    }
    return at >= 0
  }

  /** Returns a committed batch. No page that was read before that batch is used any more. */
  expireOldPages(): number {
    const batch = this.reading || this.arrived !== null ? this.askedAt : this.journal.committed
    this.notBefore = Math.max(this.notBefore, batch)
    return batch
  }

  /** An unread delivery has changed in the current batch. */
  outdatePages(): void {
    this.notBefore = this.journal.barrier()
    this.arrived = null
    this.isPageOutdated = this.reading
  }

  /** Also forgets the gaps that lie before the last row. */
  private outsideGaps(rows: ReadonlyArray<StoredDelivery>): ReadonlyArray<StoredDelivery> {
    let passed = 0
    const outside = rows.filter(({ sequence }) => {
      let gap = this.gaps[passed]
      while (gap !== undefined && gap.before <= sequence) gap = this.gaps[++passed]
      return gap === undefined || !isIn(gap, sequence)
    })
    this.gaps.splice(0, passed)
    return outside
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
    const isLong = this.unread > longBacklog
    const usual = isLong ? largePage : smallPage
    this.pageSize = present ? usual : Math.min(usual, this.excess + absentPage)
    const isWanted = present && queued < (isLong ? readAhead : smallPage / 2) && queuedBytes < freshBytesAtMost
    if (!isWanted && this.excess === 0 && !this.isTooLarge) return
    const { committed } = this.journal
    if (committed < this.notBefore) return this.journal.wait(this.owner)
    // A page has only committed deliveries. After the last page, the backlog waits for a commit.
    if (this.short && committed === this.askedAt) return this.journal.wait(this.owner)
    this.askedAt = committed
    this.askedWhole = committed >= this.batch
    this.reading = true
    this.reads.request({
      session: this.durable.number,
      after: this.after,
      limit: this.pageSize,
      reply: (rows) => {
        this.arrived = this.isPageOutdated ? null : rows
        this.reading = this.isPageOutdated = false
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
    }, lostByFailure)
  })
