// Random steps against the invariants that the files of bridges state. The seed is in the name of each test.
// outages.test.ts does the same with processes that are killed.
import { describe, expect, it, onTestFinished } from "vitest"
import { TopicMappings } from "../../../src/features/bridges/topics/TopicMappings.ts"
import { bridgeTopicDefaults } from "../../../src/features/bridges/settings/bridges.ts"
import { MarkTrail } from "../../../src/mqtt/bridgeMark.ts"
import { matches } from "../../../src/mqtt/Topic.ts"
import { SeenMessages } from "../../../src/broker/publish/BridgeMarks.ts"
import { BridgeSpread } from "../../../src/broker/session/bridges/BridgeSpread.ts"
import { seeded } from "../../base/otp/turns.ts"
import { BridgedBrokers, publishesOf } from "../../support/bridgedBrokers.ts"

describe.each([1, 2, 3])("bridges, seed %i", (seed) => {
  it("the first mapping that matches decides on the topic, in both directions", () => {
    const random = seeded(seed)
    const pick = <const A>(...all: ReadonlyArray<A>) => all[random(all.length)] as A
    for (let round = 0; round < 30; round++) {
      const entries = Array.from({ length: 4 }, () => ({
        ...bridgeTopicDefaults,
        filter: pick("+/#", "a/+", "+/b", "b/#"),
        direction: pick("in", "out", "both"),
        localPrefix: pick("", "a/", "b/"),
        remotePrefix: pick("", "a/", "b/")
      }))
      const mappings = new TopicMappings(entries)
      for (let step = 0; step < 20; step++) {
        const topic = Array.from({ length: 2 + random(2) }, () => pick("a", "b")).join("/")
        const out = entries.find((one) => one.direction !== "in" && matches(one.localPrefix + one.filter, topic))
        const into = entries.find((one) => one.direction !== "out" && matches(one.remotePrefix + one.filter, topic))
        expect(mappings.toRemote(topic)?.topic).toBe(out && topic.replace(out.localPrefix, out.remotePrefix))
        expect(mappings.toBroker(topic)?.topic).toBe(into && topic.replace(into.remotePrefix, into.localPrefix))
      }
    }
  })

  it("one connection takes a message, and a publisher moves only to a new connection", () => {
    const random = seeded(seed)
    const spread = new BridgeSpread("bridge:far", 1)
    const takers = (publisher: string) =>
      [...Array(spread.connections).keys()].filter((index) => spread.isFor(index, publisher))
    for (let step = 0; step < 300; step++) {
      const publisher = `client-${random(1_000_000)}`
      spread.connections = 1 + random(63)
      const before = takers(publisher)
      expect([before.length, takers("bridge:far:2"), takers(publisher)]).toEqual([1, [], before])
      const added = spread.connections++
      expect([before, [added]]).toContainEqual(takers(publisher))
    }
  })

  it("a new message never counts as a copy, and the memory for copies is bounded", () => {
    const random = seeded(seed)
    const [small, large] = [new SeenMessages(4_096), new SeenMessages(1_000_000)]
    const known = new Set<string>()
    for (let step = 0; step < 1_000; step++) {
      const [series, number, fingerprint] = [`series-${random(3)}`, random(50) * 100, 4 + 4 * random(3)]
      const mark = { trail: new MarkTrail(series, " far"), topics: [], number, salt: 0, high: 0, low: 0 }
      const message = [mark, fingerprint, { publisher: `bridge ${random(2)}`, qos: 1, retain: false }] as const
      const isNew = !known.has(`${series} ${number} ${fingerprint}`)
      known.add(`${series} ${number} ${fingerprint}`)
      expect([large.add(...message), small.add(...message) || !isNew, small["blocks"].size <= 4]).toEqual([
        isNew,
        true,
        true
      ])
    }
  })

  it("four brokers with random bridges deliver each message once", async () => {
    const random = seeded(seed)
    const brokers = new BridgedBrokers()
    onTestFinished(() => brokers.stop())
    // The first three bridges connect all brokers. The others add rings and parallel ways.
    const pairs = [1, 2, 3, 1 + random(3), 1 + random(3)].map((from) => ({ from, to: random(from) }))
    const topics = [{ filter: "t/#", direction: "both" }] as const
    await brokers.start(4, pairs.map((pair) => ({ ...pair, topics, more: { connections: 1 + random(2) } })))
    const connect = () => Promise.all(brokers.brokers.map((broker) => broker.connect(5)))
    const [publishers, subscribers] = [await connect(), await connect()]
    for (const subscriber of subscribers) await subscriber.subscribe("t/#", 0)
    const sent = [...Array(40).keys()]
    for (const number of sent) {
      await publishers[random(4)]?.publish(`t/${random(3)}`, `${number}`, { qos: random(2) === 0 ? 1 : 2 })
    }
    await brokers.settle()
    for (const subscriber of subscribers) {
      expect((await publishesOf(subscriber)).map(({ payload }) => Number(payload)).sort((a, b) => a - b)).toEqual(sent)
    }
  })
})
