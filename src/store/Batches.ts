// The state that all parts of the Journal share: the open batch, the numbers of the batches, and who waits for them.
// It reports each change to the CommitPolicy, and asks for a flush at the end of the turn when the batch is ready.
// Only the journal and its parts see this object.
import type { Scheduler, Task } from "../base/otp/Scheduler.ts"
import type { CommitPolicy, LazyChange } from "./CommitPolicy.ts"
import { OpenBatch } from "./OpenBatch.ts"

/**
 * An actor that waits for a batch, such as a connection with delayed acknowledgements. It is woken at every commit and
 * failure.
 */
export interface Waiter {
  wake(): void
}

/** `run` is the flush. */
interface BatchesOwner extends Task {
  /** `CommitPolicy.dueAt` may be earlier than before. */
  planTick(): void
}

export class Batches {
  /** The number of the open batch. */
  number = 1
  /** The batch of the latest change that is not lazy. */
  awaited = 0
  committed: number
  /** Counts the changes that an acknowledgement has to wait for. */
  changes = 0
  open = new OpenBatch()
  /** The size at which the open batch is full. */
  maxBytes = Infinity
  hasIdleWriter = false
  readonly policy: CommitPolicy
  readonly scheduler: Scheduler
  readonly owner: BatchesOwner
  private flushing = false
  /** True if the next flush also commits a batch that nobody awaits. */
  private flushesLazy = false
  private waiters = new Set<Waiter>()

  constructor(scheduler: Scheduler, policy: CommitPolicy, committed: number, owner: BatchesOwner) {
    this.scheduler = scheduler
    this.policy = policy
    this.committed = committed
    this.owner = owner
  }

  /** Only a commit makes room in a full batch. So from here on, no change waits. */
  get isHalfFull(): boolean {
    return this.open.bytes * 2 >= this.maxBytes
  }

  changed(): number {
    this.changes++
    this.policy.addAwaited()
    this.flushIfReady()
    return this.awaited = this.number
  }

  changedLazily(change: LazyChange = "record"): number {
    const { policy } = this
    if (policy.addLazy(change)) this.owner.planTick()
    if (this.isHalfFull) {
      policy.addAwaited()
      this.flushSoon()
    } else if (policy.hasManyLazy && this.hasIdleWriter) this.flushAll()
    return this.number
  }

  flushIfReady(): void {
    if (this.hasIdleWriter && this.policy.isReady) this.flushSoon()
  }

  flushAll(): void {
    this.flushesLazy = true
    this.flushSoon()
  }

  private flushSoon(): void {
    if (this.flushing) return
    this.flushing = true
    this.scheduler.enqueueFlush(this.owner)
  }

  /** The flush runs. Returns true if the open batch is due. */
  beginFlush(): boolean {
    const isDue = this.policy.isAwaited || (this.flushesLazy && !this.policy.isEmpty)
    this.flushing = this.flushesLazy = false
    return isDue
  }

  wait(waiter: Waiter): void {
    this.waiters.add(waiter)
  }

  wakeAll(): void {
    if (this.waiters.size === 0) return
    const woken = this.waiters
    this.waiters = new Set()
    for (const waiter of woken) waiter.wake()
  }
}

declare const span: unique symbol

/**
 * Stands for the awaited changes from a call of `Journal.beginSpan` on. It is valid only in the task that has begun it.
 * Spans may be nested, and need no memory. Only the journal's parts know that it is a value of `Batches.changes`.
 */
export type Span = number & { readonly [span]: true }
