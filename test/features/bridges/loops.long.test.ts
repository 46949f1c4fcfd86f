// Whatever bridges connect the brokers, each subscriber gets each message once.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { BridgedBrokers, type Link, payloadsOf, publishesOf } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

let net: BridgedBrokers
afterEach(() => net.stop())

const start = async (count: number, links: ReadonlyArray<Link>) => {
  net = new BridgedBrokers()
  await net.start(count, links)
}

const everything = { qos: 2, direction: "both" } as const
const topics = [everything]
const out = [{ ...everything, direction: "out" }] as const
const into = [{ ...everything, direction: "in" }] as const

const shapes: ReadonlyArray<readonly [name: string, brokers: number, links: ReadonlyArray<Link>]> = [
  ["two brokers with one bridge", 2, [{ from: 0, to: 1, topics }]],
  ["two brokers that both have a bridge", 2, [{ from: 0, to: 1, topics }, { from: 1, to: 0, topics }]],
  ["a bridge for each direction", 2, [{ from: 0, to: 1, topics: out }, { from: 1, to: 0, topics: out }]],
  ["two parallel bridges", 2, [{ from: 0, to: 1, topics }, { from: 0, to: 1, topics }]],
  ["a ring in one direction", 3, [0, 1, 2].map((from) => ({ from, to: (from + 1) % 3, topics: out }))],
  ["a ring that fetches its messages", 3, [0, 1, 2].map((from) => ({ from, to: (from + 1) % 3, topics: into }))],
  ["a ring in both directions", 3, [0, 1, 2].map((from) => ({ from, to: (from + 1) % 3, topics }))]
]

describe("bridges in a circle", () => {
  for (const [name, count, links] of shapes) {
    it(`deliver each message once: ${name}`, async () => {
      await start(count, links)
      const subscribers = await Promise.all(net.brokers.map((broker) => broker.connect(5)))
      for (const subscriber of subscribers) await subscriber.subscribe("#", 0)
      const sent: Array<string> = []
      for (let round = 0; round < 5; round++) {
        for (const [index, broker] of net.brokers.entries()) {
          const publisher = await broker.connect(round % 2 === 0 ? 5 : 4)
          for (const qos of [0, 2, 1] as const) {
            const payload = `round ${round} of ${index} with QoS ${qos}`
            await publisher.publish(`from/${index}`, payload, { qos })
            sent.push(payload)
          }
        }
      }
      await net.settle()
      for (const subscriber of subscribers) assert.deepStrictEqual(await payloadsOf(subscriber), [...sent].sort())
    })
  }

  it("end a loop whose mappings change the topic in each round, and count its last copy", async () => {
    const more = { maxHops: 100 }
    const longer = [{ ...everything, direction: "in", localPrefix: "x/" }] as const
    await start(2, [{ from: 0, to: 1, topics: out, more }, { from: 0, to: 1, topics: longer, more }])
    const subscriber = await net.at(0).connect(5)
    await subscriber.subscribe("#", 0)
    await (await net.at(0).connect(5)).publish("a", "1", { qos: 1 })
    await net.settle()
    assert.deepStrictEqual((await publishesOf(subscriber)).map(({ topic }) => topic), ["a", "x/a", "x/x/a"])
    assert.deepStrictEqual(net.at(0).broker.extensions.get(BridgesService)?.list()[1]?.dropped, { loop: 1 })
  })

  it("bring a retained message once that was there before the bridges", async () => {
    net = new BridgedBrokers()
    const links = [{ from: 0, to: 1, topics }, { from: 1, to: 0, topics }, { from: 0, to: 1, topics }]
    const subscribers: Array<TestClient> = []
    await net.start(2, links, {}, async () => {
      for (const [index, broker] of net.brokers.entries()) {
        await (await broker.connect(5)).publish(`kept/${index}`, `of ${index}`, { qos: 1, retain: true })
        const subscriber = await broker.connect(5)
        await subscriber.subscribe(`kept/${1 - index}`, 0)
        subscribers.push(subscriber)
      }
    })
    await eventually(
      "both have both messages",
      () =>
        net.brokers.every(({ broker }) =>
          broker.services.retainer.get("kept/0") !== undefined && broker.services.retainer.get("kept/1") !== undefined
        )
    )
    await net.settle()
    for (const [index, subscriber] of subscribers.entries()) {
      assert.deepStrictEqual(await payloadsOf(subscriber), [`of ${1 - index}`])
    }
  })

  it("end after max_hops, also for messages that HiveMQ has counted", async () => {
    const more = { maxHops: 2 }
    await start(4, [0, 1, 2].map((from) => ({ from, to: from + 1, topics: out, more })))
    const subscribers = await Promise.all(net.brokers.map((broker) => broker.connect(5)))
    for (const subscriber of subscribers) await subscriber.subscribe("#", 0)
    const publisher = await net.at(0).connect(5)
    await publisher.publish("a", "far", { qos: 1 })
    await net.settle()
    const counts = await Promise.all(subscribers.map(async (subscriber) => (await payloadsOf(subscriber)).length))
    assert.deepStrictEqual(counts, [1, 1, 1, 0])
    assert.strictEqual(net.at(2).broker.extensions.get(BridgesService)?.list()[0]?.dropped.loop, 1)
    const fetching = { from: 0, to: 3, topics: into, more }
    await net.connect([fetching])
    const hiveMq = await net.at(3).connect(5)
    for (const hops of ["3", "2"]) {
      const userProperties = { "hmq-bridge-hop-count": hops }
      await hiveMq.publish("a", `${hops} hops`, { qos: 1, properties: { userProperties } })
    }
    await net.settle()
    assert.deepStrictEqual(await payloadsOf(subscribers[0] ?? publisher), ["2 hops"])
  })

  it("keep the mark of a message from clients that are no bridges", async () => {
    await start(2, [{ from: 0, to: 1, topics }])
    const there = await net.at(1).connect(5)
    await there.subscribe("#", 0)
    const here = await net.at(0).connect(5)
    await here.publish("a", "with", { qos: 1, properties: { userProperties: { unit: "mm" } } })
    await here.publish("a", "without", { qos: 1 })
    await net.settle()
    const properties = (await publishesOf(there)).map((one) => one.properties?.userProperties ?? {})
    assert.deepStrictEqual(properties.map((one) => ({ ...one })), [{ unit: "mm" }, {}])
  })
})
