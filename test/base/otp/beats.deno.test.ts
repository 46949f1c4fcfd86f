import { assert, describe, it } from "@effect/vitest"
import { nextBeat, untilBeat, untilNextRound } from "../../../src/base/otp/beats.ts"

const times = Array.from({ length: 300 }, (_, index) => 1_798_000_000_000 + index)

describe("beats", () => {
  it("timers that begin within one period fire together, just after the beat", () => {
    const fired = new Set(times.slice(0, 100).map((now) => now + untilBeat(now, 100)))
    assert.deepStrictEqual([...fired], [nextBeat(times[0], 100) + 3])
  })

  it("the rounds of a loop stay on the beat, and a late round is not followed at once by the next", () => {
    for (const now of times) {
      const millis = untilNextRound(now, 100)
      assert.strictEqual((now + millis) % 100, 3)
      assert.isAbove(millis, 50)
      assert.isBelow(millis, 155)
    }
  })
})
