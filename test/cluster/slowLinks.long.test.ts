// Two nodes with a slow or long link between them, and the default time limits unless a test names others.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { requestKind } from "../../src/cluster/requests/RequestKind.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { freePort } from "../support/freePort.ts"
import { Relay, type RelayOptions } from "../support/Relay.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

const linked = async (link: RelayOptions, changed: Partial<Settings["cluster"]> = {}) => {
  const first = await freePort(2)
  const relays = [await Relay.start(first, link), await Relay.start(first + 1, link)]
  const cluster = new BrokerCluster((settings) => {
    const index = settings.node.name === "a" ? 0 : 1
    const addresses = { listen: `127.0.0.1:${first + index}`, advertise: relays[index].host }
    const peers = index === 0 ? [] : [relays[0].host]
    return { ...settings, cluster: { ...defaultSettings.cluster, ...addresses, peers, ...changed } }
  })
  onTestFinished(async () => {
    for (const relay of relays) relay.close()
    await cluster.stop()
  })
  const [a, b] = [await cluster.startOne("a"), await cluster.startOne("b")]
  await cluster.settled()
  /** SUBACK waits for 1 s at most. If a busy machine has used that up, this waits for the routes instead. */
  const subscribed = async (untilSuback: () => Promise<unknown>) => {
    const start = performance.now()
    await untilSuback()
    if (performance.now() - start >= 950) await cluster.settled()
  }
  return { a, b, subscribed, cut: () => relays.forEach((relay) => relay.cut()) }
}

const requestsOf = ({ broker }: ClusteredBroker) => broker.clusteredNode.requests

/** Counts the questions for routes that this node sends from now on. */
const questionsOf = (node: ClusteredBroker) => {
  const [requests, seen] = [requestsOf(node), { count: 0 }]
  const send = requests.send.bind(requests)
  requests.send = (kind, ...rest) => {
    if (kind.name === "routes known") seen.count++
    return send(kind, ...rest)
  }
  return seen
}

describe("SUBACK", () => {
  it.each(["reply/1", "reply/+", "$share/g/reply/1"])(
    "for %s comes when the other node has the route",
    async (filter) => {
      const { a, b, subscribed } = await linked({ delayMillis: 100 })
      const [subscriber, publisher] = [await a.connect(5), await b.connect(5)]
      await subscribed(() => subscriber.subscribe(filter, 1))
      await publisher.publish("reply/1", "done", { qos: 1 })
      await subscriber.receive("publish", { topic: "reply/1" })
    }
  )

  it("also waits for a route that another client has just added, and precedes the retained messages", async () => {
    const { a, b, subscribed } = await linked({ delayMillis: 100 })
    const [first, second, publisher] = [await a.connect(5), await a.durable("second"), await b.connect(5)]
    await first.publish("t/old", "x", { retain: true })
    first.send({ cmd: "subscribe", messageId: 9, subscriptions: [{ topic: "t/#", qos: 0 }] })
    await subscribed(() => second.subscribe("t/#"))
    await publisher.publish("t/new")
    assert.deepStrictEqual((await second.receivePublishes(2)).map(({ topic }) => topic), ["t/old", "t/new"])
  })

  it("needs few questions for many clients, and none for a confirmed or local route", async () => {
    const { a } = await linked({ delayMillis: 100 })
    const clients = await Promise.all(Array.from({ length: 50 }, () => a.connect(5)))
    const questions = questionsOf(a)
    await Promise.all(clients.map((client, index) => client.subscribe(`for/${index}`)))
    const asked = questions.count
    assert.isTrue(asked > 0 && asked < 10, `${asked} questions`)
    await clients[0].subscribe("for/1")
    await clients[0].subscribe("$local/new")
    assert.strictEqual(questions.count, asked)
  })

  it("for packets in a row, and for the portions of a large one, shares its wait and keeps the order", async () => {
    const { a, b, subscribed } = await linked({ delayMillis: 200 })
    const [client, publisher] = [await a.connect(5), await b.connect(5)]
    const questions = questionsOf(a)
    const filters = (prefix: string, length: number) =>
      Array.from({ length }, (_, index) => ({ topic: `${prefix}/${index}`, qos: 1 }))
    const packets = [filters("large", 3_000), ...filters("small", 100).map((one) => [one]), filters("large", 1)]
    packets.forEach((subscriptions, index) => client.send({ cmd: "subscribe", messageId: index + 1, subscriptions }))
    client.send({ cmd: "pingreq" })
    await subscribed(async () => {
      for (const [index, { length }] of packets.entries()) {
        const { granted, messageId } = await client.receive("suback")
        assert.deepStrictEqual([messageId, granted], [index + 1, Array(length).fill(1)])
      }
    })
    await client.receive("pingresp")
    await publisher.publish("small/99")
    await client.receive("publish", { topic: "small/99" })
    assert.isBelow(questions.count, 50)
  })

  it("comes without a silent node, which holds up only the first one", async () => {
    const { a, cut } = await linked({}, { suspicionTimeoutMillis: 600_000, heartbeatIntervalMillis: 60_000 })
    const client = await a.connect(5)
    cut()
    assert.strictEqual(await client.subscribe("first"), 0)
    for (let index = 0; index < 200; index++) await client.subscribe(`next/${index}`)
    assert.isTrue(a.broker.clusteredNode.links.peers.has("b"))
  })
})

describe("on a link with 16 kB/s", () => {
  const slow = { bytesPerSecond: 16_000, delayMillis: 100 }

  it("neither node counts as dead behind a large message, and a request waits for its turn", async () => {
    const { a, b } = await linked(slow)
    const question = requestKind<void, boolean>("test", { limitMillis: 4_000 })
    for (const node of [a, b]) requestsOf(node).serve(question, () => true)
    const [subscriber, publisher] = [await a.connect(5), await b.connect(5)]
    await subscriber.subscribe("image", 1)
    await publisher.publish("image", Buffer.alloc(240_000), { qos: 1 })
    const results = await Promise.all([
      requestsOf(a).ask(question, "b", undefined),
      requestsOf(b).ask(question, "a", undefined)
    ])
    assert.deepStrictEqual(results, [{ response: true }, { response: true }])
    assert.strictEqual((await subscriber.receive("publish")).payload.length, 240_000)
    assert.deepStrictEqual([a, b].map(({ broker }) => broker.counters.cluster_links_closed_total), [0, 0])
  })

  it("a request that gets no response ends, and a node that falls silent counts as dead", async () => {
    const { a, b, cut } = await linked(slow)
    const question = requestKind<void, boolean>("test", { limitMillis: 2_000 })
    requestsOf(b).serve(question, () => new Promise(() => {}))
    await (await a.connect(5)).subscribe("image")
    const publisher = await b.connect(5)
    await publisher.publish("image", Buffer.alloc(60_000))
    assert.strictEqual((await requestsOf(a).ask(question, "b", undefined)).error, "timeout")
    await publisher.publish("image", Buffer.alloc(600_000))
    cut()
    await until("the link is closed", () => a.broker.counters.cluster_links_closed_total > 0)
  })

  it("a leaving node hands over a session and delayed messages that take longer than takeover_timeout", async () => {
    // A replica would add to the bytes that this counts.
    const { a, b } = await linked(slow, { takeoverTimeoutMillis: 4_000, replicatesStore: false })
    const device = await a.durable("device")
    await device.subscribe("orders", 1)
    await device.disconnect()
    const publisher = await a.connect(5)
    await publisher.publish("orders", Buffer.alloc(150_000), { qos: 1 })
    await publisher.publish("$delayed/3600/later", Buffer.alloc(120_000), { qos: 1 })
    await publisher.disconnect()
    assert.deepStrictEqual(await Effect.runPromise(a.broker.clusteredNode.leave([], {})), [])
    assert.isBelow(a.broker.counters.cluster_bytes_sent_total, 330_000, "nothing was sent twice")
    assert.strictEqual(b.broker.services.delayed.size, 1)
    assert.strictEqual((await (await b.durable("device")).receive("publish")).payload.length, 150_000)
  })
})
