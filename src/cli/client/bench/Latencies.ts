// Counts latencies in buckets, so that memory is constant and percentiles are exact to 2 %.

const growth = Math.log(1.02)
/** From 1 µs to about 20 minutes. */
const buckets = 1_060

export class Latencies {
  count = 0
  /** In milliseconds, like all times in this class. */
  highest = 0
  private readonly counts = new Uint32Array(buckets)

  add(millis: number): void {
    this.count++
    if (millis > this.highest) this.highest = millis
    const bucket = millis <= 0.001 ? 0 : Math.min(Math.ceil(Math.log(millis * 1000) / growth), buckets - 1)
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1
  }

  /** The latency that this share of all messages does not exceed. 0 if there are none. */
  percentile(share: number): number {
    const wanted = Math.ceil(this.count * share)
    let seen = 0
    for (let bucket = 0; bucket < buckets; bucket++) {
      seen += this.counts[bucket] ?? 0
      if (seen >= wanted && seen > 0) return Math.min(Math.exp(bucket * growth) / 1000, this.highest)
    }
    return 0
  }
}
