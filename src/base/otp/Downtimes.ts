// The long downtimes that may be no more than a wrong date at the start (docs/reference/clock.md). The broker's clock
// counts such a downtime at once, so what has expired is not served. But it is in doubt for some hours of running time,
// and nothing is deleted because of it. If the system clock is set back meanwhile, that much of it is refunded to
// everything that is older. Stored times never change, so a crash cannot refund them twice or not at all.
// All times are ms of the broker's clock. `since` is the time from which a deadline or an age counts.
import { sumOf } from "../std/collections.ts"
import { Signal } from "../std/hooks.ts"

const hourMillis = 3_600_000
/** Longer downtimes are in doubt. A real-time clock that keeps local time is wrong by at least this much. */
const longMillis = hourMillis
/** A power cut of up to this length is common. So it raises no alert, and holds no delayed message back. */
const commonMillis = 24 * hourMillis
/** The running time for which a downtime is in doubt. */
const doubtMillis = 12 * hourMillis
const maxDowntimes = 32

export interface Downtime {
  /** The start of the broker that has followed it. */
  readonly endedAt: number
  readonly inDoubt: number
  readonly refunded: number
  readonly doubtEndsAt: number
}

export class Downtimes {
  /** A downtime was refunded, or its doubt has ended. */
  readonly changed = new Signal()
  /** The latest comes first. Each change makes a new array. */
  all: ReadonlyArray<Downtime> = []
  /** True if this run has kept something only because of the present doubt. */
  private hasKept = false
  private readonly now: () => number

  constructor(now: () => number) {
    this.now = now
  }

  /** Call it at the start, with the stored downtimes and the one that has just ended. */
  begin(stored: ReadonlyArray<Downtime>, downtime: number): void {
    const endedAt = this.now()
    const isOver = downtime === 0 || stored.every(({ inDoubt }) => inDoubt === 0)
    this.all = isOver ? stored : stored.map((one) => ({ ...one, doubtEndsAt: one.doubtEndsAt + downtime }))
    if (downtime < longMillis) return
    const latest = { endedAt, inDoubt: downtime, refunded: 0, doubtEndsAt: endedAt + doubtMillis }
    this.all = [latest, ...this.all].slice(0, maxDowntimes)
  }

  /** The system clock was set back. */
  refund(millis: number): void {
    this.change((one) => {
      const part = Math.min(millis, one.inDoubt)
      millis -= part
      return { ...one, inDoubt: one.inDoubt - part, refunded: one.refunded + part }
    })
  }

  /** Ends the doubts whose time is over. */
  tick(): void {
    const now = this.now()
    if (this.all.some(({ doubtEndsAt, inDoubt }) => inDoubt > 0 && doubtEndsAt <= now)) {
      this.change((one) => one.doubtEndsAt <= now ? { ...one, inDoubt: 0 } : one)
    }
  }

  /** Nothing is left of what these downtimes have kept. Until then, they tell each start to look for it. */
  forgetCertain(): void {
    const left = this.all.filter(({ inDoubt, refunded }) => inDoubt + refunded > 0)
    if (left.length < this.all.length) this.all = left
  }

  private change(changed: (one: Downtime) => Downtime): void {
    this.all = this.all.map(changed)
    this.hasKept &&= this.inDoubt > 0
    this.changed.emit()
  }

  /** The length of all downtimes that are in doubt. Keep what ends by the system clock this much longer. */
  get inDoubt(): number {
    return this.sumAfter(-Infinity, "inDoubt")
  }

  /** When the last doubt ends. */
  get doubtEndsAt(): number {
    return this.all.find(({ inDoubt }) => inDoubt > 0)?.doubtEndsAt ?? -Infinity
  }

  /** True if an operator should check the date. */
  get isSuspicious(): boolean {
    return this.hasKept && this.inDoubt > commonMillis
  }

  private sumAfter(since: number, part: "inDoubt" | "refunded"): number {
    return this.all.length === 0 ? 0 : sumOf(this.all, (one) => since < one.endedAt ? one[part] : 0)
  }

  /** Add this to a deadline to get the time from which the thing is not served. */
  refundOf(since: number): number {
    return this.sumAfter(since, "refunded")
  }

  /** The time from which the thing may be deleted. `deadline` includes its refund. Ask again at that time. */
  keptUntil(since: number, deadline: number): number {
    const inDoubt = this.sumAfter(since, "inDoubt")
    if (inDoubt === 0) return deadline
    const until = Math.max(deadline, Math.min(deadline + inDoubt, this.doubtEndsAt))
    this.hasKept ||= deadline <= this.now() && this.now() < until
    return until
  }

  /** Like `keptUntil`, for something that is served as long as it is kept. */
  endOf(since: number, lifeMillis: number): number {
    return this.keptUntil(since, since + lifeMillis + this.refundOf(since))
  }

  /**
   * When to act on a stored `dueAt`. What fell due in a suspiciously long downtime keeps its remaining time, and so its
   * order. Ask again after each change.
   */
  actionAt(since: number, dueAt: number): number {
    const due = dueAt + this.refundOf(since)
    const waits = this.all.some(({ endedAt, inDoubt }) => inDoubt > commonMillis && since < endedAt && due <= endedAt)
    this.hasKept ||= waits
    return waits ? due + this.sumAfter(since, "inDoubt") : due
  }

  /** What is older than the result has reached this age, and is not served. */
  ago(ageMillis: number): number {
    let time = this.now() - ageMillis
    for (const { endedAt, refunded } of this.all) if (time < endedAt) time -= refunded
    return time
  }
}
