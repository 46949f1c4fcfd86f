// A hybrid logical clock, by which all nodes of a cluster can tell which of two changes was later. It follows the
// system clock but never goes back, and never falls behind a timestamp that it has seen. Plain code. A timestamp is one
// number: ms since 1970 times 1,024, plus a count within the millisecond. A double holds it exactly until the year
// 2248.
// Invariant: each new timestamp is greater than all that this clock has created or observed.

const perMillisecond = 1024
/** Timestamps further ahead than this are ignored, in ms. Otherwise a wrong one would change all nodes' clocks. */
const maximumLead = 24 * 60 * 60 * 1000

export class HybridClock {
  private last = 0
  private readonly now: () => number
  private readonly follow: (millis: number) => void

  /** `now` returns ms since 1970. `follow` gets the time of a timestamp far ahead, and may advance `now` to it. */
  constructor(now: () => number, follow: (millis: number) => void = () => {}) {
    this.follow = follow
    this.now = now
  }

  /** The system time in ms since 1970, to compare with timestamps. */
  get millis(): number {
    return this.now()
  }

  next(): number {
    return this.last = Math.max(this.last + 1, Math.floor(this.now()) * perMillisecond)
  }

  /** Advances this clock to a timestamp of another node. Ignores one that is over a day ahead, and returns false. */
  observe(timestamp: number): boolean {
    if (this.isFarAhead(timestamp)) {
      this.follow(millisOf(timestamp))
      if (this.isFarAhead(timestamp)) return false
    }
    if (timestamp > this.last) this.last = timestamp
    return true
  }

  private isFarAhead(timestamp: number): boolean {
    return timestamp > (this.now() + maximumLead) * perMillisecond
  }
}

/** In ms since 1970. */
export const millisOf = (timestamp: number): number => Math.floor(timestamp / perMillisecond)

/** Converts a time in ms to a distance between timestamps. */
export const fromMillis = (millis: number): number => Math.floor(millis * perMillisecond)
