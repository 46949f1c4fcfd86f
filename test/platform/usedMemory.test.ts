import { assert, it } from "@effect/vitest"
import { forceCollection } from "../../src/platform/collectGarbage.ts"
import { usedMemory } from "../../src/platform/usedMemory.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"

const mebibyte = 2 ** 20

it("used memory does not count the executable", onlyIf(process.platform === "linux"), () => {
  assert.isBelow(usedMemory(), process.memoryUsage.rss() - 10 * mebibyte)
})

it("used memory grows with data, and falls after a forced collection", async () => {
  forceCollection()
  const held = Array.from({ length: 4 }, () => Buffer.alloc(0))
  const before = usedMemory()
  for (const at of held.keys()) held[at] = Buffer.alloc(64 * mebibyte, 1)
  const peak = usedMemory()
  assert.isAbove(peak, before + 128 * mebibyte)
  held.length = 0
  await eventually("the memory is free", () => {
    forceCollection()
    return usedMemory() < peak - 128 * mebibyte
  })
})
