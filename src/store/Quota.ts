// Enforces `store.max_size`. Above it, the broker rejects messages that it would have to store. Stored messages can
// still be delivered, acknowledged and deleted, so the store shrinks.
// Invariant: the log gets one line when the limit is reached and one when there is space again, which is at 5 % below
// the limit.
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import type { Engine } from "./Engine.ts"
import type { Journal } from "./Journal.ts"

const roomAgain = 0.95

export class Quota {
  private readonly maxBytes: number
  private readonly engine: Engine
  private readonly journal: Journal
  private readonly counters: Counters
  private readonly log: EventLog

  /** `maxBytes` 0 = no limit. */
  constructor(maxBytes: number, engine: Engine, journal: Journal, counters: Counters, log: EventLog) {
    this.maxBytes = maxBytes
    this.engine = engine
    this.journal = journal
    this.counters = counters
    this.log = log
  }

  /** Called after each commit. */
  judge(): void {
    const { engine, journal, maxBytes } = this
    if (maxBytes === 0 || engine.usedBytes === undefined) return
    const isReached = engine.usedBytes >= maxBytes * (journal.isOverQuota ? roomAgain : 1)
    if (isReached === journal.isOverQuota) return
    journal.isOverQuota = isReached
    const fields = { store: engine.description, bytes: engine.usedBytes, limit: "store.max_size" }
    if (!isReached) return this.log.warning("store: below store.max_size again, messages are stored", fields)
    this.counters.store_quota_reached_total++
    this.log.error("store: store.max_size reached, messages that must be stored are rejected", fields)
  }
}
