// A last-value queue: on the topics of `queue.latest_only`, a newer message replaces the one that waits. An index finds
// that one in memory or on disk. It is not stored: a queue builds it when it first needs it, and scans its backlog for
// that. Plain state of one Outgoing, used in the turn of its owner.
// Invariants: the end of a replaced message is recorded in or after the batch of the newer one, which can then no longer
// be withdrawn. So a crash leaves one of them or both. An exchange that has begun is never in the index.
import { kindOf } from "../../../config/sessionIds.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { Message } from "../../../mqtt/Message.ts"
import { matchesName } from "../../../mqtt/topicRelations.ts"
import { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { type DeliveryPage, DeliveryState, hasMore } from "../../../store/Engine.ts"
import type { Waiter } from "../../../store/Journal.ts"
import { readableMessage, storedSize } from "../../../store/storedMessage.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { identifierOf, type Route } from "../../router/Route.ts"
import { isShared } from "../../router/Subscription.ts"
import type { DurableState } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Backlog } from "./Backlog.ts"
import type { DropLog } from "./DropLog.ts"
import { type OutgoingQueue, positionOf, type QueuedDelivery, type QueueIndex } from "./OutgoingQueue.ts"

export interface QueueOwner {
  readonly clientId: string
  readonly isSubQueue?: true
  readonly isFinished?: boolean
  readonly lazyMove?: { readonly isLeaving: boolean; readonly isOutdated: boolean } | null
  onReplaced?(): void
}

/** The parts of an Outgoing in which messages wait. */
interface Line extends Waiter {
  readonly services: SessionServices
  readonly session: QueueOwner
  readonly owner: Owner
  readonly durable: DurableState | null
  readonly queue: OutgoingQueue
  readonly backlog: Backlog | null
  readonly drops: DropLog
  readonly queuedBytes: number
}

type Via = Pick<Route, "qos" | "subscriptionIdentifiers" | "topicFilter">

/** A waiting message. It does not keep a message in memory that is on disk. */
interface Entry {
  readonly key: string
  readonly qos: Message["qos"]
  readonly isStored: boolean
  readonly receivedAt: number
  readonly receiptId: string | undefined
  readonly record: DurableDelivery | null
  readonly position: number
  /** As the backlog counts it. */
  readonly bytes: number
  /** Null: the backlog has the message. */
  delivery: QueuedDelivery | null
}

interface Scan {
  /** The last sequence that has to be read. */
  readonly last: number
  /** New messages of this many bytes may exceed the limits, because they may replace unread ones. */
  credit: number
  arrived: { readonly page: DeliveryPage; readonly after: number; readonly batch: number } | null
}

const pageSize = 1_024
/** The memory of an entry with its record, in bytes and without its key. */
const entryBytes = 480
/** All indexes together may take this part of `queue.max_memory`, in addition to the queues. */
const partOfMemory = 1 / 4
/** This many entries always fit, so that one large queue cannot switch the feature off for the others. */
const fewEntries = 32
const fewTombstones = 256

/** Each shared subscription and each Subscription Identifier gets its own copy of a message. */
const keyOf = ({ topic }: Message, via: Via): string =>
  `${isShared(via.topicFilter) ? via.topicFilter : identifierOf(via)}\0${topic}`

const entryOf = (message: Message, via: Via, record: DurableDelivery | null, position: number): Entry => ({
  key: keyOf(message, via),
  qos: message.qos < via.qos ? message.qos : via.qos,
  isStored: record !== null,
  receivedAt: message.receivedAt,
  receiptId: message.receiptId,
  record,
  position,
  bytes: storedSize(message),
  delivery: null
})

const isLive = ({ record }: Entry): boolean => record === null || !(record.done || record.recorded.withdrawn)

/**
 * `later` stands behind `earlier` in the queue. It must be as safe as that one. If their times contradict their order,
 * both stay: either the later one was delayed, or the clocks of two nodes differ.
 */
const mayReplace = (later: Entry, earlier: Entry): boolean =>
  isLive(later) && later.receivedAt >= earlier.receivedAt && (later.qos > 0 || earlier.qos === 0) &&
  (later.isStored || !earlier.isStored)

/** A message with QoS 0 has the position of the one before it. Among themselves, they are added in their order. */
const standsBehind = (added: Entry, other: Entry): boolean =>
  added.qos === 0 ? other.qos === 0 || added.position >= other.position : added.position > other.position

export const isLatestOnly = (filters: ReadonlyArray<string>, topic: string): boolean =>
  filters.some((filter) => matchesName(filter, topic))

/** A message rule needs each result. The messages of a session that moves may be on the other node already. */
export const takesPart = ({ clientId, isFinished, isSubQueue, lazyMove: move }: QueueOwner): boolean =>
  isSubQueue === true ||
  (kindOf(clientId) !== "rule" && isFinished !== true && move?.isLeaving !== true && move?.isOutdated !== true)

/** Returns the index of the queue, after closing one that is outdated or not needed any more. */
export const latestOf = (line: Line): LatestOnly | null => {
  const { latest } = line.queue
  if (!(latest instanceof LatestOnly)) return null
  if (latest.isCurrent) return latest
  latest.close()
  return null
}

/** Builds the index for a message that may join the queue, or else because the waiting messages are about to leave. */
export const openLatest = (line: Line, arriving?: Message): LatestOnly | null => {
  const { latestOnly: filters } = line.services.settings.queue
  if (filters.length === 0) return null
  const latest = latestOf(line)
  if (arriving !== undefined && !isLatestOnly(filters, arriving.topic)) return null
  if (latest !== null) return latest
  const isNeeded = arriving !== undefined || line.queue.size > 0 || line.backlog !== null
  return isNeeded && takesPart(line.session) ? new LatestOnly(line, filters) : null
}

export class LatestOnly implements QueueIndex {
  private readonly line: Line
  private filters: ReadonlyArray<string>
  /** A key has several entries only if none of them may replace another. */
  private readonly byKey = new Map<string, ReadonlyArray<Entry>>()
  /** A delivery in the store of this queue is found by its sequence. */
  private readonly byPlace = new Map<QueuedDelivery | number, Entry>()
  /** The sequences of replaced deliveries that a page of the store may still have, with the batches that end them. */
  private readonly tombstones = new Map<number, number>()
  private pruneAt = fewTombstones
  private scan: Scan | null = null

  constructor(line: Line, filters: ReadonlyArray<string>) {
    const { backlog, queue } = line
    this.line = line
    this.filters = filters
    queue.useIndex(this)
    for (const delivery of queue.toArray()) this.add(delivery, true)
    if (backlog === null) return
    backlog.latest = this
    backlog.leaveFreshOnDisk()
    this.scan = { last: backlog.youngest, credit: backlog.bytes, arrived: null }
    this.read(this.scan, backlog.after)
  }

  get isCurrent(): boolean {
    const { backlog, queue, services: { settings: { queue: { latestOnly } } }, session } = this.line
    // Each change of the settings makes a new list.
    if (latestOnly !== this.filters && latestOnly.join("\0") === this.filters.join("\0")) this.filters = latestOnly
    return latestOnly === this.filters && (queue.size > 0 || backlog !== null) && takesPart(session)
  }

  close(): void {
    const { backlog, queue } = this.line
    for (const entry of this.byPlace.values()) this.line.services.memory.indexBytes -= costOf(entry)
    queue.latest = this.scan = null
    if (backlog === null) return
    backlog.latest = null
    if (this.tombstones.size > 0) backlog.outdatePages()
  }

  // --- questions ---------------------------------------------------------------------------------------------------

  /** True while the index lacks messages that are on disk. */
  get isScanning(): boolean {
    return this.scan !== null
  }

  /** True if the message has to wait, because the scan may still find a newer one. */
  holds(delivery: QueuedDelivery): boolean {
    return this.scan !== null && this.byPlace.has(this.placeOf(delivery))
  }

  /** True if the limits of the queue do not apply to this message. Only the bytes that it adds have to fit. */
  hasPlaceFor(message: Message, via: Via, isStored: boolean): boolean {
    const { owner, queue, queuedBytes, services: { ledger, settings }, session } = this.line
    const arriving = { ...entryOf(message, via, null, 0), isStored }
    const older = this.byKey.get(arriving.key)?.find((one) => isLive(one) && mayReplace(arriving, one))
    if (older === undefined) return isStored && this.scan !== null && this.scan.credit > 0
    const growth = arriving.bytes - older.bytes
    const { maxBytes } = session.isSubQueue === true ? queue : settings.queue
    return growth <= 0 ||
      (queuedBytes + growth <= maxBytes && ledger.exceededQuota("queued_bytes", owner, growth) === undefined)
  }

  /** When the newest waiting message of this topic was received. */
  newestAt(message: Message, via: Via): number {
    const waiting = this.byKey.get(keyOf(message, via)) ?? []
    return Math.max(...waiting.filter(isLive).map(({ receivedAt }) => receivedAt))
  }

  /** For an earlier message in another sub-queue of the group. If this returns true, the caller ends that message. */
  replaces({ message, record, route }: QueuedDelivery): boolean {
    const earlier = entryOf(message, route, record, 0)
    const later = this.byKey.get(earlier.key)?.find((one) => mayReplace(one, earlier))
    if (later !== undefined) this.noteReplacement(later)
    return later !== undefined
  }

  // --- messages come and go ----------------------------------------------------------------------------------------

  /** The delivery has joined the queue or the backlog. Without `isLast`, it comes from the backlog into the queue. */
  add(delivery: QueuedDelivery, isLast: boolean): void {
    const { message, record, route } = delivery
    if (record !== null && record.state !== DeliveryState.Queued) return
    if (!isLatestOnly(this.filters, message.topic)) return
    const entry = entryOf(message, route, record, positionOf(delivery))
    if (this.line.queue.has(delivery)) entry.delivery = delivery
    else if (this.line.backlog?.fresh.at(-1) !== delivery) return
    if (isLast && this.scan !== null && !this.byKey.has(entry.key)) this.scan.credit -= entry.bytes
    this.forget(this.placeOf(delivery))
    this.insert(entry, isLast)
  }

  private insert(entry: Entry, isLast: boolean): void {
    const { counters, memory } = this.line.services
    for (const other of this.byKey.get(entry.key) ?? []) {
      const [earlier, later] = isLast || standsBehind(entry, other) ? [other, entry] : [entry, other]
      if (!mayReplace(later, earlier)) continue
      this.replace(earlier, later)
      if (earlier === entry) return
    }
    if (this.byPlace.size >= fewEntries && memory.indexBytes + costOf(entry) > memory.limit * partOfMemory) {
      return void counters.latest_only_unindexed_total++
    }
    memory.indexBytes += costOf(entry)
    this.byKey.set(entry.key, [...this.byKey.get(entry.key) ?? [], entry])
    this.byPlace.set(this.placeOfEntry(entry), entry)
  }

  private replace(earlier: Entry, later: Entry): void {
    const { line, line: { backlog, drops, queue, services: { journal } } } = this
    const { delivery, record } = earlier
    this.forget(this.placeOfEntry(earlier))
    if (delivery !== null) {
      queue.remove(delivery)
      drops.track(delivery.message, delivery.route, "replaced")
    } else if (record !== null && backlog?.takeOut(record.sequence, earlier.bytes) === true) {
      this.bury(record.sequence, backlog)
      // A scan shortens the queue, so fewer of its messages have to be dropped.
      if (this.scan !== null && backlog.excess > 0) backlog.excess--
      if (earlier.receiptId !== undefined) drops.track(standInFor(earlier), record, "replaced")
      // The backlog may have nothing left to read.
      line.wake()
    } else return
    if (record !== null) journal.done(record)
    this.noteReplacement(later)
  }

  private noteReplacement({ record }: Entry): void {
    if (record !== null) record.recorded.hasReplaced = true
    this.line.services.counters.deliveries_replaced_total++
    this.line.session.onReplaced?.()
  }

  private bury(sequence: number, backlog: Backlog): void {
    const { tombstones } = this
    tombstones.set(sequence, this.line.services.journal.batch)
    // Pruning makes the scan read its page again.
    if (tombstones.size < this.pruneAt || this.scan !== null) return
    const oldest = backlog.expireOldPages()
    for (const [one, batch] of tombstones) if (batch <= oldest) tombstones.delete(one)
    this.pruneAt = 2 * tombstones.size + fewTombstones
  }

  isReplaced(sequence: number): boolean {
    return this.tombstones.has(sequence)
  }

  spilled(delivery: QueuedDelivery): void {
    const entry = this.byPlace.get(this.placeOf(delivery))
    if (entry !== undefined) entry.delivery = null
  }

  left(delivery: QueuedDelivery): void {
    const place = this.placeOf(delivery)
    if (this.byPlace.get(place)?.delivery === delivery) this.forget(place)
  }

  forget(place: QueuedDelivery | number): void {
    const entry = this.byPlace.get(place)
    if (entry === undefined) return
    this.byPlace.delete(place)
    this.line.services.memory.indexBytes -= costOf(entry)
    const others = this.byKey.get(entry.key)?.filter((one) => one !== entry) ?? []
    if (others.length > 0) this.byKey.set(entry.key, others)
    else this.byKey.delete(entry.key)
  }

  /** A session without a store may have records of a shared group. */
  private placeOf(delivery: QueuedDelivery): QueuedDelivery | number {
    const { record } = delivery
    return record !== null && record.session === this.line.durable?.number ? record.sequence : delivery
  }

  private placeOfEntry({ delivery, position }: Entry): QueuedDelivery | number {
    return delivery === null ? position : this.placeOf(delivery)
  }

  // --- the scan of the backlog -------------------------------------------------------------------------------------

  /** Each page waits for a commit, so that it shows which exchanges have begun. */
  private read(scan: Scan, after: number): void {
    const { line, line: { durable, services: { journal, reads } } } = this
    if (durable === null) return
    const batch = journal.barrier()
    const reply = (page: DeliveryPage) => {
      scan.arrived = { page, after, batch }
      line.wake()
    }
    whenCommitted(journal, batch, () => reads.request({ session: durable.number, after, limit: pageSize, reply }))
  }

  /** Takes the page that has come, and asks for the next one. */
  scanOn(): void {
    const { line: { backlog, services: { topics } }, scan } = this
    // Without a backlog, all messages have passed through the queue.
    if (backlog === null) this.scan = null
    if (backlog === null || scan === null || scan.arrived === null) return
    const { after, batch, page } = scan.arrived
    scan.arrived = null
    if (!backlog.isCurrentAt(batch)) return this.read(scan, after)
    for (const row of page) {
      const { sequence } = row
      if (row.state !== DeliveryState.Queued || !backlog.has(row) || this.byPlace.has(sequence)) continue
      // The backlog reports an unreadable row when it gets there.
      const message = readableMessage(row.stored, topics, () => {})
      if (message === undefined || !isLatestOnly(this.filters, message.topic)) continue
      const entry = entryOf(message, row, DurableDelivery.stored(row), sequence)
      this.insert({ ...entry, bytes: backlog.bytesOf(row) }, false)
    }
    const last = page.at(-1)?.sequence ?? Infinity
    if (last < scan.last && hasMore(page, pageSize)) this.read(scan, last)
    else this.scan = null
  }
}

const costOf = ({ key }: Entry): number => entryBytes + 2 * key.length

/** Tells the receipt of a message that is only on disk. It has neither payload nor properties. */
const standInFor = ({ key, qos, receiptId, receivedAt: now }: Entry): Message => {
  const topic = key.slice(key.indexOf("\0") + 1)
  const message = Message.make({ topic, payload: "", qos, retain: false, publisher: "", properties: null, now })
  message.receiptId = receiptId
  return message
}
