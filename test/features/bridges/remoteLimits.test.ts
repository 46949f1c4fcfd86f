import { assert, describe, it } from "@effect/vitest"
import { presetNames, remoteLimits, topicError } from "../../../src/features/bridges/settings/remoteLimits.ts"

describe("what a remote broker accepts", () => {
  it("any broker has no limit but those of MQTT", () => {
    const limits = remoteLimits("")
    assert.strictEqual(topicError(limits, "a/".repeat(32_767)), undefined)
    assert.strictEqual(topicError(limits, "a".repeat(65_536)), "longer than 65535 bytes")
    assert.strictEqual(limits.maximumQoS, 2)
  })

  it("every cloud service needs TLS and ignores the bridge bit", () => {
    for (const preset of presetNames.filter((one) => one !== "")) {
      const { knowsBridgeBit, needsTls, service } = remoteLimits(preset)
      assert.deepStrictEqual([needsTls, knowsBridgeBit], [true, false], service)
    }
  })

  it("a topic has at most eight levels and 256 bytes for AWS", () => {
    const limits = remoteLimits("aws")
    assert.strictEqual(topicError(limits, "1/2/3/4/5/6/7/8"), undefined)
    assert.strictEqual(topicError(limits, "1/2/3/4/5/6/7/8/9"), "more than 8 levels")
    assert.strictEqual(topicError(limits, "$aws/rules/store/1/2/3/4/5/6/7/8"), undefined)
    assert.strictEqual(topicError(limits, "$aws/rules/store/1/2/3/4/5/6/7/8/9"), "more than 8 levels")
    assert.strictEqual(topicError(limits, "é".repeat(128)), undefined)
    assert.strictEqual(topicError(limits, "é".repeat(129)), "longer than 256 bytes")
  })
})
