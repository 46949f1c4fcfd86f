// Decides which messages of one log are in a reader's range of time. Pure. A message is in the range if its timestamp
// is. If the timestamp comes from a wrong clock, the message is also in the range that has its corrected time.
import { clockStepMillis, type Span, type StreamLog } from "../log/StreamLog.ts"
import { forever } from "../streamFilter.ts"

/** A timestamp from the future stays in doubt this long after its time has come, so a long read sees one range. */
const doubtMillis = 3_600_000
/** Both clocks show whole ms, and tick at different moments. So a corrected time can be this much too late. */
const roundingMillis = 2

export interface RangeOptions {
  readonly since: number
  readonly until: number
  /** The time of the reader's node, and how far that is ahead of this node's. */
  readonly now: number
  readonly skew: number
  readonly steadyNow: number
  /** The cluster's time jumps to its fastest clock. Recent messages from before a jump keep their age. */
  readonly hasClusterTime: boolean
}

/** The range in the timestamps of one span. */
export interface SpanRange {
  /** True if the range has some time from `first` to `last`. */
  readonly has: (first: number, last?: number) => boolean
  /** No later timestamp is in the range. */
  readonly latest: number
  /** Corrects a timestamp that cannot be right. Otherwise 0. */
  readonly correction: number
}

export class TimeRange {
  private readonly log: StreamLog
  private readonly options: RangeOptions

  constructor(log: StreamLog, options: RangeOptions) {
    this.log = log
    this.options = options
  }

  of(span: Span): SpanRange {
    const { now, skew, until } = this.options
    const since = this.options.since || -Infinity
    const shift = this.shiftOf(span)
    // Otherwise each reader without an end would begin at a timestamp from the future.
    const end = until === forever && shift < 0 ? now : until
    const shiftedEnd = shift === 0 ? until : until - shift + roundingMillis
    return {
      has: (first, last = first) => (last >= since && first <= end) || (last + shift >= since && first <= shiftedEnd),
      latest: Math.max(until, shiftedEnd),
      correction: !span.isDated || skew !== 0 || span.lastTime > now ? shift : 0
    }
  }

  overlaps(span: Span): boolean {
    return span.end > span.first && this.of(span).has(span.firstTime, span.lastTime)
  }

  /** The messages from this offset on are all too late. */
  get end(): number {
    const { headSpan, segments } = this.log
    const isInTime = (span: Span) => span.end > span.first && span.firstTime <= this.of(span).latest
    return isInTime(headSpan) ? headSpan.end : segments.findLast(isInTime)?.end ?? 0
  }

  private shiftOf({ behind, first, isDated, lastTime }: Span): number {
    const { hasClusterTime, now, skew, steadyNow } = this.options
    const shift = now - steadyNow - behind
    if (Math.abs(shift) < 2 * clockStepMillis) return 0
    if (isDated) return skew !== 0 || ((shift < 0 || hasClusterTime) && lastTime > now - doubtMillis) ? shift : 0
    // The broker's clock may have missed downtime since. So the next clock that was set is the better one.
    const next = this.log.segments.find((one) => one.isDated && one.first > first)
    return Math.min(shift, (next?.behind ?? Infinity) - behind)
  }
}
