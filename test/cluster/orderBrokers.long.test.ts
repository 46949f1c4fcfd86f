// Whole brokers: a sensor connects to nodes b and c in turn, while the node of its subscriber restarts.
import { afterEach, assert, beforeEach, describe, it, onTestFinished, vi } from "@effect/vitest"
import { Effect, Fiber, Logger } from "effect"
import { directoryCopy } from "../../src/app/cluster/adoption/directoryCopies.ts"
import { runRecoveryBroker } from "../../src/app/cluster/adoption/runRecoveryBroker.ts"
import { commitLastBatches } from "../../src/app/Shutdown.ts"
import { Extensions } from "../../src/manage/feature/Extensions.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"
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

  it("keep their order if the subscriber connects to another node in the last moment of the stop", async () => {
    const [a, b] = await cluster.start("a", "b")
    const before = await subscribe(a, "logger", "level")
    before.drop()
    await cluster.settled()
    await until("the logger is offline", () => a.broker.sessions.get("logger")?.connected === false)
    await report(b, ["first"])
    const { goAway, prepareStop, takeover } = a.broker.clusteredNode
    await Effect.runPromise(prepareStop())

    const isAccepted = b.durable("logger").then(() => true, () => false)
    await until("the order is there", () => takeover.departures.knows("logger") || !a.broker.sessions.get("logger"))
    assert.isTrue(takeover.departures.isOrdered("logger"), "the move has not begun")
    await report(b, ["second"])
    await Effect.runPromise(Effect.andThen(commitLastBatches(a.broker.services), goAway))
    await a.end()
    assert.isFalse(await isAccepted)
    await report(b, ["third"])
    await cluster.start("a")
    const logger = await b.durable("logger")
    await report(b, ["last"])
    assert.deepEqual(await takeUntil(logger, "last"), ["first", "second", "third", "last"])
  })

  it("are handed over by a recovery broker that has to end during its start", async () => {
    const [a, b] = await cluster.start("a", "b")
    const before = await subscribe(b, "logger", "level")
    before.drop()
    await cluster.settled()
    await report(a, ["first"])
    const { epoch } = b.broker.clusteredNode.links.self
    await b.end()
    cluster.nodes.delete("b")
    await cluster.sees("a", "b", false)
    await report(a, ["second"])

    const host = a.broker.clusteredNode
    const { enter } = Extensions.prototype
    const slowStart = vi.spyOn(Extensions.prototype, "enter").mockImplementation(function (phase, node) {
      return phase === "ready" ? Effect.never : enter.call(this, phase, node)
    })
    onTestFinished(() => slowStart.mockRestore())
    const recovery = Effect.runFork(
      Effect.flatMap(
        Effect.flatMap(directoryCopy(b.folder), ({ open }) => open),
        (engine) => runRecoveryBroker(a.broker, host, "b", { engine, details: { replacedEpoch: epoch } })
      ).pipe(Effect.scoped, Effect.provide(Logger.layer([])))
    )
    await cluster.sees("a", "b", true)
    const logger = await a.durable("logger")
    await Effect.runPromise(Fiber.interrupt(recovery))
    await cluster.sees("a", "b", false)
    assert.isTrue(host.membership.hasStopped("b"), "the recovery broker has stopped gracefully")
    await report(a, ["last"])
    assert.deepEqual(await takeUntil(logger, "last"), ["first", "second", "last"])
  })
})
