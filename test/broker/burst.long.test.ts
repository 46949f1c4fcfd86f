// With default settings a burst is not lost, on any way to a subscriber. The subscribers take their messages only when
// the whole burst is acknowledged, so each queue holds all of it. `make test-seeds` sends 100,000 on each way.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Stream } from "effect"
import { existsSync, readFileSync } from "node:fs"
import { connect } from "node:net"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { onTestFinished } from "vitest"
import type { Broker } from "../../src/app/Broker.ts"
import { messageRuleDefaults } from "../../src/features/messageRules/settings/messageRules.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { make } from "../../src/library/effect.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { brokerSource } from "../../src/broker/publish/Source.ts"
import { graceMillis } from "../../src/broker/session/outgoing/queueCapacity.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { BridgedBrokers } from "../support/bridgedBrokers.ts"
import { publishBurst, receiveBurst } from "../support/bursts.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { startHttpBroker } from "../support/httpBroker.ts"
import { connectBytes, publishBytes, subscribeBytes } from "../support/packets.ts"
import { hasManySeeds } from "../support/manySeeds.ts"
import { sinkDefaults } from "../support/sinkDefaults.ts"
import { TestClient } from "../support/TestClient.ts"

/** More than twice `session.mailbox_capacity`. */
const burst = hasManySeeds ? 100_000 : 10_000
const MIB = 1024 * 1024

const start = async (change?: (settings: Settings) => Settings) => {
  const node = await new DurableBroker(change).start()
  onTestFinished(() => node.stop())
  return node
}

const dropped = ({ broker }: { broker: Broker }) => broker.counters.deliveries_dropped_queue_full_total

const subscriber = async (node: Pick<DurableBroker, "connect">, filter: string, qos: 0 | 1 | 2, clean = false) => {
  const client = await node.connect(4, { clientId: "reader", clean })
  await client.subscribe(filter, qos)
  return client
}

describe("a connected subscriber", () => {
  it.each(
    [
      ["t", 1, true, 100_000],
      ["t", 1, false, burst],
      ["t", 2, true, burst],
      ["t", 2, false, burst],
      ["$share/g/t", 1, true, burst],
      ["$share/g/t", 2, false, burst]
    ] as const
  )("gets a whole burst: %s, QoS %i, clean session %s", async (filter, qos, clean, count) => {
    const node = await start()
    const reader = await subscriber(node, filter, qos, clean)
    await publishBurst(await node.connect(4), qos, count)
    await receiveBurst(reader, count)
  })

  it.each([["t", 1], ["t", 8], ["$share/g/t", 8]])(
    "with a persistent session gets a burst from disk: %s, %i MiB",
    async (filter, memory) => {
      const node = await start((all) => ({ ...all, queue: { ...all.queue, maxMemoryBytes: memory * MIB } }))
      const reader = await subscriber(node, filter, 1)
      await publishBurst(await node.connect(4), 1, burst)
      assert.isAbove(node.broker.counters.queues_left_on_disk_total, 0)
      await receiveBurst(reader, burst)
    }
  )

  it.each(["t", "$share/g/t"])("gets QoS 0 messages that came while it did not read: %s", async (filter) => {
    const node = await start()
    const socket = await stalledReader(node, filter)
    const publisher = await node.connect(4)
    const image = publishBytes(4, 0x30, "t", { payload: Buffer.alloc(3 * MIB) })
    publisher.send(...Array.from({ length: 6 }, () => image))
    await publishBurst(publisher, 0, burst)
    assert.isAtLeast(node.broker.sessions.get("stalled")?.pending ?? 0, burst)
    const numbers = Array.from({ length: burst }, (_, index) => publishBytes(4, 0x30, "t", { payload: `${index}` }))
    const expected = Buffer.concat(numbers)
    const chunks: Array<Buffer> = []
    let left = 9 + 6 * image.length + expected.length
    socket.on("data", (chunk: Buffer) => (chunks.push(chunk), left -= chunk.length)).resume()
    await eventually("all bytes have come", () => left === 0)
    assert.isTrue(Buffer.concat(chunks).subarray(-expected.length).equals(expected))
  })
})

/** Subscribes with QoS 0, and reads nothing. */
const stalledReader = async ({ broker }: DurableBroker, filter: string) => {
  const socket = connect(broker.addresses[0]?.port ?? 0, "127.0.0.1").pause()
  onTestFinished(() => void socket.destroy())
  socket.write(Buffer.concat([connectBytes(4, { clientId: "stalled" }), subscribeBytes(4, filter)]))
  await eventually("the subscription", () => broker.services.router.subscriptionCount > 0)
  return socket
}

describe("a subscriber that stalls", () => {
  it("stays within the memory, and only its own messages are dropped", async () => {
    const node = await start((all) => ({ ...all, queue: { ...all.queue, maxMemoryBytes: 4 * MIB } }))
    await stalledReader(node, "#")
    const reader = await subscriber(node, "t", 1, true)
    const publisher = await node.connect(4)
    const { counters, services: { memory }, sessions } = node.broker
    const images = 24
    for (let sent = 0; sent < images; sent++) await publisher.publish("image", Buffer.alloc(MIB))
    for (let sent = 0; sent < 20_000; sent += 1_000) {
      await publishBurst(publisher, 1, 1_000, sent)
      assert.isBelow(memory.used, 5 * MIB)
      await receiveBurst(reader, 1_000, sent)
    }
    assert.isAbove(dropped(node), 10_000)
    const pending = sessions.get("stalled")?.pending ?? 0
    assert.strictEqual(counters.messages_sent_qos0_total + pending + dropped(node), images + 20_000)
  })

  it("does not fill the store", async () => {
    const node = await start((all) => ({ ...all, store: { ...all.store, maxBytes: 16 * MIB } }))
    await subscriber(node, "t", 1)
    const publisher = await node.connect(4)
    const packets = Array.from(
      { length: 200 },
      (_, index) => publishBytes(4, 0x32, "t", { messageId: index + 1, payload: Buffer.alloc(1_000) })
    )
    for (let round = 0; round < 100; round++) {
      publisher.send(...packets)
      for (const _ of packets) await publisher.nextFrame()
    }
    assert.isAbove(node.broker.counters.deliveries_dropped_store_full_total, 4_000)
    assert.isBelow(node.broker.counters.deliveries_dropped_store_full_total, 12_000)
    assert.strictEqual(node.broker.counters.store_quota_reached_total, 0)
  })
})

describe.each(["t", "$share/g/t"])("an absent subscriber of %s", (filter) => {
  const leave = async (node: DurableBroker, qos: 0 | 1 = 1) => {
    await (await subscriber(node, filter, qos)).disconnect()
    await eventually("the client has left", () => node.broker.sessions.get("reader")?.connected === false)
  }
  const endGracePeriod = ({ broker }: DurableBroker) => {
    const session = broker.sessions.get("reader")
    if (session !== undefined) session.leftAt -= graceMillis
  }

  it.each(["crash", "restart"] as const)("gets a burst that continues after a %s", async (way) => {
    const node = await start()
    await subscriber(node, filter, 1)
    await publishBurst(await node.connect(4), 1, burst / 2)
    await node[way]()
    await publishBurst(await node.connect(4), 1, burst / 2, burst / 2)
    await receiveBurst(await node.durable(4, "reader"), burst)
  })

  it("keeps its long queue in memory after the grace period, but gets no longer one", async () => {
    const node = await start((all) => ({
      ...all,
      queue: { ...all.queue, whenFull: "drop_oldest" },
      store: { ...all.store, durability: "memory" }
    }))
    await leave(node)
    const publisher = await node.connect(4)
    await publishBurst(publisher, 1, 3_000)
    endGracePeriod(node)
    await publishBurst(publisher, 1, 10, 3_000)
    assert.strictEqual(dropped(node), 10)
    await receiveBurst(await node.durable(4, "reader"), 3_000, 10)
  })

  it("gets no new grace period from a restart", async () => {
    const node = await start()
    await leave(node)
    const session = node.broker.sessions.get("reader")
    if (session !== undefined) session.leftAt -= 2 * graceMillis
    session?.save()
    await node.restart()
    await publishBurst(await node.connect(4), 0, 1_010)
    assert.strictEqual(dropped(node), 10)
  })

  if (filter !== "t") return

  it("frees the memory of a burst with QoS 0 after the grace period", async () => {
    const node = await start()
    await leave(node, 0)
    const publisher = await node.connect(4)
    await publishBurst(publisher, 0, 3_000)
    endGracePeriod(node)
    await publishBurst(publisher, 0, 3_000, 3_000)
    await receiveBurst(await node.durable(4, "reader"), 1_000, 5_000)
  })
})

describe("a burst arrives", () => {
  it.each([["t", 0], ["t", 1], ["t", 2], ["$share/g/t", 1]] as const)(
    "on another node: %s, QoS %i",
    async (filter, qos) => {
      const cluster = new BrokerCluster((all) => ({
        ...all,
        cluster: { ...all.cluster, forwardTimeoutMillis: 60_000, suspicionTimeoutMillis: 60_000 }
      }))
      onTestFinished(() => cluster.stop())
      const [a, b] = await cluster.start("a", "b")
      const reader = await subscriber(b, filter, qos)
      await publishBurst(await a.connect(4), qos, burst)
      await receiveBurst(reader, burst)
    }
  )

  // A node delivers whole frames of a link in one run. They can hold more than twice the mailbox's capacity.
  it.each([["t", 0], ["t", 1], ["$share/g/t", 1]] as const)(
    "in one run of its sender: %s, QoS %i",
    async (filter, qos) => {
      const node = await start()
      const reader = await subscriber(node, filter, qos)
      const { publish, scheduler: { now } } = node.broker.services
      const common = { topic: "t", qos, retain: false, publisher: "", properties: null, now }
      for (let sent = 0; sent < burst; sent++) publish(Message.make({ ...common, payload: `${sent}` }), brokerSource)
      await receiveBurst(reader, burst)
    }
  )

  it.each([0, 1] as const)("on another node with the smallest mailbox: QoS %i", async (qos) => {
    const cluster = new BrokerCluster((all) => ({
      ...all,
      cluster: { ...all.cluster, forwardTimeoutMillis: 60_000, suspicionTimeoutMillis: 60_000 },
      session: { ...all.session, mailboxCapacity: 512 }
    }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    const reader = await subscriber(b, "t", qos)
    const publishers = await Promise.all(Array.from({ length: 8 }, () => a.connect(4)))
    await Promise.all(publishers.map((publisher) => publishBurst(publisher, qos, 1_250)))
    await eventually("all messages", () => b.broker.counters.forward_received_total >= 10_000)
    assert.strictEqual(b.broker.counters.deliveries_dropped_mailbox_full_total, 0)
    for (let received = 0; received < 10_000; received++) await reader.acknowledge(await reader.receive("publish"))
  })

  it("when its session moves to another node", async () => {
    const cluster = new BrokerCluster((all) => ({
      ...all,
      cluster: { ...all.cluster, suspicionTimeoutMillis: 60_000 }
    }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    await (await subscriber(a, "t", 1)).disconnect()
    await publishBurst(await a.connect(4), 1, burst)
    // A CONNECT gets "server unavailable" if the move takes long.
    for (;; await sleep(200)) {
      const reader = await TestClient.open(b.broker.addresses[0].port, 4)
      b.clients.push(reader)
      reader.sendConnect({ clientId: "reader", clean: false })
      const { returnCode } = await reader.receive("connack")
      if (returnCode === 0) return receiveBurst(reader, burst)
      assert.strictEqual(returnCode, 3)
    }
  })

  it.each([["out", 0], ["out", 1], ["in", 0], ["in", 1]] as const)(
    "over a bridge: %s, QoS %i",
    async (direction, qos) => {
      const net = new BridgedBrokers()
      onTestFinished(() => net.stop())
      await net.start(2, [{ from: 0, to: 1, topics: [{ filter: "t", direction, qos }] }])
      const [from, to] = direction === "out" ? [0, 1] : [1, 0]
      const reader = await subscriber(net.at(to), "t", qos, true)
      await publishBurst(await net.at(from).connect(4), qos, burst)
      await receiveBurst(reader, burst)
    }
  )

  it.each([0, 1] as const)("at the sink of a message rule: QoS %i", async (qos) => {
    const node = await start((all) => ({
      ...all,
      message_rules: [{ ...messageRuleDefaults, name: "r", sql: `SELECT payload FROM "t"`, sink: "f" }],
      sinks: [{ ...sinkDefaults, name: "f", type: "file", path: "out.jsonl" }]
    }))
    await publishBurst(await node.connect(4), qos, burst)
    const path = join(node.broker.services.settings.node.dataDir, "out.jsonl")
    await eventually("all lines", () => existsSync(path) && readFileSync(path, "utf8").split("\n").length === burst + 1)
  })

  it.live("at a stream of the library", () =>
    Effect.gen(function* () {
      const broker = yield* make({})
      const messages = yield* broker.subscribe("t")
      yield* Effect.promise(async () => {
        const publisher = await (await TestClient.open(broker.port, 4, "tcp")).connect()
        await publishBurst(publisher, 0, 100_000).finally(() => publisher.drop())
      })
      const all = yield* Stream.runCollect(Stream.take(messages, 100_000))
      assert.isTrue(all.length === 100_000 && all.every((one, index) => one.text() === `${index}`))
    }).pipe(Effect.scoped))

  it("at an HTTP reader", async () => {
    const { as, broker, connect, stop, url } = await startHttpBroker()
    onTestFinished(stop)
    const socket = connectHttp(url, as.administrator.authorization)
    await eventually("the subscription", () => broker.services.router.subscriptionCount > 0)
    const publisher = await connect(4, { username: "ann", password: Buffer.from("secret") })
    for (let sent = 0; sent < 6; sent++) await publisher.publish("t", "x".repeat(3 * MIB))
    await publishBurst(publisher, 1, burst)
    let tail = ""
    socket.on("data", (chunk: Buffer) => tail = (tail + chunk.toString()).slice(-1_000)).resume()
    await eventually("the last message", () => tail.includes(`"${burst - 1}"`) || tail.includes("dropped"))
    assert.strictEqual(broker.counters.event_streams_messages_dropped_total, 0)
  })
})

/** Requests an event stream, and reads nothing. */
const connectHttp = (url: string, authorization: string) => {
  const { host, port } = new URL(url)
  const socket = connect(Number(port), "127.0.0.1").pause()
  onTestFinished(() => void socket.destroy())
  socket.write(`GET /api/v1/messages?topic=t HTTP/1.1\r\nhost: ${host}\r\nauthorization: ${authorization}\r\n\r\n`)
  return socket
}
