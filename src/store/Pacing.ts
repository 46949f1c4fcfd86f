// Paced commits, a part of the Journal. A change is committed at once, unless its caller lets it wait for
// `store.commit_delay`, so that many changes share one sync. A publisher does that with `pace`. A feature that records
// in `Journal.beforeBatch` calls `announce`. It waits for the returned batch with `wait` of this part, because
// `Journal.wait`, `Journal.barrier` and `hurry` end the delay.
// Invariant: while a change is paced, the timer runs.
import type { Batches, Span, Waiter } from "./Batches.ts"

export class Pacing {
  private readonly batches: Batches
  private readonly enabled: boolean
  private timer: ReturnType<typeof setTimeout> | undefined
  private timerAt = Infinity
  /** `Batches.changes` after the last barrier. The changes up to it are never paced. */
  private barrierAt = 0

  constructor(batches: Batches, enabled: boolean) {
    this.batches = batches
    this.enabled = enabled
  }

  /** `store.commit_delay`. */
  get delayMillis(): number {
    return this.batches.policy.delayMillis
  }

  /** True if only the pace keeps the open batch from its commit. */
  get holdsBatch(): boolean {
    const { policy } = this.batches
    return policy.pacedUntil !== Infinity && !policy.isAwaited
  }

  /** Lets the changes of the span wait for the pace, but for `millis` at most. Call it once for them. */
  pace(span: Span, millis = Infinity): void {
    const { batches } = this
    if (millis === 0 || span === batches.changes || span < this.barrierAt || batches.isHalfFull) return
    batches.policy.pace(batches.changes - span, millis, batches.scheduler.now)
    this.follow()
  }

  /**
   * Like `Journal.announce`, but the commit may wait for the pace. It does not hold back the PUBACK of a current
   * publish.
   */
  announce(): number {
    if (!this.enabled) return 0
    const { batches } = this
    batches.policy.addAwaited()
    if (!batches.isHalfFull) batches.policy.pace(1, Infinity, batches.scheduler.now)
    this.follow()
    return batches.number
  }

  /** Like `Journal.wait`, but paced changes keep their delay. */
  wait(waiter: Waiter): void {
    this.batches.wait(waiter)
  }

  /** The paced changes wait for `millis` at most. Without such changes it causes no commit. */
  hurry(millis = 0): void {
    const { policy, scheduler } = this.batches
    if (policy.pacedUntil === Infinity) return
    policy.hurry(scheduler.now + millis, scheduler.now)
    this.follow()
  }

  /** The next change is a barrier, so no span that includes it is paced. */
  beforeBarrier(): void {
    this.barrierAt = this.batches.changes + 1
  }

  batchSealed(): void {
    clearTimeout(this.timer)
    this.timerAt = Infinity
  }

  private follow(): void {
    const { policy: { pacedUntil }, scheduler } = this.batches
    this.batches.flushIfReady()
    if (pacedUntil >= this.timerAt) return
    clearTimeout(this.timer)
    this.timerAt = pacedUntil
    this.timer = setTimeout(this.endDelay, Math.ceil(pacedUntil - scheduler.now))
  }

  private readonly endDelay = (): void => {
    this.timerAt = Infinity
    this.hurry()
  }
}
