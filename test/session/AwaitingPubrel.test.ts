import { describe, it } from "@effect/vitest"
import { AwaitingPubrel } from "../../src/session/AwaitingPubrel.ts"
import { assert } from "../support/quickAssert.ts"

describe("packet identifiers that await PUBREL", () => {
  it("all 65,535 of them fit, each once", () => {
    const awaiting = new AwaitingPubrel()
    for (let identifier = 1; identifier <= 65_535; identifier++) {
      assert.isFalse(awaiting.has(identifier))
      awaiting.add(identifier, identifier)
    }
    assert.strictEqual(awaiting.size, 65_535)
    assert.strictEqual(awaiting.size, 65_535)
    for (let identifier = 65_535; identifier >= 1; identifier--) assert.isTrue(awaiting.release(identifier))
    assert.isFalse(awaiting.release(1))
    assert.strictEqual(awaiting.size, 0)
  })

  it("against a Set, over 500 seeded runs", () => {
    for (let seed = 1; seed <= 500; seed++) {
      let state = seed * 2_654_435_761 >>> 0
      const random = (n: number) => (state = (state * 1_664_525 + 1_013_904_223) >>> 0) % n
      const awaiting = new AwaitingPubrel()
      const model = new Set<number>()
      for (let step = 0; step < 800; step++) {
        const identifier = 1 + random(600)
        if (random(4) === 0) assert.strictEqual(awaiting.release(identifier), model.delete(identifier), `seed ${seed}`)
        else if (!awaiting.has(identifier)) {
          awaiting.add(identifier, step)
          model.add(identifier)
        }
      }
      const found = awaiting.toArray().map(({ packetIdentifier }) => packetIdentifier).toSorted((a, b) => a - b)
      assert.deepStrictEqual(found, [...model].toSorted((a, b) => a - b), `seed ${seed}`)
      assert.strictEqual(awaiting.size, model.size)
      const again = new AwaitingPubrel()
      again.restore(awaiting.toArray())
      assert.strictEqual(again.size, model.size)
    }
  })

  it("old ones are forgotten, young ones stay", () => {
    const few = new AwaitingPubrel()
    for (let identifier = 1; identifier <= 10; identifier++) few.add(identifier, identifier * 10)
    assert.strictEqual(few.expire(50), 4)
    assert.deepStrictEqual(few.toArray().map(({ packetIdentifier }) => packetIdentifier), [5, 6, 7, 8, 9, 10])
    const many = new AwaitingPubrel()
    for (let identifier = 1; identifier <= 1_000; identifier++) many.add(identifier, identifier)
    assert.strictEqual(many.expire(1_000), 256)
    assert.strictEqual(many.expire(1_001), 744)
    assert.strictEqual(many.size, 0)
  })
})
