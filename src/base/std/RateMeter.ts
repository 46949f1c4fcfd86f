// Measures how fast a counter grows: a moving average over its last samples. It needs no timer.

export interface RateWindow {
  /** The average covers this many intervals between samples. */
  readonly intervals: number
  /** A reading that follows the last sample sooner than this does not become a sample. */
  readonly shortestMillis: number
  /** The counter was 0 this long before its first reading. */
  readonly ageMillis: number
}

export class RateMeter {
  /** The rate at the last reading. It is 0 if the counter has fallen, as after a restart. */
  perSecond = 0
  private readonly window: RateWindow
  private readonly samples: Array<{ readonly at: number; readonly total: number }> = []

  constructor(window: RateWindow) {
    this.window = window
  }

  /** Takes a reading of the counter, and returns the rate. `now` is a monotonic time in ms. */
  take(total: number, now: number): number {
    const { samples, window: { ageMillis, intervals, shortestMillis } } = this
    const reading = { at: now, total }
    const last = samples.at(-1)
    if (last === undefined) samples.push({ at: now - ageMillis, total: 0 }, reading)
    else if (now - last.at >= shortestMillis) samples.push(reading)
    if (samples.length > intervals + 1) samples.shift()
    const [first = reading] = samples
    return this.perSecond = Math.max(0, total - first.total) / Math.max(1, (now - first.at) / 1_000)
  }
}
