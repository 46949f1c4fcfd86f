// Keeps the store within `store.max_size` and within its disk (docs/reference/store.md). Above a high watermark,
// sessions above their share and history give way first. Then the broker refuses messages that it would have to store.
// Stored ones can still be delivered, acknowledged and deleted. The log gets one line when the store is full, and one
// when it has space.
import { increment, sumOf } from "../base/std/collections.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { goodNews } from "../metrics/generalAlerts.ts"
import { storeFull } from "./alerts.ts"
import type { Engine, RecordRow } from "./Engine.ts"
import type { Journal } from "./Journal.ts"
import { headroomOf, highWatermarkOf } from "./Space.ts"
import { budgetKind, type SpaceUser } from "./StoredState.ts"

/** History and queues each keep this part of the limit, so that a flood of other data cannot erase them. */
const keptPart = 1 / 4
/** The part of the headroom that ends the refusals. For a limit of up to 1 GiB, that is 5 % of it. */
const recoveryPart = 0.4
/** History is deleted to this part of the headroom below the watermark, so that not each commit deletes some. */
const slackPart = 0.25
/** Refusals are near if less than this part of the headroom is left. */
const warningPart = 0.8
const largestLimitKey = "largest"

export interface SpaceBudgetParts {
  /** `store.max_size`; 0 = no limit. */
  readonly maxBytes: number
  readonly engine: Pick<Engine, "description" | "usedBytes" | "space"> | undefined
  readonly journal: Journal
  readonly counters: Counters
  readonly log: EventLog
}

export class SpaceBudget {
  /** They are asked for space in this order. */
  readonly users: Array<SpaceUser> = []
  private readonly parts: SpaceBudgetParts
  /** The batch with the last deletions. The size of the store does not show them before its commit. */
  private freeingBatch = 0
  /** The bytes of ended queues and expired data, by the batch that deletes them. */
  private readonly ended = new Map<number, number>()
  /** 0 while the disk has been full since the start. */
  private largestLimit = 0
  /** The largest limit in the store's record. 0 if there is none. */
  private storedLimit = 0

  constructor(parts: SpaceBudgetParts) {
    this.parts = parts
  }

  get limitBytes(): number {
    return this.parts.engine?.space?.limitBytes ?? Infinity
  }

  get usedBytes(): number {
    return this.parts.engine?.usedBytes ?? 0
  }

  /** What one session may keep. It follows the largest limit, so a program that fills the disk erases nothing. */
  get shareBytes(): number {
    return keptPart * this.largestLimit || Infinity
  }

  /** True while the store takes messages above its limit, because queues are giving way. */
  get isOverdrawn(): boolean {
    return this.usedBytes >= this.limitBytes && !this.parts.journal.admission.isOverQuota
  }

  get isLimitedByDisk(): boolean {
    return this.limitBytes !== this.parts.maxBytes || this.limitBytes === 0
  }

  /** Why messages are refused. Undefined if they are not. */
  get refusal(): string | undefined {
    if (!this.parts.journal.admission.isOverQuota) return undefined
    return this.isLimitedByDisk ? "the disk is full" : "store.max_size is reached"
  }

  /** A sentence for the operator if messages are refused, or soon will be. */
  get concern(): string | undefined {
    const { limitBytes, refusal, usedBytes } = this
    if (refusal !== undefined) return `The store refuses new messages, because ${refusal}.`
    const marginBytes = this.isLimitedByDisk ? warningPart * this.headroomBytes : limitBytes / 10
    const isNear = limitBytes - usedBytes < marginBytes
    return isNear ? `The store is ${Math.round(100 * usedBytes / limitBytes)} % full.` : undefined
  }

  /** Takes the record of the last run, before the first check. Returns false if it is undecodable. */
  restore({ value }: RecordRow): boolean {
    const limit = Number(Buffer.from(value).toString())
    if (!Number.isFinite(limit) || limit <= 0) return false
    this.storedLimit = limit
    this.largestLimit = Math.min(limit, this.parts.maxBytes || Infinity)
    return true
  }

  /** Call it when the journal has the deletion. Nothing else then gives way for its space. */
  willFree(bytes: number): void {
    if (bytes > 0) increment(this.ended, this.parts.journal.batchOfEndings, bytes)
  }

  /** Called after each commit and at each tick. `committed` is the last batch that the engine has. */
  check(committed: number): void {
    const { engine, journal } = this.parts
    for (const user of this.users) user.follow?.(committed)
    for (const batch of this.ended.keys()) if (batch <= committed) this.ended.delete(batch)
    if (engine?.space === undefined || engine.usedBytes === undefined) return
    const { space: { isReserveLow, limitBytes, maxWriteBytes }, usedBytes } = engine
    journal.admission.maxWriteBytes = maxWriteBytes
    journal.admission.isReserveLow = isReserveLow
    if (usedBytes < limitBytes || !this.isLimitedByDisk) this.largestLimit = Math.max(this.largestLimit, limitBytes)
    this.storeLargestLimit()
    const excess = usedBytes - highWatermarkOf(limitBytes)
    const mayFree = excess >= 0 && committed >= this.freeingBatch
    if (mayFree) { for (const user of this.users) user.dropExpired?.(excess - this.endedBytes) }
    const endedBytes = excess < 0 ? 0 : this.endedBytes
    if (endedBytes > 0) journal.barrier()
    if (mayFree && excess >= endedBytes) this.free(excess - endedBytes + slackPart * this.headroomBytes)
    // Other queues may share those messages. Only the commit shows whether the store is full.
    if (excess >= 0 && excess < endedBytes && !isReserveLow) return
    const leavingBytes = excess < 0 || isReserveLow ? 0 : sumOf(this.users, ({ evictableBytes = 0 }) => evictableBytes)
    const isFull =
      usedBytes - leavingBytes >= limitBytes - (journal.admission.isOverQuota ? recoveryPart * this.headroomBytes : 0)
    if (isFull === journal.admission.isOverQuota) return
    // A full store still takes wills, due delayed messages, settings and the retained messages of other nodes.
    journal.admission.isOverQuota = isFull
    this.report()
  }

  private get endedBytes(): number {
    return sumOf(this.ended.values(), (bytes) => bytes)
  }

  private get headroomBytes(): number {
    return headroomOf(this.limitBytes)
  }

  /**
   * A restart must not lower the share of a session. So the store has the largest limit while the present one may
   * give a queue too small a share. The record ends at half of that size, so that a store near it does not write it
   * again and again.
   */
  private storeLargestLimit(): void {
    const { largestLimit, limitBytes, parts: { journal }, storedLimit, usedBytes } = this
    const isNeeded = this.isLimitedByDisk && usedBytes > keptPart * limitBytes / (storedLimit > 0 ? 2 : 1)
    const limit = isNeeded ? largestLimit : 0
    if (limit === storedLimit) return
    this.storedLimit = limit
    if (limit === 0) journal.deleteRecordLazily(budgetKind, largestLimitKey)
    else journal.putRecordLazily(budgetKind, largestLimitKey, Buffer.from(`${limit}`))
  }

  private free(bytes: number): void {
    let freed = 0
    for (const user of this.users) {
      if (freed < bytes) freed += user.freeSpace(bytes - freed, keptPart * this.limitBytes)
    }
    if (freed > 0) this.freeingBatch = this.parts.journal.barrier()
  }

  private report(): void {
    const { counters, engine, journal, log } = this.parts
    const [limit, full, recovered] = this.isLimitedByDisk
      ? ["disk", "the disk is full", "the disk has space again"]
      : ["store.max_size", "store.max_size reached", "below store.max_size again"]
    const fields = { store: engine?.description, bytes: engine?.usedBytes, limit }
    if (!journal.admission.isOverQuota) return log.warning(`store: ${recovered}, messages are stored`, fields, goodNews)
    counters.store_quota_reached_total++
    log.error(`store: ${full}, messages that must be stored are rejected`, fields, storeFull)
  }
}
