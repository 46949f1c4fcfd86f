import { expect, it } from "vitest"
import { heapLimiter } from "../../../src/base/platform/heapLimiter.ts"

const mebibyte = 2 ** 20

/** Returns the sizes at which the heap was collected. Each collection leaves `live` MiB. */
const collectedAt = (growth: number, live: number, sizes: ReadonlyArray<number>, pauseMillis = 10) => {
  const collected: Array<number> = []
  let [now, size] = [0, 0]
  const collect = () => void (collected.push(size), size = live)
  const limit = heapLimiter(growth * mebibyte, { collect, now: () => now, size: () => size * mebibyte })
  for (size of sizes) {
    now += pauseMillis
    limit()
  }
  return collected
}

it("collects when the heap has grown since its lowest size", () => {
  expect(collectedAt(8, 10, [10, 18, 19, 18, 2, 11])).toEqual([19, 11])
})

it("does not collect live data again and again", () => {
  expect(collectedAt(8, 30, [10, 30, 31, 38])).toEqual([30])
})

it("leaves a heap some room, and measures it only now and then", () => {
  expect(collectedAt(1, 10, [10, 14, 15])).toEqual([15])
  expect(collectedAt(8, 10, [10, 30, 40], 3)).toEqual([40])
})
