// A clock by which all nodes of a cluster can tell which of two changes was later. It follows the system clock but
// never goes back, and never falls behind a stamp that it has seen. Plain code. A stamp is one number: ms since 1970
// times 1,024, plus a count within the millisecond. A double holds it exactly until the year 2248.
// Invariant: each new stamp is greater than all that this clock has created or observed.

/** Number of stamps in one millisecond. */
const perMillisecond = 1024
/**
 * Stamps that are further ahead than this are ignored, in ms. Otherwise one wrong stamp would change the clocks of all
 * nodes.
 */
const maximumLead = 24 * 60 * 60 * 1000

export class HybridClock {
  private last = 0
  private readonly now: () => number
  private readonly follow: (millis: number) => void

  /** `now` returns ms since 1970. `follow` gets the time of a stamp that is far ahead, and may advance `now` to it. */
  constructor(now: () => number, follow: (millis: number) => void = () => {}) {
    this.follow = follow
    this.now = now
  }

  /** The system time in ms since 1970, to compare with stamps. */
  get millis(): number {
    return this.now()
  }

  next(): number {
    return this.last = Math.max(this.last + 1, Math.floor(this.now()) * perMillisecond)
  }

  /**
   * Advances this clock to a stamp of another node. Returns false and ignores the stamp if it is more than a day ahead.
   */
  observe(stamp: number): boolean {
    if (this.isFarAhead(stamp)) {
      this.follow(millisOfStamp(stamp))
      if (this.isFarAhead(stamp)) return false
    }
    if (stamp > this.last) this.last = stamp
    return true
  }

  private isFarAhead(stamp: number): boolean {
    return stamp > (this.now() + maximumLead) * perMillisecond
  }
}

/** In ms since 1970. */
export const millisOfStamp = (stamp: number): number => Math.floor(stamp / perMillisecond)

/** Converts a time in ms to a distance between stamps. */
export const stampsIn = (millis: number): number => Math.floor(millis * perMillisecond)
