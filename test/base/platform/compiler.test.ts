import { describe, expect, it } from "@effect/vitest"
import { compilerEnvironment } from "../../../src/base/platform/compiler.ts"

describe("the compiler of a worker", () => {
  it("keeps its default with a core for each worker, and waits longer with each further worker, up to tenfold", () => {
    const thresholds = [2, 3, 4, 8, 53].map((workers) => Object.values(compilerEnvironment(workers, 2)))
    expect(thresholds).toEqual([[], ["128000"], ["128000"], ["256000"], ["640000"]])
  })
})
