// The dead letters of one node: takes them from the core, and keeps them within their retention and their limits. Plain
// state. The letters themselves stay in the store.
// Invariant: each row of dead letters in the store is a part here, unless the journal has its end.
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { Signal } from "../../base/std/hooks.ts"
import {
  type Addressee,
  addresseeOf,
  type DeadLetterKeeper,
  type DeadLetterQueue,
  deadLettersRow,
  type GivenUp
} from "../../broker/session/giveUp.ts"
import { storedSizeOf } from "../../broker/session/outgoing/queueCapacity.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { DurableDelivery } from "../../store/DurableDelivery.ts"
import { DeliveryState, type StoredDelivery } from "../../store/Engine.ts"
import { deliveryBytes } from "../../store/records/rows.ts"
import type { SpaceUser } from "../../store/StoredState.ts"
import { storedSize } from "../../store/storedMessage.ts"
import { deadLettersDisplaced } from "./alerts.ts"
import { comparePlaces, endOf, Entry, idOf, keyOf, type Part } from "./Entry.ts"
import { inOrderOfGivingWay } from "./givingWay.ts"
import { SentValues } from "./SentValues.ts"
import type { DeadLetterSettings } from "./settings.ts"

export type LetterNeeds = Parts<
  "budget" | "counters" | "currentSettings" | "engine" | "journal" | "log" | "reads" | "scheduler"
>

/** Each part costs memory, and a client can make one with each connection. */
export const maxParts = 50_000
/** The queues of further clean starts of a client on one day are not kept. */
export const maxCleanStarts = 1_000
const maxEmptied = 1_000
/** The limit for a store that cannot see its disk. */
const unmeasuredBytes = 2.5 * 1024 ** 3
/** Letters give way until this part of a limit is used, so that not each new one needs a search. */
export const lowWatermark = 0.9
/** A part takes single letters for this long, and is kept that much longer. */
const openMillis = ({ retentionMillis }: DeadLetterSettings): number => Math.min(3_600_000, retentionMillis / 8)

export class DeadLetters implements DeadLetterKeeper, SpaceUser {
  /** By id. */
  readonly entries = new Map<string, Entry>()
  readonly parts = new Set<Part>()
  /** The last parts that were read to their end. A damaged row is found by that read, and still needs its receiver. */
  emptied: ReadonlyArray<Part> = []
  messages = 0
  bytes = 0
  /** The letters have come to take more than `maxBytes`. */
  readonly onExcess = new Signal()
  readonly node: LetterNeeds
  readonly sent: SentValues
  private readonly byKey = new Map<string, Entry>()

  constructor(node: LetterNeeds) {
    this.node = node
    this.sent = new SentValues(node)
  }

  private get settings(): DeadLetterSettings {
    return this.node.currentSettings.dead_letters
  }

  /** While a cluster is upgraded, its stores have a format without dead letters. */
  get canStore(): boolean {
    const { engine } = this.node
    return engine !== undefined && engine.migration?.keepsFormat !== true
  }

  get isKeeping(): boolean {
    return this.settings.retentionMillis > 0 && this.canStore
  }

  maxBytes({ maxBytes } = this.settings): number {
    const { limitBytes, shareBytes } = this.node.budget
    return maxBytes || (limitBytes === Infinity ? unmeasuredBytes : shareBytes)
  }

  /** A downtime that may be due to a wrong clock does not count. */
  expiryOf({ at }: Pick<Part, "at">, settings = this.settings): number {
    const { retentionMillis } = settings
    return retentionMillis && this.node.scheduler.clock.downtimes.endOf(at, retentionMillis + openMillis(settings))
  }

  // --- letters come ------------------------------------------------------------------------------------------------

  restore({ lastSequence, pending, pendingBytes, row }: DeadLetterQueue): Part {
    const { at = 0, isDoubtful = false, reason = "" } = row.deadLetters ?? {}
    const part = this.enter(this.entryOf(addresseeOf(row), reason, at), { number: row.session, at, isDoubtful })
    part.lastSequence = lastSequence
    this.count(part, pending, pendingBytes)
    if (pending === 0) this.remove([part])
    return part
  }

  adopt(queue: DeadLetterQueue): void {
    const part = this.restore(queue)
    this.node.counters.dead_letters_kept_total += queue.pending
    if (part.entry.isUnwanted && part.entry.parts.length > maxCleanStarts) this.displace([part], "")
    this.keepLimits()
  }

  add(addressee: Addressee, reason: string, delivery: GivenUp): void {
    const { counters, scheduler: { now } } = this.node
    const entry = this.entryOf(addressee, reason, now)
    const isOpen = entry.open?.isRemoved === false && now - entry.open.at < openMillis(this.settings)
    const part = entry.open = isOpen && entry.open !== undefined ? entry.open : this.begin(addressee, reason, now)
    this.append(part, delivery)
    part.lastAt = now
    counters.dead_letters_kept_total++
    this.keepLimits()
  }

  /** Makes an empty part. The caller has to append a letter in this turn. */
  begin(addressee: Addressee, reason: string, time: number): Part {
    const { journal } = this.node
    const [number, at] = [journal.nextSession(), Math.floor(time)]
    journal.session(deadLettersRow(number, addressee, { reason, at }))
    return this.enter(this.entryOf(addressee, reason, at), { number, at, isDoubtful: false })
  }

  append(part: Part, { isDoubtful, message, qos, retain, topicFilter }: GivenUp): void {
    const { journal } = this.node
    const record = journal.deliver(
      part.number,
      ++part.lastSequence,
      message,
      qos === 2 ? 2 : 1,
      retain,
      topicFilter,
      []
    )
    if (isDoubtful === true) this.markSent(record, true)
    this.count(part, 1, storedSize(message))
  }

  /** A letter with QoS 2 that its receiver may have is stored as an open exchange. */
  markSent(record: DurableDelivery, isSent: boolean): void {
    this.node.journal.exchange(record, isSent ? DeliveryState.AwaitingPubrec : DeliveryState.Queued, Number(isSent))
  }

  private entryOf(addressee: Addressee, reason: string, at: number): Entry {
    const key = keyOf(addressee, reason, at)
    return getOrInsert(this.byKey, key, () => {
      const entry = new Entry(idOf(nodeName(this.node), key), key, addressee, reason)
      this.entries.set(entry.id, entry)
      return entry
    })
  }

  private enter(entry: Entry, fields: Pick<Part, "at" | "isDoubtful" | "number">): Part {
    const part = {
      entry,
      ...fields,
      lastAt: fields.at,
      storedMessages: 0,
      storedBytes: 0,
      lastSequence: 0,
      isRemoved: false
    }
    const before = entry.parts.findLastIndex((one) => comparePlaces(endOf(one), endOf(part)) < 0)
    entry.parts.splice(before + 1, 0, part)
    this.parts.add(part)
    return part
  }

  private count(part: Part, messages: number, bytes: number): void {
    const before = storedSizeOf(part)
    part.storedMessages += messages
    part.storedBytes = Math.max(0, part.storedBytes + bytes)
    this.messages += messages
    this.bytes += storedSizeOf(part) - before
  }

  // --- letters go --------------------------------------------------------------------------------------------------

  /** The part stays until a read finds it empty. */
  delete(part: Part, rows: ReadonlyArray<StoredDelivery>): void {
    if (part.isRemoved) return
    for (const row of rows) this.node.journal.done(DurableDelivery.stored(row))
    this.count(part, -Math.min(rows.length, part.storedMessages), -sumOf(rows, deliveryBytes))
  }

  remove(parts: ReadonlyArray<Part>): void {
    const { budget, journal } = this.node
    for (const part of parts) {
      if (!this.parts.delete(part)) continue
      part.isRemoved = true
      journal.sessionExpired(part.number)
      budget.willFree(storedSizeOf(part))
      this.count(part, -part.storedMessages, -part.storedBytes)
    }
    for (const entry of new Set(parts.map(({ entry }) => entry))) {
      entry.parts = entry.parts.filter(({ isRemoved }) => !isRemoved)
      if (entry.parts.length > 0 || this.byKey.get(entry.key) !== entry) continue
      this.byKey.delete(entry.key)
      this.entries.delete(entry.id)
    }
  }

  removeEmptied(part: Part): void {
    this.emptied = [part, ...this.emptied.slice(0, maxEmptied - 1)]
    this.remove([part])
  }

  expiredUnder(settings = this.settings): ReadonlyArray<Part> {
    const { now } = this.node.scheduler
    return [...this.parts].filter((part) => this.expiryOf(part, settings) <= now)
  }

  dropExpired(): void {
    const expired = this.expiredUnder()
    this.node.counters.dead_letters_expired_total += sumOf(expired, ({ storedMessages }) => storedMessages)
    this.remove(expired)
  }

  keepLimits(): void {
    if (this.parts.size > maxParts) {
      const excess = inOrderOfGivingWay(this.parts, () => 1).slice(0, this.parts.size - lowWatermark * maxParts)
      this.displace(excess, `a node keeps at most ${maxParts} queues of them`)
    }
    if (this.bytes > this.maxBytes()) this.onExcess.emit()
  }

  /**
   * Queues count a shared message each, so a round may free less than it counts. Then the next one follows, and nothing
   * else gives way while letters are left.
   */
  freeSpace(bytes: number): number {
    if (this.parts.size === 0) return 0
    const keptBytes = Math.min(this.bytes - bytes, 0.75 * this.bytes)
    let left = this.bytes
    const parts = inOrderOfGivingWay(this.parts, storedSizeOf)
    const last = parts.findIndex((part) => (left -= storedSizeOf(part)) <= keptBytes)
    this.displace(last < 0 ? parts : parts.slice(0, last + 1), "the store was short of space")
    return bytes
  }

  displace(parts: ReadonlyArray<Part>, cause: string): void {
    for (const { entry, storedMessages } of parts) this.reportDisplaced(entry, storedMessages, cause)
    this.remove(parts)
  }

  reportDisplaced({ isUnwanted }: Entry, count: number, cause: string): void {
    const { counters, log } = this.node
    counters.dead_letters_displaced_total += count
    if (count > 0 && !isUnwanted) log.alerts.report(deadLettersDisplaced, thisNode, cause, count)
  }
}
