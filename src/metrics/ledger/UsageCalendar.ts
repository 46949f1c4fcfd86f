// Says to which day usage belongs. It follows a step of the system clock only when that has lasted for an hour, so a
// short error moves nothing. While the system clock is unset, the broker's own clock gives the day.
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"

/** A date in UTC, as in "2026-03-31". */
export type Day = string

export const dayOf = (systemTime: number): Day => new Date(systemTime).toISOString().slice(0, 10)

export const isDay = (text: string): boolean =>
  /^\d{4}-\d\d-\d\d$/.test(text) && !Number.isNaN(Date.parse(text)) && dayOf(Date.parse(text)) === text

const trustMillis = 60 * 60_000

export class UsageCalendar {
  private readonly clock: Pick<SteadyClock, "behind" | "isSystemSet" | "now">
  /** The trusted distance between the two clocks. Undefined until the system clock was set. */
  private behind: number | undefined
  private differsSince: number | undefined

  constructor(clock: UsageCalendar["clock"]) {
    this.clock = clock
  }

  today(): Day {
    const { behind, isSystemSet } = this.clock
    const now = this.clock.now()
    if (!isSystemSet || behind === this.behind) this.differsSince = undefined
    else if (this.behind === undefined || now - (this.differsSince ??= now) >= trustMillis) {
      this.behind = behind
      this.differsSince = undefined
    }
    return dayOf(now + (this.behind ?? 0))
  }
}
