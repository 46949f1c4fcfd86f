// The simulator's checker finds forged histories.
import { describe, expect, it } from "vitest"
import { simulate, suiteOptions } from "./simulate.ts"

describe("the checker of simulated clusters", suiteOptions, () => {
  it("finds erased, repeated and reordered deliveries beside each excuse", async () => {
    const { code, text } = await simulate({}, "forgeries.ts")
    expect(code, text).toBe(0)
    expect(text).toContain("gets nothing after a lost disk")
    expect(text).toContain("has no notice of a lost disk")
  })
})
