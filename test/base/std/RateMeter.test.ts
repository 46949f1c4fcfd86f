import { assert, describe, it } from "@effect/vitest"
import { RateMeter } from "../../../src/base/std/RateMeter.ts"

describe("RateMeter", () => {
  it("is the average of the last ten seconds, also of the first one", () => {
    const rate = new RateMeter({ intervals: 10, shortestMillis: 0, ageMillis: 1_000 })
    assert.strictEqual(rate.perSecond, 0)
    rate.take(20, 1_000)
    assert.strictEqual(rate.perSecond, 20)
    rate.take(20, 2_000)
    assert.strictEqual(rate.perSecond, 10)
    for (let second = 3; second <= 11; second++) rate.take(20, second * 1_000)
    assert.strictEqual(rate.perSecond, 0)
    rate.take(70, 12_000)
    assert.strictEqual(rate.perSecond, 5)
  })
})
