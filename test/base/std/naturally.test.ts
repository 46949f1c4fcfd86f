import { expect, it } from "vitest"
import { naturally } from "../../../src/base/std/collections.ts"
import { Random } from "../../mqtt/generators.ts"

it("sorts numbers within names by their size", () => {
  const names = ["", "1", "2", "10", "a", "a/2/x", "a/10/b", "a1", "a1b", "a2", "a02", "a10", "ab"]
  expect(names.toReversed().sort(naturally)).toEqual(names)
})

it("is a total order, so that pages miss no name (5,000 random triples)", () => {
  const r = new Random(1)
  const name = () => Array.from({ length: r.below(5) }, () => "019/a"[r.below(5)]).join("")
  for (let round = 0; round < 5_000; round++) {
    const [a, b, c] = [name(), name(), name()].sort(naturally)
    expect([naturally(a, b) <= 0, naturally(b, c) <= 0, naturally(a, c) <= 0, naturally(c, a) >= 0], `${[a, b, c]}`)
      .toEqual([true, true, true, true])
    expect(naturally(a, b) === 0).toBe(a === b)
  }
})
