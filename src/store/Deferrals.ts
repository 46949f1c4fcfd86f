// Deferred writes. A QoS 1 message for connected clients is safe when it is on disk, or when all of them have
// acknowledged it. So the commit may wait a moment for their PUBACKs, and the message is then never written. Plain
// state of DeferredWrites.ts.
// Invariants: only a PUBACK counts. After a drop or a move of a delivery, its publisher waits for the commit. A PUBACK
// does not count while a crash could bring back a delivery that has ended, because that one would then come last.
// An unsettled cluster commits all messages from other nodes, because a session recognizes a second copy only by what
// is on disk.
import type { Scheduler } from "../base/otp/Scheduler.ts"

export const smallCommitMillis = 1

/**
 * A PUBACK is prompt if it comes before the end of the commit, and within about the time that the commit of a batch with
 * these bytes would take, in ms. To wait that long for it costs at most as much as to commit at once.
 */
export const promptMillis = (batchBytes: number): number => Math.min(20, smallCommitMillis + (batchBytes >> 15))

/** The deliveries of one PUBLISH, or of one frame from a peer. */
export class Deferral {
  /** `Batches.changes` before the first of them. */
  readonly from: number
  readonly madeAt: number
  promptMillis = 0
  unacknowledged = 0
  /** The deliveries without a prompt PUBACK, whether that has counted or not. */
  notPrompt = 0
  /**
   * The commit begins at this `Scheduler.idleMillis`, or within two ticks. Busy time does not count, because the PUBACKs
   * may be waiting for this broker.
   */
  dueAt = Infinity
  /** Null after the commit, so that a queued message keeps no connection in memory. */
  waiter: { wake(): void } | null = null

  constructor(from: number, now: number) {
    this.from = from
    this.madeAt = now
  }

  /** True if its publisher waits for it no longer. */
  get isOver(): boolean {
    return this.unacknowledged === 0 || this.waiter === null
  }

  acknowledged(): void {
    if (--this.unacknowledged === 0) this.waiter?.wake()
  }
}

const fewDeferrals = 1_024

/** The deferrals of one batch. */
export class Deferrals {
  private list: Array<Deferral> = []
  private pruneAt = fewDeferrals
  private newestAtTick = -1
  private inFlight = 0
  /** True if a PUBACK has not counted, so its publisher waits for the commit. */
  private isAwaited = false
  private timer: ReturnType<typeof setTimeout> | undefined
  /** -Infinity: the commit has been asked for. */
  private timerAt = Infinity
  private readonly scheduler: Scheduler
  private readonly commit: () => void

  constructor(scheduler: Scheduler, commit: () => void) {
    this.scheduler = scheduler
    this.commit = commit
  }

  get isInFlight(): boolean {
    return this.inFlight > 0
  }

  add(deferral: Deferral): void {
    this.inFlight += deferral.unacknowledged
    if (this.list.push(deferral) >= this.pruneAt) this.prune()
  }

  /**
   * A delivery has ended. A commit writes those in flight, and their ends need a further commit. So a commit that a
   * publisher waits for begins early only when none is in flight.
   */
  ended(needsCommit: boolean): void {
    this.isAwaited ||= needsCommit
    if (--this.inFlight === 0 && this.isAwaited) this.commit()
  }

  /** A deferral is due at this time. */
  watch(dueAt: number): void {
    if (dueAt >= this.timerAt) return
    this.stopTimer()
    const millis = dueAt - this.scheduler.idleMillis
    if (millis <= 0) return this.commit()
    this.timerAt = dueAt
    this.timer = setTimeout(this.onTimer, millis)
  }

  /** Returns true if a deferral has been waiting since the last tick. */
  tick(): boolean {
    this.prune()
    const { list: [oldest], newestAtTick } = this
    this.newestAtTick = this.list.at(-1)?.from ?? -1
    return oldest !== undefined && oldest.from <= newestAtTick
  }

  stopTimer(): void {
    clearTimeout(this.timer)
    this.timerAt = -Infinity
  }

  committed(): void {
    for (const deferral of this.list) deferral.waiter = null
  }

  private prune(): void {
    this.list = this.list.filter(({ unacknowledged }) => unacknowledged > 0)
    this.pruneAt = fewDeferrals + 2 * this.list.length
  }

  private readonly onTimer = (): void => {
    this.prune()
    this.timerAt = Infinity
    this.watch(this.list.reduce((first, { dueAt }) => Math.min(first, dueAt), Infinity))
  }
}
