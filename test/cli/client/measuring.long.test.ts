// What `emqttd bench` computes, without a broker.
import { assert, describe, it } from "@effect/vitest"
import { GeneratorLoad } from "../../../src/cli/client/bench/bench.ts"
import { Latencies } from "../../../src/cli/client/bench/Load.ts"

describe("Latencies", () => {
  it("percentiles are right to 2 %, from a microsecond to minutes", () => {
    for (const unit of [0.001, 1, 1_000]) {
      const latencies = new Latencies()
      for (let value = 1; value <= 1_000; value++) latencies.add(value * unit)
      assert.strictEqual(latencies.highest, 1_000 * unit)
      for (const share of [0.1, 0.5, 0.9, 0.99, 1]) {
        assert.approximately(latencies.percentile(share) / (share * 1_000 * unit), 1, 0.021)
      }
    }
  })

  it("none: 0", () => assert.strictEqual(new Latencies().percentile(0.5), 0))
})

describe("GeneratorLoad", () => {
  it("says that the generator is the limit if its event loop is busy all the time", async () => {
    const load = new GeneratorLoad()
    for (let round = 0; round < 5; round++) {
      const until = performance.now() + 100
      while (performance.now() < until);
      await new Promise<void>((resolve) => setTimeout(resolve, 0))
    }
    assert.notStrictEqual(load.stop().limit, "none")
  })
})
