// The timer of the Journal. A tick watches the commit in flight and the lease, and starts a commit of the changes that
// nobody waits for if they are due. An idle journal sets no timer, so that it does not wake a quiet node.
import { untilBeat } from "../base/otp/beats.ts"
import type { Batches } from "./Batches.ts"
import type { Commits } from "./Commits.ts"
import type { DeferredWrites } from "./DeferredWrites.ts"
import type { JournalLease } from "./JournalLease.ts"
import { tickMillis } from "./Outage.ts"

interface TickedParts {
  readonly batches: Batches
  readonly commits: Commits
  readonly deferred: DeferredWrites
  readonly lease: JournalLease
}

export class JournalTicks {
  private readonly parts: TickedParts
  private readonly quietMillis: number
  private onDue: (() => void) | null = null
  private timer: ReturnType<typeof setTimeout> | undefined
  private timerAt = Infinity
  private tickedAt = -Infinity

  /** `quietMillis` is the period while no batch is in flight. */
  constructor(parts: TickedParts, quietMillis = tickMillis) {
    this.parts = parts
    this.quietMillis = quietMillis
  }

  /** Calls back once, when it is time for `tick`. Null cancels the call. */
  whenDue(callback: (() => void) | null): void {
    clearTimeout(this.timer)
    this.timerAt = Infinity
    this.onDue = callback
    this.plan()
  }

  tick(): void {
    const { batches, commits, deferred, lease } = this.parts
    const now = this.tickedAt = batches.scheduler.refresh()
    lease.tick()
    commits.tick()
    if (deferred.tick() || batches.policy.dueAt(now) <= now) batches.flushAll()
  }

  /** Sets the timer for the next tick that a part needs. */
  plan(): void {
    const { batches: { policy, scheduler: { now } }, commits, deferred, lease } = this.parts
    this.tickAt(commits.isInFlight || deferred.awaitsPubacks || lease.needsTicks ? now : policy.dueAt(now))
  }

  /** Ticks are on beats, and at least half a period apart. */
  tickAt(dueAt: number): void {
    if (this.onDue === null || dueAt >= this.timerAt) return
    const { batches: { scheduler: { now } }, commits } = this.parts
    const period = commits.isInFlight ? tickMillis : this.quietMillis
    const from = Math.max(dueAt, now, this.tickedAt + period / 2)
    const at = from + untilBeat(from, period)
    if (at >= this.timerAt) return
    clearTimeout(this.timer)
    this.timerAt = at
    this.timer = setTimeout(this.onDue, at - now)
  }
}
