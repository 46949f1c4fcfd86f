import { assert, describe, it } from "@effect/vitest"
import { LoopWatch, stoppedMillis } from "../../src/bridge/topics/LoopWatch.ts"
import { bridgeTopicDefaults } from "../../src/config/sections/bridges.ts"
import type { BridgeTopic } from "../../src/config/Settings.ts"
import { Message } from "../../src/mqtt/Message.ts"

const both: BridgeTopic = { ...bridgeTopicDefaults, filter: "#", direction: "both" }
const out: BridgeTopic = { ...both, direction: "out" }

const message = (publisher: string, payload = "on") =>
  Message.make({
    topic: "a",
    payload: Buffer.from(payload),
    qos: 1,
    retain: false,
    publisher,
    properties: null,
    now: 0
  })

const setUp = () => {
  const found: Array<string> = []
  const watch = new LoopWatch({
    isBridge: (clientId) => clientId.startsWith("bridge"),
    onLoop: ({ stopped, topic }) => found.push(`${topic}: ${stopped}`)
  })
  return { found, watch }
}

describe("LoopWatch", () => {
  it("stops copies that come back over another bridge, and lets messages of clients pass", () => {
    const { found, watch } = setUp()
    assert.isTrue(watch.goes(message("client"), out, 0))
    let now = 0
    while (watch.goes(message("bridge"), out, now)) now += 10
    assert.deepStrictEqual(found, ["a: copies"])
    assert.isBelow(now, 1_000)
    assert.isTrue(watch.goes(message("client"), out, now))
    assert.isFalse(watch.goes(message("bridge", "another one"), out, now))
    assert.isTrue(watch.goes(message("bridge"), out, now + stoppedMillis))
  })

  it("stops an entry for both directions if messages come and go on it", () => {
    const { found, watch } = setUp()
    let now = 0
    while (watch.comes(message("peer"), "a", both, now)) {
      watch.goes(message("bridge"), both, now + 5)
      now += 10
    }
    assert.deepStrictEqual(found, ["a: everything"])
    assert.isFalse(watch.goes(message("client"), both, now))
  })

  const seconds = 60
  for (
    const [name, send] of [
      ["a peer that says the same all the time", (watch, now) => watch.comes(message("peer"), "a", both, now)],
      ["messages of one bridge for another", (watch, now) => watch.goes(message("bridge"), out, now)],
      [
        "both sides that say the same all the time",
        (watch, now) => watch.goes(message("client"), both, now) && watch.comes(message("peer"), "a", both, now + 1)
      ],
      [
        "clients here and behind another bridge that say the same",
        (watch, now) => watch.goes(message("client"), out, now) && watch.goes(message("bridge"), out, now + 1)
      ],
      [
        "other payloads",
        (watch, now) =>
          watch.goes(message("client", `${now}`), out, now) && watch.goes(message("bridge", `${now}`), out, now + 1)
      ]
    ] as ReadonlyArray<readonly [string, (watch: LoopWatch, now: number) => boolean]>
  ) {
    it(`does not mind ${name}`, () => {
      const { found, watch } = setUp()
      for (let now = 0; now < seconds * 1_000; now += 10) assert.isTrue(send(watch, now))
      assert.deepStrictEqual(found, [])
    })
  }
})
