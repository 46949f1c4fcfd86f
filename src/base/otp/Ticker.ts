// The tickless timer of a node. It drives the timer wheel and the regular checks. A busy node ticks on each beat of
// its period. A quiet node sleeps until its next deadline, but at most until the next quiet beat. All times are in ms.
// Invariant: a deadline fires on the same beat, whether the node is busy or quiet.
import { Effect } from "effect"
import * as realTimers from "node:timers"
import { nextBeat, quietMillis, untilBeat, untilNextRound } from "./beats.ts"
import type { Scheduler } from "./Scheduler.ts"
import { type Timed, TimerWheel } from "./TimerWheel.ts"

export interface Checks {
  /** `late` is the delay of the event loop. `isPause` means that the whole process may have been paused. */
  readonly tick: (now: number, late: number, isPause: boolean) => void
  /** True while a check follows something that can change without any work of the node. */
  readonly needsEachTick: () => boolean
}

/** Not the global ones, which the tests of a host program may have replaced. */
type Timers = Pick<typeof realTimers, "clearTimeout" | "setTimeout">

const wheelSlots = 4096

/** After this much work a quiet node ticks at once, so that its checks see the start of a flood. */
const rousingWork = 25
/** A node is busy if it has worked for this share of the time since its last tick. */
const busyShare = 0.05
/** A node that was busy or late keeps ticking for this long. The memory guard needs two readings. */
const busyMillis = 2_500
/** Linux may lengthen a sleep by this share, to coalesce timers. That is no delay of the event loop. */
const slackShare = 0.001

/** A tick that is late by more than this number of periods means that the whole process was paused. */
const pauseTicks = 5
/** The time of one poll for new data. Deno reads its sockets in another thread, which needs some milliseconds. */
const roundMillis = 20
/** After this many rounds without data from a socket, all sockets have been read. */
const quietRounds = 5
/** Under steady load there is always new data. So deadlines wait for at most this many rounds. */
const maxRounds = 50

const neededAt = (timed: Timed): number => timed.neededAt ?? 0
const fire = (timed: Timed): void => timed.onTimer()

export class Ticker {
  readonly wheel: TimerWheel<Timed>
  private readonly scheduler: Scheduler
  private readonly period: number
  private readonly timers: Timers
  private timer: ReturnType<typeof realTimers.setTimeout> | undefined
  /** Ends the present sleep. */
  private wake = (): void => {}
  /** True during a sleep that may be longer than one period. */
  private isQuiet = false
  private wakesAt = 0
  /** `Scheduler.workMillis` at the last tick. */
  private worked = 0
  private tickedAt: number
  private busyUntil = 0

  /** The clock must be set by now. Deadlines are rounded up to `resolution`, and `period` is a multiple of it. */
  constructor(scheduler: Scheduler, resolution: number, period: number, timers: Timers = realTimers) {
    this.timers = timers
    this.scheduler = scheduler
    this.period = period
    this.tickedAt = scheduler.refresh()
    this.wheel = new TimerWheel<Timed>(
      resolution,
      wheelSlots,
      this.tickedAt,
      (deadline, timed) => this.wakeBy(Math.max(deadline, neededAt(timed)))
    )
  }

  /** Ticks on the next beat. Call this when the `neededAt` of a running timer has become earlier. */
  readonly rouse = (): void => this.wakeBy(0)

  /**
   * After a pause of the whole process (a snapshot, a migration, a slow disk) the sockets are read first, so that
   * clients do not seem to have been silent.
   */
  run(checks: Checks): Effect.Effect<never> {
    const { period, scheduler } = this
    const round = Effect.suspend(() => {
      const before = scheduler.refresh()
      return Effect.flatMap(this.sleep(before, checks), () => {
        const now = scheduler.refresh()
        const late = Math.max(0, now - this.wakesAt - Math.floor((this.wakesAt - before) * slackShare))
        const ticked = Effect.sync(() => this.tick(late, checks))
        // A pause may have begun at any time of the sleep.
        const mayBePause = late > period / 2 && now - before > (pauseTicks + 1) * period
        return mayBePause ? Effect.andThen(socketsRead(scheduler), ticked) : ticked
      })
    })
    return Effect.suspend(() => {
      this.busyUntil = scheduler.refresh() + busyMillis
      return Effect.forever(round, { disableYield: true })
    })
  }

  private tick(late: number, checks: Checks): void {
    const now = this.scheduler.refresh()
    const work = this.scheduler.workMillis - this.worked
    if (late > this.period / 2 || work > (now - this.tickedAt) * busyShare) this.busyUntil = now + busyMillis
    this.worked += work
    this.tickedAt = now
    checks.tick(now, late, late > pauseTicks * this.period)
    this.wheel.advance(now, fire)
  }

  private sleep(now: number, checks: Checks): Effect.Effect<void> {
    return Effect.callback((resume) => {
      this.wake = () => {
        this.stop()
        resume(Effect.void)
      }
      this.isQuiet = now >= this.busyUntil && !checks.needsEachTick()
      if (this.isQuiet) {
        this.set(now, this.until(now, this.wheel.sleep(nextBeat(now, quietMillis), neededAt)))
        this.scheduler.afterWork(rousingWork, this.rouse)
      } else this.set(now, untilNextRound(now, this.period))
      return Effect.sync(() => this.stop())
    })
  }

  private wakeBy(deadline: number): void {
    if (!this.isQuiet) return
    const { now } = this.scheduler
    const millis = this.until(now, deadline)
    if (now + millis < this.wakesAt) this.set(now, millis)
  }

  /** Returns the time until the first future beat that is not before the deadline. */
  private until(now: number, deadline: number): number {
    const last = Math.max(now, deadline - 1)
    return last - now + untilBeat(last, this.period)
  }

  private set(now: number, millis: number): void {
    this.timers.clearTimeout(this.timer)
    this.wakesAt = now + millis
    this.timer = this.timers.setTimeout(this.wake, millis)
  }

  private stop(): void {
    this.timers.clearTimeout(this.timer)
    this.isQuiet = false
  }
}

/** Data from a socket wakes an actor, which takes a turn of the scheduler. */
const socketsRead = Effect.fnUntraced(function* (scheduler: Scheduler) {
  for (let quiet = 0, rounds = 0; quiet < quietRounds && rounds < maxRounds; rounds++) {
    const { turns } = scheduler
    yield* Effect.sleep(roundMillis)
    quiet = scheduler.turns === turns && !scheduler.busy ? quiet + 1 : 0
  }
})
