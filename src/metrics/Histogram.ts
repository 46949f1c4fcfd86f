// Counts how long something took, in buckets from 0.1 ms to 10 s. Plain numbers: `record` allocates nothing.
// Invariant: each recorded time is in exactly one bucket, and the last bucket has all times above 10 s.

/** The upper limits of the buckets in ms. */
export const bucketMillis: ReadonlyArray<number> = [
  0.1,
  0.25,
  0.5,
  1,
  2.5,
  5,
  10,
  25,
  50,
  100,
  250,
  500,
  1_000,
  2_500,
  5_000,
  10_000
]

export class Histogram {
  /** The number of measurements in each bucket. A bucket does not include the lower ones. */
  readonly counts = new Float64Array(bucketMillis.length + 1)
  sumMillis = 0

  record(millis: number): void {
    let bucket = 0
    while (bucket < bucketMillis.length && millis > (bucketMillis[bucket] ?? 0)) bucket++
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1
    this.sumMillis += millis
  }
}
