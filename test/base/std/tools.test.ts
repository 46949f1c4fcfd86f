import { assert, it } from "vitest"
import { backoffMillis, withJitter } from "../../../src/base/std/backoff.ts"
import { BoundedMap } from "../../../src/base/std/BoundedMap.ts"
import { evictOldest, getOrInsert } from "../../../src/base/std/collections.ts"

it("a bounded map evicts the entry that was set or touched longest ago", () => {
  const map = new BoundedMap(3, () => undefined).set("a", 1).set("b", 2).set("c", 3).set("a", 4)
  assert.deepStrictEqual([map.touch("b"), map.get("c"), map.touch("unknown")], [2, 3, undefined])
  assert.deepStrictEqual([...map.set("d", 5)], [["a", 4], ["b", 2], ["d", 5]])
})

it("a bounded map without capacity stays empty", () => {
  assert.strictEqual(new BoundedMap(0, () => undefined).set("a", 1).size, 0)
})

it("a lowered capacity evicts several entries at once", () => {
  const set = new Set("abcde")
  evictOldest(set, 2)
  assert.deepStrictEqual([...set], ["d", "e"])
})

it("a back-off doubles up to its limit, also after very many retries", () => {
  assert.deepStrictEqual([0, 1, 2, 3, 5_000].map((retries) => backoffMillis(50, 300, retries)), [
    50,
    100,
    200,
    300,
    300
  ])
  assert.strictEqual(backoffMillis(0, 300, 5_000), 0)
  assert.deepStrictEqual([0, 0.5, 0.999].map((random) => withJitter(100, 0.2, random)), [80, 100, 120])
})

it("getOrInsert keeps a falsy value", () => {
  const map = new Map()
  assert.deepStrictEqual([getOrInsert(map, "a", () => 0), getOrInsert(map, "a", () => 1)], [0, 0])
})
