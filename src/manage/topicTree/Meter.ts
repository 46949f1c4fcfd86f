// Counts messages, and gives their rate in the last five to ten seconds. It needs no timer.

const windowMillis = 5_000

export class Meter {
  /** The time of the last message by the broker's clock, or 0 if there was none. */
  lastAt = 0
  private windowEnd = 0
  private current = 0
  private previous = 0

  count(now: number, messages: number): void {
    if (now >= this.windowEnd) this.advance(now)
    this.current += messages
    this.lastAt = now
  }

  /** `since` is when the counting began. */
  perSecond(now: number, since: number): number {
    if (now >= this.windowEnd) this.advance(now)
    const millis = Math.max(1_000, now - Math.max(since, this.windowEnd - 2 * windowMillis))
    return Math.round((this.previous + this.current) * 10_000 / millis) / 10
  }

  private advance(now: number): void {
    this.previous = now < this.windowEnd + windowMillis ? this.current : 0
    this.current = 0
    this.windowEnd = now - now % windowMillis + windowMillis
  }
}
