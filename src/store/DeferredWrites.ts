// The part of the Journal that defers commits. It decides whether the PUBACKs of subscribers can take the place of a
// commit, and which of these PUBACKs count. Deferrals.ts has the technique and its invariants.
import type { Batches, Span, Waiter } from "./Batches.ts"
import { Deferral, Deferrals, promptMillis } from "./Deferrals.ts"
import type { DurableDelivery } from "./DurableDelivery.ts"
import type { Pacing } from "./Pacing.ts"

export class DeferredWrites {
  private readonly batches: Batches
  private readonly pacing: Pacing
  private readonly tickSoon: () => void
  /** Collects the deliveries until the next call of `defer`. */
  private collecting: Deferral | null = null
  /** The deferred writes of the open batch and of the batch in flight. Null: that batch has none. */
  private ofOpenBatch: Deferrals | null = null
  private ofBatchBefore: Deferrals | null = null
  /** Until this batch is committed, a crash may bring back a delivery that has ended. */
  private endedIn = 0
  /** The same without the deferred deliveries of the batch in flight. A crash brings back all of these or none. */
  private olderEndedIn = 0

  constructor(batches: Batches, pacing: Pacing, tickSoon: () => void) {
    this.batches = batches
    this.pacing = pacing
    this.tickSoon = tickSoon
  }

  get promptMillis(): number {
    return promptMillis(this.batches.open.bytes)
  }

  /** The last change is a QoS 1 delivery to a connected client. */
  expectPuback(delivery: DurableDelivery): void {
    delivery.deferral = this.collecting ??= new Deferral(this.batches.changes - 1, this.batches.scheduler.now)
    delivery.deferral.unacknowledged++
    delivery.deferral.notPrompt++
  }

  /**
   * Lets the commit of the span's changes wait for up to `millis`. If PUBACKs cannot take the place of all these
   * changes, it paces them for up to `delayMillis`, and returns null.
   */
  defer(span: Span, millis: number, waiter: Waiter, delayMillis = 0): Deferral | null {
    const { batches, collecting: deferral } = this
    this.collecting = null
    if (deferral?.from !== span || deferral.unacknowledged !== batches.changes - span) {
      this.pacing.pace(span, delayMillis)
      return null
    }
    deferral.waiter = waiter
    deferral.promptMillis = this.promptMillis
    this.ofOpenBatch ??= new Deferrals(batches.scheduler, this.commit)
    this.ofOpenBatch.add(deferral)
    if (millis === 0 || batches.isHalfFull) return deferral
    batches.policy.defer(deferral.unacknowledged)
    this.commitWithin(millis, deferral)
    this.tickSoon()
    return deferral
  }

  /** Shortens the wait of a deferral of the open batch. Returns false if it was short enough. */
  commitWithin(millis: number, deferral: Deferral): boolean {
    const dueAt = this.batches.scheduler.idleMillis + millis
    if (deferral.dueAt <= dueAt) return false
    deferral.dueAt = dueAt
    if (deferral.unacknowledged > 0) this.ofOpenBatch?.watch(dueAt)
    return true
  }

  private readonly commit = (): void => void this.batches.changed()

  // --- for the journal -----------------------------------------------------------------------------------------------

  get isInOpenBatch(): boolean {
    return this.ofOpenBatch !== null
  }

  get awaitsPubacks(): boolean {
    return this.ofOpenBatch?.isInFlight === true
  }

  /** `isPuback` may release the publisher of a deferred message. */
  deliveryDone({ batch, deferral }: DurableDelivery, isPuback: boolean): void {
    const { committed, number, scheduler } = this.batches
    // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] After a crash, no message is repeated without the later ones.
    const counts = isPuback && (batch === number ? this.endedIn : this.olderEndedIn) <= committed
    if (counts) deferral?.acknowledged()
    // A message that is not deferred is stored here, or at its source, such as the queue of a shared group.
    const isDeferred = deferral !== null && deferral.waiter !== null && batch > committed
    if (!isDeferred) this.endedIn = this.olderEndedIn = number
    else if (isPuback && scheduler.now - deferral.madeAt <= deferral.promptMillis) deferral.notPrompt--
    if (isDeferred && batch === number) this.ofOpenBatch?.ended(!counts)
  }

  /** The open batch has the end of a delivery that an earlier batch has stored. */
  endRecorded(): void {
    this.endedIn = this.batches.number
  }

  /** Returns true if a deferral has been waiting since the last tick. */
  tick(): boolean {
    return this.ofOpenBatch?.tick() === true
  }

  batchSealed(): void {
    this.ofOpenBatch?.stopTimer()
    this.olderEndedIn = this.endedIn
    this.ofBatchBefore = this.ofOpenBatch
    this.ofOpenBatch = this.collecting = null
  }

  batchCommitted(): void {
    this.ofBatchBefore?.committed()
    this.ofBatchBefore = null
  }
}
