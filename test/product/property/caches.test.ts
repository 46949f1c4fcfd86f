// Random histories of the bounded tables that clients fill by connecting, compared with plain lists.
import { describe, it } from "@effect/vitest"
import { VerifiedCache } from "../../../src/access/authentication/Authentication.ts"
import { AddressRates } from "../../../src/broker/listener/Overload.ts"
import { Random } from "../../mqtt/generators.ts"
import { assert } from "../../support/quickAssert.ts"

describe("bounded tables against a list", () => {
  it("VerifiedCache keeps only the latest allowed clients, until they or their tokens expire (200 runs)", () => {
    for (let seed = 0; seed < 200; seed++) {
      const r = new Random(seed)
      const [capacity, ttl] = [1 + r.below(5), 1 + r.below(20)]
      const cache = new VerifiedCache(capacity, ttl)
      let list = []
      for (let now = 0; now < 80; now++) {
        const key = `client ${r.below(7)}`
        const others = list.filter((one) => one.key !== key)
        if (r.chance(2)) {
          const verdict = { _tag: r.one(["Allow", "Allow", "Deny"]), expiresAt: r.maybe(() => now + r.below(20)) }
          cache.put(key, verdict, now, now)
          const until = Math.min(now + ttl, verdict.expiresAt ?? Infinity)
          if (verdict._tag === "Allow") list = [...others, { key, verdict, until }].slice(-capacity)
        } else {
          const valid = list.find((one) => one.key === key && now < one.until)
          assert.strictEqual(cache.get(key, now), valid?.verdict, `seed ${seed}, at ${now}`)
          if (valid === undefined) list = others
        }
        assert.strictEqual(cache.size, list.length, `seed ${seed}, at ${now}`)
      }
    }
  })

  it("AddressRates keeps its bound and forgets the network that was inactive longest (200 runs)", () => {
    for (let seed = 0; seed < 200; seed++) {
      const r = new Random(seed)
      const bound = 1 + r.below(5)
      const rates = new AddressRates()
      // A bucket has one token and no time passes, so only an unknown network is admitted.
      rates.change(1, 1, bound)
      let known = []
      for (let step = 0; step < 40; step++) {
        const network = `network ${r.below(7)}`
        assert.strictEqual(rates.admits(network, 0), !known.includes(network), `seed ${seed}, step ${step}`)
        known = [...known.filter((one) => one !== network), network].slice(-bound)
        assert.strictEqual(rates["buckets"].size, known.length, `seed ${seed}, step ${step}`)
      }
    }
  })
})
