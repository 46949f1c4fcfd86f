// Whole brokers: a sensor connects to nodes b and c in turn, while the node of its subscriber restarts.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { BrokerCluster, type ClusteredBroker } from "./BrokerCluster.ts"
import { subscribe } from "./deadMembers.ts"
import { numbered, publishAll, takeUntil } from "./streamsOfMessages.ts"

let cluster: BrokerCluster

const report = async (node: ClusteredBroker, readings: ReadonlyArray<string>): Promise<void> => {
  const sensor = await node.connect(5, { clientId: "sensor" })
  await publishAll(sensor, () => "level", readings)
  sensor.drop()
}

describe("the messages for a node that restarts", () => {
  beforeEach(() => void (cluster = new BrokerCluster()))
  afterEach(() => cluster.stop())

  it("[MQTT-4.6.0-6] [MQTT5-4.6.0-6] keep the order of a publisher that changes nodes", async () => {
    const [a, b, c] = await cluster.start("a", "b", "c")
    const before = await subscribe(a, "logger", "level")
    before.drop()
    await cluster.settled()
    await a.end()
    cluster.nodes.delete("a")

    // Each outbox has several pages.
    const padding = "x".repeat(20_000)
    const kept = numbered(padding, 90)
    for (let at = 0; at < kept.length; at += 5) await report(at % 3 === 0 ? b : c, kept.slice(at, at + 5))
    const restarted = await cluster.startOne("a")
    await report(restarted, ["on a"])
    await report(b, ["on b"])

    const readings = await takeUntil(await restarted.durable("logger"), "on b")
    assert.deepEqual(readings.map((one) => one.replace(padding, "")), [...numbered("", 90), "on a", "on b"])
  })
})
