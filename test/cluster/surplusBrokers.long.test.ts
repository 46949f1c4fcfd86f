// Queues that hold more than their limits, after a hand-over or a change of the settings.
import { Effect } from "effect"
import { afterEach, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { jobs, publishJobs, range, take } from "../support/groupMembers.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

type Queue = Partial<Settings["queue"]>

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const withQueue = (all: Settings, queue: Queue): Settings => ({ ...all, queue: { ...all.queue, ...queue } })

/** A node without peers does not wait for them at its start. */
const withPeers = (all: Settings): Settings => ({
  ...all,
  cluster: { ...all.cluster, peers: all.node.name === "b" ? [] : all.cluster.peers.slice(1, 2) }
})

const change = ({ broker }: ClusteredBroker, queue: Queue) =>
  Effect.runPromise(broker.change(withQueue(broker.currentSettings, queue)))

const away = async (node: ClusteredBroker, topicFilter: string) => {
  const client = await node.durable("device")
  await client.subscribe(topicFilter, 1)
  await client.disconnect()
  await until("it is away", () => node.broker.sessions.get("device")?.connected === false)
  await cluster.settled()
}

const publish = async (node: ClusteredBroker, from: number, to: number) =>
  publishJobs(await node.connect(5), range(from, to))

const expectMessages = async (node: ClusteredBroker, from: number, to: number) => {
  const client = await node.durable("device")
  expect(await take(client, to - from + 1)).toEqual(range(from, to))
  await client.expectNothing()
  return client
}

it.each([
  ["jobs/#", { capacity: 20 }, 32],
  ["jobs/#", { capacity: 5 }, 30],
  ["jobs/#", { maxBytes: 100 }, 30],
  [jobs, { capacity: 20 }, 32],
  [jobs, { maxBytes: 100, whenFull: "drop_oldest" }, 30],
  [`$local/${jobs}`, { capacity: 5 }, 32]
])("the queue of %s outlasts a leave to a node with %j, new messages and a restart", async (filter, queue, last) => {
  cluster = new BrokerCluster((all) => withQueue(withPeers(all), queue))
  const [a, b] = await cluster.start("a", "b")
  await away(a, filter)
  await change(a, { capacity: 30, maxBytes: 100_000 })
  await publish(a, 1, 30)
  await Effect.runPromise(a.broker.clusteredNode?.leave([]) ?? Effect.die("no cluster"))
  await cluster.kill("a")
  await publish(b, 31, 31)
  await cluster.kill("b")
  const again = await cluster.startOne("b")
  await publish(again, 32, 32)
  const got = await take(await again.durable("device"), last)
  expect(got).toEqual(range(1, last))
  expect(again.broker.counters.deliveries_dropped_queue_full_total).toBe(last === 30 ? 1 : 0)
})

it.each(["jobs/#", jobs])("a lowered limit keeps the queue of %s, and applies once that is read", async (filter) => {
  cluster = new BrokerCluster((all) => ({
    ...withPeers(all),
    listeners: all.listeners.map((listener) => ({ ...listener, zone: "field" }))
  }))
  const [a] = await cluster.start("b")
  await away(a, filter)
  await publish(a, 1, 30)
  // By default, a full group would refuse the publisher.
  await change(a, { capacity: 5, ...filter === jobs && { whenFull: "drop_oldest" } })
  await publish(a, 31, 32)
  await (await expectMessages(a, 1, 30)).disconnect()
  await until("it is away", () => a.broker.sessions.get("device")?.connected === false)
  await publish(a, 41, 50)
  await expectMessages(a, 46, 50)
})

it("a client cannot grow its queue by moving", async () => {
  cluster = new BrokerCluster((all) => withQueue(all, { capacity: 5 }))
  const [a, b] = await cluster.start("a", "b")
  await away(a, "jobs/#")
  await change(a, { capacity: 6 })
  for (const node of [a, b, a, b, a, b]) {
    const properties = { sessionExpiryInterval: 1_000, receiveMaximum: 1 }
    await node.connect(5, { clientId: "device", clean: false, properties })
    await until("it has arrived", () => node.broker.sessions.get("device")?.movedMessages?.isHolding !== true)
    await publish(node, 1, 20)
  }
  expect(b.broker.sessions.get("device")?.outgoing.queue.size).toBe(12)
})
