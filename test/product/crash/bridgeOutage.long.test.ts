// A bridge through a long outage: no acknowledged message is missing, nothing of QoS 2 comes twice, and each publisher's
// messages keep their order.
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { BridgedCluster } from "../../features/bridges/BridgedCluster.ts"
import { bridgeSettings } from "../../features/bridges/support/bridgeSettings.ts"
import { RestartedBroker } from "../../features/bridges/support/RestartedBroker.ts"
import { check, nothing } from "../../cluster/History.ts"
import { isReleaseCheck } from "../../support/releaseCheck.ts"
import { Publisher, Subscriber } from "./clients.ts"
import { endLoad, gatherAcks, isLongRun, startLoad, storeAll, stored, useOptimizingCompiler } from "./longOutage.ts"
import { memoryProbe, MemoryWatch } from "./MemoryWatch.ts"

useOptimizingCompiler()

describe("a bridge", { timeout: 300_000 + stored * 3 }, () => {
  it(`stores ${stored} messages in constant memory while its remote broker is away`, async () => {
    const far = await RestartedBroker.start("emqttd", "[connection]\nreceive_maximum = 1000")
    far.link.refuse()
    const mappings = [{ filter: "load/#", direction: "out" }] as const
    const settings = bridgeSettings("emqttd", { name: "far", port: far.link.port, protocol: "5", mappings })
    const near = await RestartedBroker.start("emqttd", settings + memoryProbe)
    const publishers = Array.from({ length: 40 }, (_, index) => new Publisher(`p${index}`, index < 36 ? 1 : 2))
    const subscriber = new Subscriber("far")
    try {
      await subscriber.connect(far.port)
      await subscriber.subscribe("load/#", 2)
      for (const publisher of publishers) await publisher.connect(near.port)
      gatherAcks(subscriber)
      const memory = await MemoryWatch.start("bridge", near.port)
      await storeAll(publishers)
      await memory.expectQueueOnDisk()
      expect(subscriber.order).toHaveLength(0)
      far.link.restore()
      await subscriber.seen(publishers.flatMap(({ acknowledged }) => [...acknowledged]), 60_000)
      expect(check(publishers, [{ name: "far", payloads: subscriber.order, grantedQoS: 2 }])).toEqual(nothing)
      await memory.expectNoPeak()
    } finally {
      for (const { client } of [...publishers, subscriber]) client?.drop()
      await near.stop()
      await far.stop()
    }
  })

  it.each(isReleaseCheck || isLongRun ? ["is killed", "leaves", "stops"] : ["is killed"])(
    "in a cluster keeps its messages in constant memory, and loses none when its node %s",
    async (event) => {
      // A node that is only busy must not count as dead. But the test has to wait this long for a node that has ended.
      const suspicion = event === "leaves" ? "1m" : isLongRun ? "20s" : "3s"
      const args = ["--set", `cluster.suspicion_timeout=${suspicion}`, "--set", "cluster.takeover_timeout=1m"]
      const cluster = await BridgedCluster.start(2, { more: memoryProbe, args })
      try {
        const runner = await cluster.runner()
        const other = cluster.nodes.find((node) => node !== runner) ?? runner
        await cluster.killRemote()
        const { publishers } = cluster
        publishers.push(...Array.from({ length: 40 }, (_, index) => new Publisher(`p${index}`, index < 36 ? 1 : 2)))
        for (const publisher of publishers) await publisher.connect(other.door)
        const first = await MemoryWatch.start(`the node that ${event}`, runner.door)
        const next = await MemoryWatch.start("the next node", other.door)
        // One long queue is enough for a short run.
        await storeAll(publishers, isLongRun || event === "leaves" ? stored : 5_000)
        await first.expectQueueOnDisk()
        await first.expectNoPeak()
        if (event === "leaves") {
          startLoad(publishers.slice(-1))
          const { code, stderr } = await runner.ctl("cluster", "leave")
          expect(code, stderr).toBe(0)
          while (!runner.process.stderr.includes(" stayed=")) await delay(50)
          expect(runner.count("cluster: sessions handed over", "stayed=0"), runner.process.stderr).toBeGreaterThan(0)
          await endLoad(publishers)
          await next.expectQueueOnDisk()
        } else {
          runner.process.signal(event === "stops" ? "SIGTERM" : "SIGKILL")
          await runner.process.ended
          cluster.merged = 1
        }
        await cluster.restartRemote()
        gatherAcks(cluster.subscriber)
        await cluster.runner([other])
        await cluster.publish(5)
        if (event !== "leaves") await cluster.restart(runner)
        expect(await cluster.findings()).toEqual(nothing)
        await next.expectNoPeak()
      } finally {
        cluster.close()
      }
    }
  )
})
