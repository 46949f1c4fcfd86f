import { assert as thorough, describe, it } from "vitest"
import { assert } from "./quickAssert.ts"

describe("the assertions of random tests", () => {
  it("fail on each difference, with the message", () => {
    const fails = (check: () => void) => thorough.throws(check, /seed 7/)
    fails(() => assert.strictEqual(1, 2, "seed 7"))
    fails(() => assert.deepStrictEqual({ a: [1] }, { a: [2] }, "seed 7"))
    fails(() => assert.notStrictEqual(1, 1, "seed 7"))
    fails(() => assert.isAtLeast(1, 2, "seed 7"))
    fails(() => assert.isAtMost(2, 1, "seed 7"))
    fails(() => assert.isAtMost(NaN, 1, "seed 7"))
    fails(() => assert.isTrue(1, "seed 7"))
    fails(() => assert.isFalse(undefined, "seed 7"))
    fails(() => assert.isUndefined(null, "seed 7"))
    fails(() => assert.isAbove(1, 1, "seed 7"))
  })
})
