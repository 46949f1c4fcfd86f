// The monotonic clock of a running broker in milliseconds, for keep alives, time-outs, expiries and delays. Changes of
// the system clock do not affect it. It continues from the last run of the broker (app/store/StoredClock.ts), so stored
// times stay valid after a change of the system clock.
// It never goes back while the broker runs. On Linux, it stands still while the machine is suspended.
import { Downtimes } from "./Downtimes.ts"

/** Smaller differences between the two clocks count as none, in ms. */
export const sameMillis = 1_000

export class SteadyClock {
  /** The last step of the system clock in this run: its time on this clock, and its size. A step back is negative. */
  lastStep: { readonly at: number; readonly millis: number } | undefined
  /** When the former run has stopped, or 0. */
  stoppedAt = 0
  private base = Math.max(Date.now(), buildDate) - performance.now()
  private lastBehind = 0

  readonly now = (): number => Math.floor(this.base + performance.now())

  readonly downtimes = new Downtimes(this.now)

  /** Sets the clock. Call this before the broker uses it. */
  start(at: number): void {
    this.base = at - performance.now()
  }

  /** How far the system clock is ahead of this clock, in ms. It does not jitter, so converted times keep their order. */
  get behind(): number {
    const behind = Date.now() - this.now()
    if (Math.abs(behind) < sameMillis) this.lastBehind = 0
    else if (Math.abs(behind - this.lastBehind) >= sameMillis) this.lastBehind = behind
    return this.lastBehind
  }

  /** False while the system clock shows a time before the build date. */
  get isSystemSet(): boolean {
    return isCalendarSet(Date.now())
  }

  /** Converts a time of this clock to the system clock, for people. */
  readonly toSystemTime = (at: number): number => at + this.behind

  /** Converts a time of the system clock, such as the end of a token, to this clock. */
  readonly fromSystemTime = (at: number): number => at - this.behind
}

/** A build defines it (scripts/release/buildDate.ts). */
declare const EMQTTD_BUILD_DATE: number | undefined

/** No correct clock shows an earlier time. In ms since 1970. The constant serves runs from source. */
export const buildDate = Math.max(Date.UTC(2025, 0, 1), typeof EMQTTD_BUILD_DATE === "number" ? EMQTTD_BUILD_DATE : 0)

/**
 * Tells a system clock that is set from one that is not, as on a board that boots without a clock. False for a system
 * time before the build date.
 */
export const isCalendarSet = (systemTime: number): boolean => systemTime >= buildDate
