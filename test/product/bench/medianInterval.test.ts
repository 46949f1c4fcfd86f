import { assert, describe, it } from "@effect/vitest"
import { medianInterval, showsLoss } from "../../../scripts/bench/medianInterval.ts"

describe("the median and its confidence interval", () => {
  it("takes the 4th value from below and from above of 15", () => {
    const values = [15, 3, 9, 1, 12, 7, 5, 14, 2, 8, 11, 6, 13, 4, 10]
    const { confidence, ...interval } = medianInterval(values)
    assert.deepStrictEqual(interval, { median: 8, low: 4, high: 12 })
    // 1 - 2 × (1 + 15 + 105 + 455) / 2^15
    assert.closeTo(confidence, 0.96484375, 1e-12)
  })

  it("takes the mean of the middle two of an even count", () => {
    assert.deepStrictEqual(medianInterval([4, 1, 3, 2]), { median: 2.5, low: 1, high: 4, confidence: 0.875 })
  })

  it("says how little a single run proves", () => {
    assert.deepStrictEqual(medianInterval([0.5]), { median: 0.5, low: 0.5, high: 0.5, confidence: 0 })
  })

  it("holds the true median about as often as it says", () => {
    let state = 42
    const random = () => (state = (state * 48271) % 2147483647) / 2147483647
    const trials = 2000
    let held = 0
    for (let trial = 0; trial < trials; trial++) {
      const { high, low } = medianInterval(Array.from({ length: 15 }, () => random() ** 3))
      if (low <= 0.125 && 0.125 <= high) held++
    }
    assert.closeTo(held / trials, 0.965, 0.02)
  })

  it("refuses what is no number", () => {
    assert.throws(() => medianInterval([]), RangeError)
    assert.throws(() => medianInterval([1, NaN]), RangeError)
  })
})

describe("a loss", () => {
  const around = (middle: number, spread: number) =>
    medianInterval(Array.from({ length: 15 }, (_, index) => middle + (spread * (index - 7)) / 7))

  it("is shown by an interval that lies wholly below the bar", () => {
    assert.isTrue(showsLoss(around(0.9, 0.05), 0.97))
  })

  it("is not shown where the interval reaches the bar, however low the median is", () => {
    assert.isFalse(showsLoss(around(0.9, 0.3), 0.97))
    assert.isFalse(showsLoss(around(0.98, 0.01), 0.97))
  })

  it("is not shown by one or two bad runs", () => {
    assert.isFalse(showsLoss(medianInterval([0.5]), 0.97))
    assert.isFalse(showsLoss(medianInterval([0.5, 0.6]), 0.97))
  })
})
