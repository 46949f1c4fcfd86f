// The waiting messages of a shared subscription belong to the group: whole brokers with SQLite in a cluster.
import { Effect } from "effect"
import { afterEach, describe, expect, it, vi } from "vitest"
import type { SharedStrategy } from "../../src/config/Settings.ts"
import { jobs, peek, publishJobs, range, take } from "../support/groupMembers.ts"
import { BrokerCluster, type ClusteredBroker, until, withoutReplicas } from "./BrokerCluster.ts"
import { killAndWait } from "./deadMembers.ts"

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const start = (strategy: SharedStrategy = "round_robin", change = (all) => all) => {
  cluster = new BrokerCluster((all) => ({
    ...change(all),
    shared: { groups: [], strategy },
    queue: { ...all.queue, capacity: 400 }
  }))
  return cluster.start("a", "b", "c")
}

const waiting = ({ broker }: ClusteredBroker) => broker.services.groups.waiting

const member = (node: ClusteredBroker, clientId: string, receiveMaximum = 65_535) =>
  node.connect(5, { clientId, clean: false, properties: { sessionExpiryInterval: 1_000, receiveMaximum } })

/** Returns when all nodes know that the member is away. */
const away = async (node: ClusteredBroker, clientId: string, topicFilter = jobs) => {
  const client = await member(node, clientId)
  await client.subscribe(topicFilter, 2)
  await client.disconnect()
  await until("it is away", () => node.broker.sessions.get(clientId)?.connected === false)
  node.remote.routes.touchAll()
  await cluster.settled()
}

const publish = async (node: ClusteredBroker, payloads: ReadonlyArray<string>, topicOf?: (payload: string) => string) =>
  publishJobs(await node.connect(5), payloads, topicOf)

describe("the queue of a shared group in a cluster", () => {
  it("goes to a member on another node, ahead of new messages from any node", async () => {
    const [a, b, c] = await start()
    for (const [index, node] of [a, b, c].entries()) await away(node, `m${index}`)
    await publish(a, range(1, 1_000))
    await cluster.settled()
    const returned = await member(b, "m1")
    await publish(c, range(1_001, 1_010))
    await publish(b, range(1_011, 1_020))
    expect(await take(returned, 1_020)).toEqual(range(1, 1_020))
  })

  it("leaves a busy member no more than it can send", async () => {
    const [a, b, c] = await start()
    await away(a, "one")
    await publish(a, range(1, 300))
    const slow = await member(b, "slow", 1)
    await slow.subscribe(jobs, 1)
    expect(await peek(slow, 1)).toEqual(["1"])
    const fast = await c.connect(5)
    await fast.subscribe(jobs, 1)
    expect((await take(fast, 299)).toSorted()).toEqual(range(2, 300).toSorted())
  })

  it.each(["round_robin", "local"] as const)("skips the node of a member that hangs (%s)", async (strategy) => {
    const [a, b, c] = await start(strategy)
    const [stuck, worker] = [await member(a, "stuck", 1), await b.connect(5)]
    for (const client of [stuck, worker]) await client.subscribe(jobs, 1)
    await cluster.settled()
    await publish(a, range(1, 10))
    expect([...await peek(stuck, 1), ...await take(worker, 9)].toSorted()).toEqual(range(1, 10).toSorted())
    const isBusy = (node: string) => c.remote.parts.loads.of(node, jobs).isBusy
    await until("c knows who is busy", () => isBusy("a") && !isBusy("b"))
    const arrivals = vi.spyOn(a.remote, "deliver")
    await publish(c, range(11, 20))
    expect(await take(worker, 10)).toEqual(range(11, 20))
    expect(arrivals).not.toHaveBeenCalled()
    stuck.send({ cmd: "puback", messageId: 1 })
    await until("c knows that it has room", () => !isBusy("a"))
  })

  it("gets a part of the capacity of a member of several groups on another node", async () => {
    cluster = new BrokerCluster((all) => ({ ...all, queue: { ...all.queue, capacity: 10, whenFull: "drop_oldest" } }))
    const [a, b] = await cluster.start("a", "b")
    await away(a, "one")
    await away(b, "two")
    await away(b, "two", "$share/other/own")
    await until("a knows", () => a.remote.otherMembers.shares(jobs) === 0.5)
    await publish(a, range(1, 20))
    expect(waiting(a)).toBe(15)
  })

  it("follows hash_topic across nodes", async () => {
    const [a, b] = await start("hash_topic")
    await away(a, "one")
    await away(b, "two")
    const topicOf = (payload: string) => `jobs/${Number(payload) % 8}`
    await publish(a, range(0, 400), topicOf)
    const one = await member(a, "one", 1)
    const first = await one.receive("publish", { payload: "0" })
    const two = await member(b, "two")
    await until("a knows", () => a.remote.otherMembers.count(jobs).reachable === 1)
    await until("b knows", () => b.remote.otherMembers.count(jobs).reachable === 1)
    await one.acknowledge(first)
    const got = [one, two].map(() => new Array<string>())
    while (got.flat().length < 400) {
      for (const [index, client] of [one, two].entries()) {
        client.send("c0 00")
        for (let packet = await client.next(); packet.cmd === "publish"; packet = await client.next()) {
          got[index]?.push(packet.payload.toString())
          await client.acknowledge(packet)
        }
      }
    }
    const topics = got.map((payloads) => [...new Set(payloads.map(topicOf))])
    expect(topics.flat()).toHaveLength(8)
    expect(topics.map(({ length }) => length > 0)).toEqual([true, true])
    for (const payloads of got) expect(payloads).toEqual(payloads.toSorted((x, y) => Number(x) - Number(y)))
  })

  it.each([jobs, `$local/${jobs}`])("follows its last member to another node: %s", async (topicFilter) => {
    const [a, b] = await start()
    await away(a, "one", topicFilter)
    await publish(a, range(1, 300))
    await cluster.kill("a")
    await cluster.start("a")
    expect(await take(await member(b, "one"), 300)).toEqual(range(1, 300))
  })

  it("moves with the sessions of a node that leaves", async () => {
    const [a, b] = await start()
    await away(a, "one")
    await away(a, "two")
    await publish(a, range(1, 700))
    await Effect.runPromise(a.broker.clusteredNode.leave([]))
    expect(waiting(a)).toBe(0)
    await cluster.kill("a")
    expect(await take(await member(b, "two"), 700)).toEqual(range(1, 700))
  })

  it("serves a new member while the node of the only other one is dead", async () => {
    const [a, b, c] = await start()
    await away(c, "one")
    await killAndWait(cluster, "c")
    await publish(a, range(1, 12))
    expect(waiting(a)).toBe(12)
    const fresh = await b.connect(5)
    await fresh.subscribe(jobs, 1)
    expect(await take(fresh, 12)).toEqual(range(1, 12))
  })

  it("[MQTT5-4.8.2-5] gives each QoS 2 message to one member, although both nodes are killed", async () => {
    const [a, b] = await start()
    await away(a, "one")
    await away(b, "two")
    const publisher = await a.connect(5)
    for (const payload of range(1, 20)) await publisher.publish("jobs", payload, { qos: 2 })
    expect(await peek(await member(b, "two", 2), 2)).toEqual(["1", "2"])
    for (const name of ["a", "b"]) await cluster.kill(name)
    const [newA, newB] = await cluster.start("a", "b")
    const one = await member(newA, "one")
    expect(await take(one, 18)).toEqual(range(3, 20))
    expect(await take(await member(newB, "two"), 2)).toEqual(["1", "2"])
    await one.expectNothing()
  })

  it("keeps a node from leaving while no member can be reached", async () => {
    const [a, b] = await start("round_robin", withoutReplicas)
    await away(b, "one")
    await killAndWait(cluster, "b")
    await publish(a, range(1, 5))
    const warning = vi.spyOn(a.broker.services.log, "warning")
    await Effect.runPromise(a.broker.clusteredNode.leave([]))
    expect(warning).toHaveBeenCalledWith(
      expect.stringContaining("not handed over"),
      expect.objectContaining({ kind: "group_queues", count: 5 }),
      expect.anything()
    )
    expect(a.broker.clusteredNode.state).toBe("member")
  })

  it("ends with the last session on any node", async () => {
    const [a, b] = await start()
    await away(a, "one")
    await away(b, "two")
    await publish(a, range(1, 5))
    await a.connect(5, { clientId: "one", clean: true })
    await until("b has the messages", () => waiting(b) === 5)
    await until("b knows that it has the last member", () => b.remote.otherMembers.count(jobs).all === 0)
    await b.connect(5, { clientId: "two", clean: true })
    await until("they are dropped", () => b.broker.counters.deliveries_dropped_session_ended_total === 5)
    expect([waiting(a), waiting(b)]).toEqual([0, 0])
  })
})
