// Tells the retained topics that change often, such as a meter, from those that rarely do, such as a door. Pure.
// A topic changes often if it changes at a steady interval below five minutes, or if it has used up its burst: it has 12
// changes, and gets one back every five minutes (GCRA). A change after a pause of five minutes is always rare.

const intervalMillis = 5 * 60_000
const burst = 12
/** A topic is steady after this many gaps that differ from the one before by at most `tolerance` of it. */
const steadyGaps = 2
const tolerance = 0.1
/** Further topics count as rare, so they are written early. */
const maxTopics = 65_536

interface Rate {
  changedAt: number
  gapMillis: number
  steady: number
  /** When the topic has its whole burst again. */
  restedAt: number
}

export class ChangeRates {
  private readonly topics = new Map<string, Rate>()
  private prunedAt = -Infinity

  /** Counts a change, and returns true if the topic changes often. `formerAt` is the time of its former value. */
  isFrequent(topic: string, formerAt: number, now: number): boolean {
    if (now - this.prunedAt >= intervalMillis) this.prune(now)
    const rate = this.topics.get(topic)
    if (rate === undefined) {
      const gapMillis = now - formerAt
      if (gapMillis >= intervalMillis || this.topics.size >= maxTopics) return false
      this.topics.set(topic, { changedAt: now, gapMillis, steady: 0, restedAt: now + intervalMillis })
      return false
    }
    const gapMillis = now - rate.changedAt
    // Changes in the same moment are a flurry, and no rhythm.
    const isLikeLast = gapMillis > 0 && Math.abs(gapMillis - rate.gapMillis) <= rate.gapMillis * tolerance
    const restedAt = Math.max(rate.restedAt, now) + intervalMillis
    rate.steady = isLikeLast && gapMillis < intervalMillis ? rate.steady + 1 : 0
    rate.changedAt = now
    rate.gapMillis = gapMillis
    rate.restedAt = Math.min(restedAt, now + burst * intervalMillis)
    return rate.steady >= steadyGaps || restedAt > rate.restedAt
  }

  private prune(now: number): void {
    this.prunedAt = now
    for (const [topic, { restedAt }] of this.topics) if (restedAt <= now) this.topics.delete(topic)
  }
}
