import { assert, describe, it } from "@effect/vitest"
import { AddressRates } from "../../../src/broker/listener/Overload.ts"

const rates = (perSecond: number, burst: number, bound: number) => {
  const made = new AddressRates()
  made.change(perSecond, burst, bound)
  return made
}

describe("AddressRates", () => {
  it("limits each network separately", () => {
    const known = rates(2, 0, 100)
    assert.deepStrictEqual(["a", "a", "a", "b", "b", "b"].map((one) => known.admits(one, 0)), [
      true,
      true,
      false,
      true,
      true,
      false
    ])
    assert.isTrue(known.admits("a", 500))
    assert.isFalse(known.admits("a", 500))
  })

  it("remembers a limited number of networks, and forgets the inactive ones first", () => {
    const known = rates(1, 0, 1_000)
    assert.isTrue(known.admits("busy", 0))
    for (let n = 0; n < 1_000_000; n++) {
      known.admits(`n${n}`, 0)
      if (n % 500 === 0) assert.isFalse(known.admits("busy", 0), `${n}`)
    }
    assert.strictEqual(known["buckets"].size, 1_000)
  })

  it("a new bound reduces the number of networks, and a new rate resets all of them", () => {
    const known = rates(1, 0, 100)
    for (let n = 0; n < 50; n++) known.admits(`n${n}`, 0)
    known.change(1, 0, 100)
    assert.isFalse(known.admits("n49", 0))
    known.change(1, 0, 16)
    assert.strictEqual(known["buckets"].size, 16)
    assert.isFalse(known.admits("n49", 0))
    known.change(2, 0, 16)
    assert.strictEqual(known["buckets"].size, 0)
    assert.isFalse(known.isOff)
    known.change(0, 0, 16)
    assert.isTrue(known.isOff)
  })
})
