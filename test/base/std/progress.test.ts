// Time limits for transfers: silence and trickling end them, and a slow link does not.
import { assert, describe, it } from "@effect/vitest"
import { deadlineAfter, UploadTimes } from "../../../src/base/std/progress.ts"

/** Returns the second in which a limit of 10 s ends a transfer of an hour, or undefined. */
const endOf = (bytesIn: (second: number) => number): number | undefined => {
  for (let second = 1, deadline = 10_000; second <= 3_600; second++) {
    if (second * 1_000 > deadline) return second
    deadline = deadlineAfter(bytesIn(second), deadline, second * 1_000, 10_000)
  }
  return undefined
}

describe("a deadline", () => {
  it("never passes at the minimum rate", () => assert.isUndefined(endOf(() => 1_000)))
  it("passes for a peer that trickles", () => assert.strictEqual(endOf(() => 500), 20))
  it("passes after silence, however much came before", () =>
    assert.strictEqual(endOf((second) => second <= 100 ? 1e9 : 0), 111))
})

describe("the time for an upload", () => {
  it("is short on a link that has proved to be fast, until a request times out", () => {
    const times = new UploadTimes()
    assert.strictEqual(times.millisFor(100_000), 100_000)
    times.completed(100_000, 10)
    times.completed(10, 500)
    assert.strictEqual(times.millisFor(200_000), 80)
    assert.strictEqual(times.millisFor(1_000_000), 1_000_000)
    times.timedOut()
    assert.strictEqual(times.millisFor(100_000), 100_000)
  })
})
