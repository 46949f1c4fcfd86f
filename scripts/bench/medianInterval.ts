// Computes the median of ratios with a confidence interval that needs no assumption about their distribution. Used by
// benchCheck.ts. The interval goes from the k-th smallest to the k-th largest value. It misses the true median only if
// fewer than k of the n values are on one side of it. That is as likely as fewer than k heads in n tosses of a coin, on
// either side.

export interface MedianInterval {
  readonly median: number
  readonly low: number
  readonly high: number
  /** The probability that the interval holds the true median. With fewer than 6 values it is below 0.95. */
  readonly confidence: number
}

/** The probability that n tosses of a coin show heads fewer than k times. */
const fewerHeads = (k: number, n: number): number => {
  let sum = 0
  let term = 0.5 ** n
  for (let heads = 0; heads < k; heads++) {
    sum += term
    term = (term * (n - heads)) / (heads + 1)
  }
  return sum
}

export const medianInterval = (values: ReadonlyArray<number>, confidence = 0.95): MedianInterval => {
  const sorted = values.toSorted((a, b) => a - b)
  const count = sorted.length
  if (count === 0 || !sorted.every(Number.isFinite)) throw new RangeError("a median needs at least one finite number")
  const at = (index: number) => sorted[index] ?? NaN
  let k = 1
  while (k + 1 <= count / 2 && 1 - 2 * fewerHeads(k + 1, count) >= confidence) k++
  return {
    median: (at((count - 1) >> 1) + at(count >> 1)) / 2,
    low: at(k - 1),
    high: at(count - k),
    confidence: Math.max(0, 1 - 2 * fewerHeads(k, count))
  }
}

/** Returns true if the whole interval is below the bar. With fewer than 5 rounds, the result is always false. */
export const showsLoss = (interval: MedianInterval, bar: number): boolean =>
  interval.confidence > 0.9 && interval.high < bar
