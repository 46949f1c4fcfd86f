// Whole brokers with SQLite: node c is dead, and node a keeps messages for it.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { bridgeDefaults, bridgeTopicDefaults } from "../../src/features/bridges/settings/bridges.ts"
import { nowhere } from "../../src/cluster/forward/Entry.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { BrokerCluster, type ClusteredBroker, until, withoutWait } from "./BrokerCluster.ts"
import { killAndWait, subscribe } from "./deadMembers.ts"
import { numbered, publishAll, takeUntil } from "./streamsOfMessages.ts"
import { BridgesService } from "../../src/features/bridges/BridgesService.ts"

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const start = (settings: Partial<Settings["cluster"]> = {}, more: Partial<Settings> = {}) => {
  cluster = new BrokerCluster((all) => ({ ...all, ...more, cluster: { ...withoutWait(all).cluster, ...settings } }))
  return cluster.start("a", "b", "c")
}

const kill = (name: string) => killAndWait(cluster, name)

const keepsFor = ({ remote }: ClusteredBroker, peer: string, topic: string): boolean =>
  remote.routes.table.match(topic).nodes.includes(remote.routes.numberOf(peer))

describe("messages for a dead node", () => {
  it("are kept only for the sessions that still need them", async () => {
    const [a, b, c] = await start()
    const filters = { moves: "moves/#", local: "local", ends: "ends", deaf: "deaf", one: "both/+", two: "both/+" }
    for (const [clientId, filter] of Object.entries({ ...filters, sleeps: "sleeps" })) {
      await subscribe(c, clientId, filter)
    }
    await kill("c")
    const one = await subscribe(b, "one", "both/+")
    const deaf = await b.durable("deaf")
    await subscribe(b, "stranger", "sleeps")
    const moves = await subscribe(b, "moves", "moves/#")
    const local = await subscribe(a, "local", "local")
    await (await b.connect(5, { clientId: "ends", clean: true })).disconnect()
    await until("a leaves three out", () => !["moves/x", "local", "ends"].some((topic) => keepsFor(a, "c", topic)))

    const publisher = await a.connect(5)
    const topics = ["moves/x", "local", "ends", "deaf", "both/x", "sleeps"]
    for (const topic of topics) await publisher.publish(topic, "kept", { qos: 1 })
    assert.strictEqual(a.remote.forwarder.pendingFor("c").messages, 3)

    const [back] = await cluster.start("c")
    await until("the sessions are merged", () => back.broker.sessions.size + back.broker.sessions.departingCount === 2)
    await until("the moves are over", () => b.broker.clusteredNode?.takeover?.moving === 0)
    await cluster.settled()
    const sleepers = [await back.durable("two"), await back.durable("sleeps")]
    for (const topic of topics) await publisher.publish(topic, "end", { qos: 1 })
    for (const client of [one, deaf, moves, local, ...sleepers]) {
      assert.deepStrictEqual(await takeUntil(client, "end"), ["kept", "end"])
    }
  })

  it("outgrow the memory of an outbox, and arrive after a restart", async () => {
    const [a, , c] = await start()
    await subscribe(c, "device", "t")
    await kill("c")
    const payloads = numbered("", 140).map((number) => number.padEnd(1024 * 1024))
    await publishAll(await a.connect(5), () => "t", payloads)
    // A kill copies the files one by one, which would take too long while the store still moves its log.
    await a.end()
    const outbox = (await cluster.startOne("a")).remote.forwarder.stream("c")
    assert.deepStrictEqual([outbox.size, outbox.entriesAfter(nowhere, Infinity).length], [140, 127])
    const device = await (await cluster.startOne("c")).durable("device")
    assert.deepStrictEqual((await takeUntil(device, payloads[139])).map((one) => one.trim()), numbered("", 140))
  })

  it("are kept again when the session that has moved gives its filter up", async () => {
    const [a, b, c] = await start()
    await subscribe(c, "moves", "t")
    await kill("c")
    const moved = await subscribe(b, "moves", "t")
    await until("a leaves it out", () => !keepsFor(a, "c", "t"))
    moved.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: ["t"] })
    await until("a keeps it", () => keepsFor(a, "c", "t"))
  })

  it("are not kept for a busy session that came after thousands of others", async () => {
    const [a, b, c] = await start()
    const devices = await c.durable("devices")
    const subscriptions = numbered("device/", 2_500).map((topic) => ({ topic: `${topic}/#`, qos: 1 as const }))
    devices.send({ cmd: "subscribe", messageId: 1, subscriptions })
    await devices.receive("suback")
    await subscribe(c, "backend", "telemetry")
    await cluster.settled()
    const isListed = () => a.remote.parts.holders.ofPeers.get("c")?.has("telemetry") === true
    assert.isFalse(isListed())
    for (const publisher = await a.connect(5); !isListed();) await publisher.publish("telemetry")
    await kill("c")
    await subscribe(b, "backend", "telemetry")
    await until("a leaves it out", () => !keepsFor(a, "c", "telemetry"))
    assert.isAtMost(a.remote.parts.holders.ofPeers.get("c")?.size ?? Infinity, 2_000)
  })

  it("are still kept for a bridge that runs on another node now", async () => {
    const far = await new DurableBroker().start()
    try {
      const addresses = [`mqtt://127.0.0.1:${far.broker.addresses[0]?.port}`]
      const bridge = { ...bridgeDefaults, name: "far", addresses, topics: [{ ...bridgeTopicDefaults, filter: "t/#" }] }
      await start({}, { bridges: [bridge] })
      const runner = () =>
        [...cluster.nodes.values()].find(({ broker }) =>
          broker.extensions.get(BridgesService)?.list()[0]?.connections[0]?.state === "connected"
        )
      await until("a node runs the bridge", () => runner() !== undefined)
      const reader = await far.connect(5)
      await reader.subscribe("t/#", 1)
      const { name } = runner()
      await subscribe(runner(), "moves", "other")
      await kill(name)
      const nodes = [...cluster.nodes.values()]
      await until("another node runs the bridge", () => runner() !== undefined)
      await subscribe(runner(), "moves", "other")
      await until("all leave the client out", () => !nodes.some((node) => keepsFor(node, name, "other")))
      for (const node of nodes) {
        await (await node.connect(5)).publish("t/x", node.name, { qos: 1 })
        assert.deepStrictEqual(await takeUntil(reader, node.name), [node.name])
        assert.strictEqual(node.remote.forwarder.pendingFor(name).messages, 1)
      }
    } finally {
      await far.stop()
    }
  })
})

describe("a flood in a full outbox", () => {
  it.each(
    [
      ["drop_oldest", "messages", false],
      ["drop_newest", "messages", true],
      ["drop_oldest", "bytes", true],
      ["drop_newest", "bytes", false]
    ] as const
  )("pushes out no command (%s, by %s, restart %s)", async (outboxWhenFull, limit, restarts) => {
    const limits = limit === "messages" ? { outboxMessages: 100 } : { outboxBytes: 100_000 }
    const [first, , c] = await start({ outboxWhenFull, ...limits })
    await subscribe(c, "backend", "device/+/telemetry")
    await subscribe(c, "device", "device/1/command")
    await subscribe(c, "worker", "$share/workers/jobs")
    await kill("c")
    const command = async (node: ClusteredBroker, text: string) => {
      for (const topic of ["device/1/command", "jobs"]) await publishAll(await node.connect(5), () => topic, [text])
    }
    await command(first, "before")
    if (restarts) await cluster.kill("a")
    const [a] = restarts ? await cluster.start("a") : [first]
    const flood = numbered("x".repeat(limit === "bytes" ? 1_000 : 1), 300)
    await publishAll(await a.connect(5), (index) => `device/${index}/telemetry`, flood)
    await command(a, "between")
    await publishAll(await a.connect(5), (index) => `device/${index}/telemetry`, flood)

    const { bytes, messages } = a.remote.forwarder.pendingFor("c")
    assert.isAtMost({ bytes, messages }[limit], Object.values(limits)[0])
    // The jobs wait in the queue of their group. After its start, a node does not know that only a group wants one.
    const commands = restarts ? 3 : 2
    assert.strictEqual(a.broker.counters.forward_dropped_full_total, 600 + commands - messages)
    const [back] = await cluster.start("c")
    await until("c has all", () => a.remote.forwarder.pendingFor("c").messages === 0)
    await command(a, "end")
    for (const clientId of ["device", "worker"]) {
      assert.deepStrictEqual(await takeUntil(await back.durable(clientId), "end"), ["before", "between", "end"])
    }
    await (await a.connect(5)).publish("device/0/telemetry", "end", { qos: 1 })
    const kept = outboxWhenFull === "drop_oldest"
      ? flood.slice(commands - messages)
      : flood.slice(0, messages - commands)
    assert.deepStrictEqual(await takeUntil(await back.durable("backend"), "end"), [...kept, "end"])
  })
})
