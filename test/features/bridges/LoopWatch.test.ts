import { assert, describe, it } from "@effect/vitest"
import { LoopWatch, stoppedMillis } from "../../../src/features/bridges/topics/LoopWatch.ts"
import { type BridgeTopic, bridgeTopicDefaults } from "../../../src/features/bridges/settings/bridges.ts"
import { Message } from "../../../src/mqtt/Message.ts"

const entry: BridgeTopic = { ...bridgeTopicDefaults, filter: "#", direction: "both" }

const message = (publisher: string, payload = "on", topic = "a") =>
  Message.make({ topic, payload: Buffer.from(payload), qos: 1, retain: false, publisher, properties: null, now: 0 })

/** Each call of `goes` and `comes` takes 5 ms. */
const setUp = () => {
  const found: Array<string> = []
  const clock = { now: 0 }
  const watch = new LoopWatch({
    isBridge: (publisher) => publisher.startsWith("bridge"),
    onLoop: ({ publisher, topic }) => found.push(`${topic}: ${publisher}`)
  })
  const goes = (...what: Parameters<typeof message>) => watch.goes(message(...what), entry, clock.now += 5)
  const comes = (payload = "on") => watch.comes(message("peer", payload), "a", clock.now += 5)
  /** Returns how often a message comes back before it is dropped. */
  const rounds = (payload = "on") => {
    let count = 1
    while (goes("bridge", payload) && count < 1_000) count++
    return count
  }
  return { clock, comes, found, goes, rounds, watch }
}

describe("LoopWatch", () => {
  it("ends a loop after 50 rounds, and later ones of this publisher at their first return", () => {
    const { clock, found, goes, rounds } = setUp()
    assert.isTrue(goes("client"))
    assert.strictEqual(rounds(), 50)
    assert.isTrue(goes("client", "off"))
    assert.strictEqual(rounds("off"), 1)
    assert.strictEqual(rounds("a message whose start it has missed"), 50)
    assert.deepStrictEqual(found, ["a: bridge"])
    clock.now += stoppedMillis
    assert.isTrue(goes("client"))
    assert.strictEqual(rounds(), 50)
  })

  it("ends a loop of a message that has begun at the remote broker", () => {
    const { comes, rounds } = setUp()
    comes()
    assert.strictEqual(rounds(), 50)
  })

  it("drops nothing but copies of the publisher that closes the loop", () => {
    const { goes, rounds } = setUp()
    goes("client")
    rounds()
    assert.isTrue(goes("bridge", "a message of its own"))
    assert.isTrue(goes("bridge", "on", "another/topic"))
    for (let count = 0; count < 200; count++) assert.isTrue(goes("client") && goes("bridge 2"))
  })

  it("keeps a message of the remote broker from the client that has sent the same, and from no other", () => {
    const { clock, comes, found, goes, watch } = setUp()
    const withholds = (subscriber: string, payload = "on") =>
      watch.withholds(message("peer", payload), subscriber, clock.now)
    do {
      assert.isFalse(withholds("bridge"))
      comes()
    } while (goes("bridge"))
    assert.deepStrictEqual(found, ["a: bridge"])
    assert.deepStrictEqual([withholds("bridge"), withholds("bridge", "off"), withholds("bridge 2")], [
      true,
      false,
      false
    ])
  })

  const long = (count: number) => `{"device":"pump","count":${count + 100_000},"note":"${"-".repeat(200)}"}`
  const harmless: ReadonlyArray<readonly [string, (tried: ReturnType<typeof setUp>, count: number) => boolean]> = [
    ["messages of one bridge for another", ({ goes }) => goes("bridge")],
    ["both sides that say the same all the time", ({ comes, goes }) => (comes(), goes("client"))],
    ["clients here and behind another bridge that say the same", ({ goes }) => goes("client") && goes("bridge")],
    ["other payloads", ({ goes }, count) => goes("client", `${count}`) && goes("bridge", `${count}`)],
    [
      "long payloads that differ in one place",
      ({ goes }, count) => goes(count === 0 ? "client" : "bridge", long(count))
    ]
  ]
  for (const [name, send] of harmless) {
    it(`does not mind ${name}`, () => {
      const tried = setUp()
      for (let count = 0; tried.clock.now < 60_000; count++) assert.isTrue(send(tried, count))
      assert.deepStrictEqual(tried.found, [])
    })
  }
})
