// `router.copy_per_subscription`: which packets a client gets for overlapping subscriptions.
import { assert, describe, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { maxCopies } from "../../../src/broker/router/Route.ts"
import { RouteTable } from "../../../src/broker/router/RouteTable.ts"
import { sessionIdOf } from "../../../src/config/sessionIds.ts"
import { describeEvent } from "../../../src/metrics/describeEvent.ts"
import { TopicName } from "../../../src/mqtt/TopicTable.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { Recorder, subscription } from "./recorder.ts"

const clientId = "flows"

const start = () => {
  const broker = new DurableBroker()
  onTestFinished(() => broker.stop())
  return broker.start()
}

/** Takes exactly so many packets, and describes each by its identifiers, its QoS and its RETAIN. */
const take = async (client: TestClient, count: number): Promise<ReadonlyArray<string>> => {
  const packets = await client.receivePublishes(count)
  for (const packet of packets) await client.acknowledge(packet)
  await client.expectNothing()
  return packets.map(({ properties, qos, retain }) =>
    `[${[properties?.subscriptionIdentifier ?? []].flat().sort()}] qos${qos}${retain ? " retain" : ""}`
  ).sort()
}

const subscribeTwice = async (client: TestClient): Promise<void> => {
  await client.subscribe("a/b", 1, { identifier: 1 })
  await client.subscribe("a/#", 2, { identifier: 2, rap: true, rh: 2 })
}

describe("a copy per subscription", () => {
  it("[MQTT5-3.3.4-5] has the identifier, the QoS and the options of its subscription", async () => {
    const broker = await start()
    const [client, other] = [await broker.connect(5, { clientId }), await broker.connect(5)]
    await subscribeTwice(client)
    await client.subscribe("+/b", 0, { identifier: 3, nl: true })
    await client.subscribe("#", 0)
    await client.subscribe("+/+", 0, { identifier: 1 })
    await other.publish("a/b", "x", { qos: 2, retain: true })
    assert.deepStrictEqual(await take(client, 4), ["[1] qos1", "[2] qos2 retain", "[3] qos0", "[] qos0"])
    client.send({ cmd: "publish", topic: "a/b", payload: "own", qos: 0, dup: false, retain: false })
    assert.deepStrictEqual(await take(client, 3), ["[1] qos0", "[2] qos0", "[] qos0"])
  })

  it("survives a crash, in flight and in the queue", async () => {
    const broker = await start()
    const client = await broker.durable(5, clientId)
    await subscribeTwice(client)
    const publisher = await broker.connect(5)
    await publisher.publish("a/b", "in flight", { qos: 2 })
    await client.receivePublishes(2)
    await client.disconnect()
    await publisher.publish("a/b", "queued", { qos: 2, retain: true })
    await broker.crash()
    await (await broker.connect(5)).publish("a/b", "later", { qos: 1 })
    assert.deepStrictEqual(
      await take(await broker.durable(5, clientId), 6),
      ["[1] qos1", "[1] qos1", "[1] qos1", "[2] qos1", "[2] qos2", "[2] qos2 retain"]
    )
  })

  it("[MQTT5-3.3.4-4] is named once to a client that the setting leaves out, which gets one packet", async () => {
    const broker = await start()
    const { log, router } = broker.broker.services
    router.changeCopyPatterns([])
    const [client, publisher] = [await broker.connect(5, { clientId: "flows" }), await broker.connect(5)]
    await subscribeTwice(client)
    for (const qos of [0, 1] as const) {
      await publisher.publish("a/b", "x", { qos })
      assert.deepStrictEqual(await take(client, 1), [`[1,2] qos${qos}`])
    }
    const notices = log.history.ofClient("flows").filter(({ info }) => info.by === "router.copy_per_subscription")
    assert.deepStrictEqual(notices.map(({ times }) => times), [1])
    assert.match(
      notices.map(({ info }) => describeEvent(info)).join(),
      /^got a\/b as one packet .* add its ID to router\.copy_per_subscription$/
    )
    router.changeCopyPatterns(["fl*s"])
    await publisher.publish("a/b", "x", { qos: 1 })
    assert.deepStrictEqual(await take(client, 2), ["[1] qos1", "[2] qos1"])
  })

  it("has a limit, and the last copy has the remaining identifiers, also for the client of a tenant", () => {
    const table = new RouteTable({ copyPerSubscription: ["fl*"] })
    const filters = Array.from(
      { length: 64 },
      (_, bits) => [..."abcdef"].map((level, at) => bits & 1 << at ? "+" : level).join("/")
    )
    const subscriptions = filters.map((filter, at) => subscription(filter, { subscriptionIdentifier: at + 1 }))
    table.subscribe(new Recorder(sessionIdOf(clientId, "acme@1" as never)), subscriptions)
    const copies = table.match(new TopicName("a/b/c/d/e/f", 6)).routes[0]?.copies ?? []
    assert.lengthOf(copies, maxCopies)
    assert.strictEqual(new Set(copies.flatMap((copy) => copy.subscriptionIdentifiers)).size, 64)
  })
})
