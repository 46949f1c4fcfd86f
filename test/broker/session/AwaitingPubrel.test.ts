import { describe, it } from "@effect/vitest"
import { AwaitingPubrel, unknownDigest } from "../../../src/broker/session/AwaitingPubrel.ts"
import { DigestBudget } from "../../../src/broker/session/DigestBudget.ts"
import { assert } from "../../support/quickAssert.ts"

const empty = (budget = new DigestBudget({ pubrel_digests_dropped_total: 0 })) => new AwaitingPubrel(null, budget)

/** The identifiers from 1 on. The digest of each is its negative, and it arrives at `step` times its value. */
const filled = (count: number, step = 1, awaiting = empty()) => {
  for (let identifier = 1; identifier <= count; identifier++) awaiting.add(identifier, -identifier, identifier * step)
  return awaiting
}

const identifiersOf = (awaiting: AwaitingPubrel) =>
  awaiting.toArray().map(({ packetIdentifier }) => packetIdentifier).toSorted((a, b) => a - b)

describe("packet identifiers that await PUBREL", () => {
  it("all 65,535 of them fit, each once and with its digest", () => {
    const awaiting = filled(65_535)
    assert.strictEqual(awaiting.size, 65_535)
    for (let identifier = 65_535; identifier >= 1; identifier--) {
      assert.strictEqual(awaiting.digestOf(identifier), -identifier)
      assert.isTrue(awaiting.release(identifier))
    }
    assert.isFalse(awaiting.release(1))
    assert.strictEqual(awaiting.size, 0)
  })

  it("against a Map, over 500 seeded runs, and after a restart", () => {
    for (let seed = 1; seed <= 500; seed++) {
      let state = seed * 2_654_435_761 >>> 0
      const random = (n: number) => ((state = (state * 1_664_525 + 1_013_904_223) >>> 0) >>> 8) % n
      const awaiting = empty()
      const model = new Map<number, number>()
      const open = new Set<number>()
      for (let step = 0; step < 800; step++) {
        const identifier = 1 + random(600)
        if (random(200) === 0) {
          awaiting.beginConnection(65_535)
          open.clear()
        } else if (random(4) === 0) {
          assert.strictEqual(awaiting.release(identifier), model.delete(identifier), `seed ${seed}`)
          open.delete(identifier)
        } else {
          if (model.has(identifier)) awaiting.resume(identifier, state | 0, step)
          else awaiting.add(identifier, state | 0, step)
          model.set(identifier, state | 0)
          open.add(identifier)
        }
      }
      assert.deepStrictEqual([awaiting.size, awaiting.open], [model.size, open.size], `seed ${seed}`)
      const again = empty()
      again.restore(awaiting.toArray())
      const found = new Map(identifiersOf(again).map((identifier) => [identifier, again.digestOf(identifier)]))
      assert.deepStrictEqual([...found], [...model].toSorted(([a], [b]) => a - b), `seed ${seed}`)
    }
  })

  it("old ones are forgotten, young ones stay", () => {
    const few = filled(10, 10)
    assert.strictEqual(few.expire(50), 4)
    assert.deepStrictEqual(identifiersOf(few), [5, 6, 7, 8, 9, 10])
    const many = filled(1_000)
    assert.strictEqual(many.expire(1_000), 256)
    assert.strictEqual(many.expire(1_001), 744)
    assert.strictEqual(many.size, 0)
  })

  it("above the limit, leftovers go if the last connection has not resumed them", () => {
    const awaiting = filled(300)
    assert.strictEqual(awaiting.beginConnection(300), 0)
    assert.strictEqual(awaiting.expire(Infinity), 0)
    for (const identifier of [2, 299]) awaiting.resume(identifier, -identifier, 0)
    awaiting.add(500, 1, 0)
    assert.strictEqual(awaiting.beginConnection(300), 298)
    assert.deepStrictEqual([identifiersOf(awaiting), awaiting.open], [[2, 299, 500], 0])
  })

  it("digests above the budget are unknown and counted, until a session gives its pages back", () => {
    const counters = { pubrel_digests_dropped_total: 0 }
    const budget = new DigestBudget(counters, 1)
    const greedy = filled(520, 1, empty(budget))
    assert.deepStrictEqual([greedy.digestOf(511), greedy.digestOf(512)], [-511, unknownDigest])
    assert.strictEqual(counters.pubrel_digests_dropped_total, 9)
    greedy.close()
    const next = filled(300, 1, empty(budget))
    assert.strictEqual(next.digestOf(300), -300)
    next.clear()
    assert.strictEqual(filled(300, 1, empty(budget)).digestOf(300), -300)
  })
})
