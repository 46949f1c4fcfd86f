// The part of the Journal that faces the writer (StoreWriter.ts). It hands the open batch over when that is due and the
// writer is idle, keeps it until it is committed, and reports a store that stalls or fails (Outage.ts).
// Invariant: one batch is in flight at a time, and batches are committed in the order of their numbers.
import { invariant } from "../base/std/invariant.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { Batches } from "./Batches.ts"
import { lingerMillis } from "./CommitPolicy.ts"
import { type Changes, type DeliveryRow, noChanges, type StoreFailure } from "./Engine.ts"
import type { Outage } from "./Outage.ts"

export interface CommitsOptions {
  readonly counters: Counters
  /** If false, nothing is recorded and nobody waits. */
  readonly enabled: boolean
  /** Called at the first failure of a batch, if clients still wait for it. */
  readonly onDelay?: (failure: StoreFailure) => void
  /** Called when the store counts as down, and with undefined when it accepts changes after a delay or an alarm. */
  readonly onAlarm?: (failure: StoreFailure | undefined) => void
}

interface CommitsOwner {
  /** Closes the open batch and begins the next. Returns undefined if no change is left. */
  seal(needsAll: boolean, now: number): Changes | undefined
  /** Records the end of a stored delivery. */
  finish(delivery: DeliveryRow): void
  /** Called before the waiters are woken. */
  committed(): void
}

export class Commits {
  private readonly batches: Batches
  private readonly outage: Outage
  private readonly options: CommitsOptions
  private readonly owner: CommitsOwner
  /** The batch that the writer has and has not committed yet. */
  private batchInFlight: { readonly batch: number; changes: Changes } | null = null
  /** Messages of that batch whose publisher has got an error in the meantime. */
  private withdrawn = new Set<number>()
  private takeBatch: ((changes: Changes) => void) | null = null
  /** True if the batch is committed even if it is empty. */
  private isForced = false
  private lingering: ReturnType<typeof setTimeout> | undefined
  private onIdle: Array<() => void> = []

  constructor(batches: Batches, outage: Outage, options: CommitsOptions, owner: CommitsOwner) {
    this.batches = batches
    this.outage = outage
    this.options = options
    this.owner = owner
  }

  /** How long the oldest batch waits for its commit, in ms. 0 if none waits. */
  get oldestBatchMillis(): number {
    const { policy, scheduler } = this.batches
    return this.batchInFlight === null ? 0 : Math.max(0, scheduler.refresh() - policy.beganAt)
  }

  /** Makes the engine commit soon, even without a change. */
  force(): void {
    if (!this.options.enabled) return
    this.isForced = true
    this.batches.changed()
  }

  /** Calls back when all changes so far are committed. */
  whenIdle(callback: () => void): void {
    if (this.batchInFlight === null && this.batches.policy.isEmpty) return callback()
    this.onIdle.push(callback)
    this.batches.flushAll()
  }

  // --- for the writer ------------------------------------------------------------------------------------------------

  /**
   * The writer is idle and wants the next batch through `take`. If the writer crashed, it gets the same batch again.
   */
  park(take: (changes: Changes) => void): void {
    if (this.batchInFlight !== null) return take(this.underWay)
    this.takeBatch = take
    this.batches.hasIdleWriter = true
    this.batches.flushIfReady()
  }

  unpark(): void {
    this.takeBatch = null
    this.batches.hasIdleWriter = false
  }

  /** The changes for the next attempt: the batch in flight without messages that were withdrawn in the meantime. */
  get underWay(): Changes {
    const { batchInFlight, withdrawn } = this
    if (batchInFlight === null) return noChanges
    if (withdrawn.size > 0) {
      const { deliveries, deliveriesDone, messages } = batchInFlight.changes
      batchInFlight.changes = {
        ...batchInFlight.changes,
        messages: messages.filter(({ message }) => !withdrawn.has(message)),
        deliveries: deliveries.filter(({ message }) => !withdrawn.has(message)),
        // The failed attempt may have succeeded without a response, so these deliveries are also deleted.
        deliveriesDone: [...deliveriesDone, ...deliveries.filter(({ message }) => withdrawn.has(message))]
      }
      this.withdrawn = new Set()
    }
    return batchInFlight.changes
  }

  batchCommitted(): void {
    const { batchInFlight, outage } = this
    if (batchInFlight === null) return
    // These messages were withdrawn while the commit ran. The store has them now, so the next batch deletes their
    // deliveries.
    for (const delivery of this.withdrawn.size === 0 ? [] : batchInFlight.changes.deliveries) {
      if (this.withdrawn.has(delivery.message)) this.owner.finish(delivery)
    }
    this.withdrawn.clear()
    this.batchInFlight = null
    if (this.batches.policy.linger()) this.lingering = setTimeout(this.endLingering, lingerMillis)
    this.advance(batchInFlight.batch)
    const wasReported = outage.failing !== null || outage.failure !== null
    outage.end()
    if (wasReported) this.options.onAlarm?.(undefined)
  }

  /** The writer will try the same batch again. */
  batchFailed(failure: StoreFailure): void {
    const { options, outage } = this
    options.counters.store_failures_total++
    const isFirst = outage.failure === null
    outage.failure = failure
    if (outage.failing !== null) outage.failing = failure
    else this.checkOutage()
    if (isFirst && outage.failing === null) options.onDelay?.(failure)
    this.batches.wakeAll()
  }

  // --- for the journal -----------------------------------------------------------------------------------------------

  get isInFlight(): boolean {
    return this.batchInFlight !== null
  }

  /** The flush at the end of a turn. */
  run(): void {
    const { batches, batches: { number: batch, policy, scheduler: { now } }, takeBatch: take } = this
    if (!batches.beginFlush() || take === null) return
    invariant(this.batchInFlight === null, "the writer gets a batch only when it has committed the one before")
    const changes = this.owner.seal(this.onIdle.length > 0, now) ?? (this.isForced ? noChanges : undefined)
    this.isForced = false
    clearTimeout(this.lingering)
    if (changes !== undefined) {
      policy.beganAt = now
      this.batchInFlight = { batch, changes }
      this.unpark()
    }
    batches.owner.planTick()
    // If all changes of this batch were cancelled, there is nothing to write.
    if (changes === undefined) this.advance(batch)
    else take(changes)
  }

  /** If the message is in the batch in flight, no further attempt stores it. */
  withdraw(batch: number, message: number): void {
    if (batch === this.batchInFlight?.batch) this.withdrawn.add(message)
  }

  tick(): void {
    const { outage, outage: { isStalled } } = this
    if (this.batchInFlight === null || outage.failing !== null) return
    outage.tick()
    this.checkOutage()
    if (isStalled !== outage.isStalled) this.batches.wakeAll()
  }

  private checkOutage(): void {
    const failing = this.outage.failing = this.outage.verdict
    if (failing === null) return
    this.options.onAlarm?.(failing)
    this.batches.wakeAll()
  }

  private readonly endLingering = (): void => {
    this.batches.policy.endLingering()
    this.batches.flushIfReady()
  }

  private advance(batch: number): void {
    const { batches } = this
    invariant(batch === batches.committed + 1, "batches are committed in the order of their numbers")
    this.options.counters.store_groups_total++
    batches.committed = batch
    this.owner.committed()
    batches.wakeAll()
    if (this.onIdle.length === 0) return
    if (!batches.policy.isEmpty) return batches.flushAll()
    const callbacks = this.onIdle
    this.onIdle = []
    for (const callback of callbacks) callback()
  }
}
