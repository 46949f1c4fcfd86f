import { assert, describe, it } from "@effect/vitest"
import { burstWrites, WritePacer } from "../../src/cluster/links/SendQueue.ts"
import { until } from "./LinkedNode.ts"

const paced = () => {
  const written = []
  return { written, pacer: new WritePacer((link) => written.push(link)) }
}

describe("WritePacer", () => {
  it("a node with 100 frames a second never waits", () => {
    const { pacer, written } = paced()
    for (let n = 0; n < 10_000; n++) pacer.request("a", 1, n * 10)
    assert.lengthOf(written, 10_000)
  })

  it("after a burst each link gets one write for all its frames, and the pauses end with the load", async () => {
    const { pacer, written } = paced()
    for (let n = 0; n < 10_000; n++) pacer.request(n % 2 === 0 ? "a" : "b", 2, 0)
    assert.lengthOf(written.splice(0), 2 * burstWrites)
    await until(() => written.length > 0)
    assert.deepStrictEqual(written.splice(0), ["a", "b"])
    pacer.request("a", 2, 1_000)
    assert.deepStrictEqual(written, ["a"])
  })
})
