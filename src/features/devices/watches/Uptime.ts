// Knows when this node could have heard from a device, so that its own downtime is not taken for silence. Any outage
// may have cost a message, so each one is followed by a grace period of a watch's full time. All times are in ms on the
// broker's clock.

export type Run = readonly [from: number, until: number]

const maxRuns = 100
/** A longer time between two beats is a pause of the process. */
const pauseMillis = 2 * 60_000
/** After a crash, the stored times of a million devices are too old by less than this. */
const staleMillis = 3 * 60 * 60_000

export class Uptime {
  private earlier: ReadonlyArray<Run>
  private from: number
  private until: number
  private graceFrom: number

  constructor(earlier: ReadonlyArray<Run>, startedAt: number, now: number) {
    this.earlier = earlier
    this.from = this.graceFrom = startedAt
    this.until = now
  }

  /** The latest comes first. */
  get runs(): ReadonlyArray<Run> {
    return [[this.from, this.until], ...this.earlier.slice(0, maxRuns)]
  }

  beat(now: number): void {
    if (now - this.until > pauseMillis) {
      this.earlier = this.runs
      this.from = this.graceFrom = now
    }
    this.until = now
  }

  /** Another node is lost, and its devices need time to come back. */
  beginGrace(): void {
    this.graceFrom = this.until
  }

  /** Whatever was last heard at this time or before is late. Frequent outages delay that, but not for ever. */
  cutoff(limit: number): number {
    if (this.until - this.graceFrom >= limit) return this.until - limit
    let left = 2 * limit + staleMillis
    for (const [from, until] of this.runs) {
      if (until - from >= left) return until - left
      left -= until - from
    }
    return -Infinity
  }
}
