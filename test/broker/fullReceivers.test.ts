// A full shared group or a short disk refuses the publisher, and loses no message that was acknowledged.
import { describe, expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { BrokerCluster } from "../cluster/BrokerCluster.ts"
import { leave, type Node, resume, withToml } from "../features/alerts/losing.ts"
import { BridgedBrokers } from "../support/bridgedBrokers.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { startInnerBroker } from "../support/innerBroker.ts"
import type { TestClient } from "../support/TestClient.ts"
import { payloads, publishInside } from "./stream/reading.ts"

const group = "$share/g/t"

const start = async (toml: string) => {
  const node = await startInnerBroker(withToml(toml))
  onTestFinished(node.stop)
  return node
}

const send = async (publisher: TestClient, payload: string, topic = "t"): Promise<number> => {
  publisher.send({ cmd: "publish", topic, payload, qos: 1, messageId: publisher.nextPacketIdentifier() })
  return (await publisher.receive("puback")).reasonCode ?? 0
}

/** Returns the payloads that were acknowledged before the first refusal. */
const fill = async (node: Node, bytes = 0, topics: ReadonlyArray<string> = ["t"]): Promise<Array<string>> => {
  const publisher = await node.connect(5)
  for (const accepted: Array<string> = [];;) {
    const payload = `${accepted.length}`.padEnd(bytes)
    const reasonCode = await send(publisher, payload, topics[accepted.length % topics.length])
    if (reasonCode === 0x97) return accepted
    expect(accepted.push(payload)).toBeLessThan(2_000)
  }
}

const raised = ({ broker }: Node) =>
  broker.services.log.alerts.active.map(({ kind, subject }) => `${kind.name} ${subject}`)

describe("a full shared group", () => {
  it.each([["queue.capacity = 10", 0, 10], [`queue.max_bytes = "64KiB"`, 10_000, 7]])(
    "refuses a job before any subscriber gets it (%s)",
    async (toml, bytes, count) => {
      const node = await start(toml)
      await leave(node, group)
      const other = await node.connect(5)
      await other.subscribe("t", 0)
      const accepted = await fill(node, bytes)
      expect(accepted.length).toBe(count)
      expect(raised(node)).toContain(`receiver_full ${group}`)
      expect(await payloads(other, count)).toEqual(accepted)
      await other.expectNothing()
      expect(await payloads(await resume(node), count)).toEqual(accepted)
      expect(await send(await node.connect(5), "again")).toBe(0)
    }
  )

  it("gives a client of MQTT 3 no acknowledgement, and lets none of its later messages overtake", async () => {
    const node = await start("queue.capacity = 10")
    await leave(node, group)
    await fill(node)
    const other = await node.connect(5)
    await other.subscribe("other", 1)
    const publisher = await node.connect(4)
    publisher.send(
      { cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 1 },
      { cmd: "publish", topic: "other", payload: "", qos: 1, messageId: 2 }
    )
    await publisher.expectClosed()
    await other.expectNothing()
  })

  it("loses no job to QoS 0, or to a message whose publisher cannot be refused", async () => {
    const node = await start("queue.capacity = 10")
    await leave(node, group)
    const accepted = await fill(node)
    await (await node.connect(5)).publish("t", "best effort")
    publishInside(node.broker, "t", "a will")
    expect(await payloads(await resume(node), 11)).toEqual([...accepted, "a will"])
  })

  it("drops its messages with QoS 0 for new jobs", async () => {
    const node = await start("queue.capacity = 10")
    await leave(node, group)
    const publisher = await node.connect(5)
    for (let sent = 0; sent < 10; sent++) await publisher.publish("t", "best effort")
    const accepted = await fill(node)
    expect(accepted.length).toBe(10)
    expect(await payloads(await resume(node), 10)).toEqual(accepted)
  })

  it("refuses a job although QoS 0 has passed the jobs on disk", async () => {
    const node = await new DurableBroker(withToml("queue.capacity = 10")).start()
    onTestFinished(() => node.stop())
    await leave(node, group)
    await fill(node)
    await node.restart()
    const publisher = await node.connect(5)
    await publisher.publish("t", "best effort")
    expect(await send(publisher, "a job")).toBe(0x97)
  })

  it("refuses a job that its strategy ties to a member with a full queue", async () => {
    const node = await start(`queue.capacity = 10\nshared.strategy = "hash_topic"`)
    const member = await resume(node, 5, { properties: { receiveMaximum: 1, sessionExpiryInterval: 60 } })
    await member.subscribe(group, 1)
    const accepted = await fill(node)
    expect(await payloads(member, 11)).toEqual(accepted)
  })

  it("leaves the jobs of a bridge at the remote broker, and gets each of them once", async () => {
    const both = new BridgedBrokers()
    onTestFinished(() => both.stop())
    const queue = { ...defaultSettings.queue, capacity: 10 }
    const link = { from: 0, to: 1, topics: [{ filter: "t", direction: "in" }] } as const
    await both.start(2, [link], { queue }, () => leave(both.at(0), group))
    const [near, publisher] = [both.at(0), await both.at(1).connect(5)]
    const jobs = Array.from({ length: 18 }, (_, number) => `${number}`)
    for (const job of jobs) await send(publisher, job)
    await eventually("the group is full", () => raised(near).includes(`receiver_full ${group}`))
    expect(await payloads(await resume(near), jobs.length)).toEqual(jobs)
    expect(raised(near).filter((alert) => alert.startsWith("bridge_dropped"))).toEqual([])
  })

  it("refuses the publishers of another node, until it has room", async () => {
    const cluster = new BrokerCluster(withToml("queue.capacity = 10"))
    onTestFinished(() => cluster.stop())
    const [a = expect.unreachable(), b = expect.unreachable()] = await cluster.start("a", "b")
    await leave(a, group)
    await cluster.settled()
    const accepted = await fill(b)
    expect(raised(b)).toContain(`receiver_full ${group}`)
    expect(await payloads(await resume(a), accepted.length)).toEqual(accepted)
    const publisher = await b.connect(5)
    await eventually("the group has room", async () => await send(publisher, "again") === 0)
  })
})

it("a full inbox refuses the publisher", async () => {
  const node = await start("session.mailbox_capacity = 512\nqueue.capacity = 1")
  await leave(node)
  node.session("reader").move.messages.isHolding = true
  expect((await fill(node)).length).toBe(1_024)
  expect(node.broker.counters.deliveries_dropped_mailbox_full_total).toBe(0)
})

describe("a short disk", () => {
  const small = `store.max_size = "4MiB"`

  it("takes no job from a shared group", async () => {
    const node = await start(small)
    await leave(node, group)
    const accepted = await fill(node, 10_000)
    expect(await payloads(await resume(node), accepted.length)).toEqual(accepted)
  })

  it("takes no message from sessions within their share", async () => {
    const node = await start(small)
    const ids = [..."abcdefgh"]
    for (const clientId of ids) await leave(node, clientId, 4, { clientId })
    const accepted = await fill(node, 10_000, ids)
    for (const [index, clientId] of ids.entries()) {
      const own = accepted.filter((_, number) => number % 8 === index)
      expect(await payloads(await resume(node, 4, { clientId }), own.length)).toEqual(own)
    }
  })
})
