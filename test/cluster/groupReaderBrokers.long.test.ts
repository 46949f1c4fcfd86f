// A member of a shared group that may not read its messages does not use up the group's queue.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterEach, expect, it, vi } from "vitest"
import { searchHops } from "../../src/cluster/forward/Entry.ts"
import type { SharedStrategy } from "../../src/config/Settings.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { jobs, publishJobs, range, take } from "../support/groupMembers.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

let directory: string
let cluster: BrokerCluster
afterEach(async () => {
  await cluster.stop()
  rmSync(directory, { recursive: true, force: true })
})

const start = (strategy: SharedStrategy = "round_robin") => {
  directory = mkdtempSync(join(tmpdir(), "emqttd-readers-"))
  const path = join(directory, "acl")
  // Mosquitto's access rules grant every subscription with a wildcard, and check each message.
  writeFileSync(path, "user worker\ntopic readwrite jobs/#\n")
  cluster = new BrokerCluster((all) => ({
    ...all,
    shared: { groups: [], strategy },
    queue: { ...all.queue, capacity: 20 },
    authorization: { ...all.authorization, sources: [{ type: "mosquitto", path }] }
  }))
  return cluster.start("a", "b")
}

const worker = (node: ClusteredBroker, clientId: string) =>
  node.connect(5, { clientId, username: "worker", clean: false, properties: { sessionExpiryInterval: 1_000 } })

it.each(["the same", "another"])("the backlog outlives a stranger on %s node", async (where) => {
  const [a, b] = await start()
  for (const clientId of ["one", "two", "three"]) {
    const member = await worker(a, clientId)
    await member.subscribe(jobs, 1)
    await member.disconnect()
    await until("it is away", () => a.broker.sessions.get(clientId)?.connected === false)
  }
  await publishJobs(await a.connect(5, { username: "worker" }), range(1, 60))
  await until("b knows that all are away", () => b.remote.otherMembers.count(jobs).connected === 0)
  await cluster.settled()
  const there = where === "another" ? b : a
  const stranger = await there.connect(5, { username: "stranger" })
  await stranger.subscribe(jobs, 1)
  await until("it has refused all", () => there.broker.counters.deliveries_filtered_total >= 60)
  await stranger.expectNothing()
  await stranger.disconnect()
  await until("it has gone", () => there.broker.sessions.clientCount === (there === a ? 4 : 0))
  await cluster.settled()
  const got = await take(await worker(a, "three"), 60)
  expect(got.toSorted()).toEqual(range(1, 60).toSorted())
})

it.each(["round_robin", "hash_topic"] as const)(
  "a busy worker gets all messages beside a stranger on another node (%s)",
  async (strategy) => {
    const [a, b] = await start(strategy)
    const one = await a.connect(5, { username: "worker", properties: { receiveMaximum: 1 } })
    for (const member of [one, await b.connect(5, { username: "stranger" })]) await member.subscribe(jobs, 1)
    await cluster.settled()
    await publishJobs(await b.connect(5, { username: "worker" }), range(1, 16), (payload) => `jobs/${payload}`)
    const arrivals = vi.spyOn(b.remote, "deliver")
    expect((await take(one, 16)).toSorted()).toEqual(range(1, 16).toSorted())
    expect(b.broker.counters.deliveries_filtered_total).toBeGreaterThan(0)
    expect(arrivals).not.toHaveBeenCalled()
  }
)

it("a message that no member on any node may read is dropped, and the log says so", async () => {
  const [a, b] = await start()
  for (const node of [a, b]) await (await node.connect(5, { username: "stranger" })).subscribe(jobs, 1)
  await cluster.settled()
  const about = vi.spyOn(b.broker.services.log, "about")
  await publishJobs(await a.connect(5, { username: "worker" }), range(1, 4))
  await until("all are dropped", () => about.mock.calls.filter(([subject]) => subject === jobs).length === 4)
  expect([a, b].map(({ broker }) => broker.services.groups.waiting)).toEqual([0, 0])
})

it("a refused message goes to a member that has connected while it was on its way", async () => {
  const [a] = await start()
  const [one, two] = [await worker(a, "one"), await worker(a, "two")]
  for (const member of [one, two]) await member.subscribe(jobs, 1)
  await one.disconnect()
  await until("it is away", () => a.broker.sessions.get("one")?.connected === false)
  const options = { topic: "jobs", payload: "1", qos: 1, retain: false, publisher: "p", properties: null } as const
  const message = Message.make({ ...options, now: a.broker.services.scheduler.now })
  a.remote.deliver(message, { routes: false, groups: [jobs], hops: searchHops.over })
  expect(await take(two, 1)).toEqual(["1"])
})

it(
  "a member that connects just as a stranger goes gets the parked messages",
  async () => {
    const [a, b] = await start()
    const one = await worker(a, "one")
    await one.subscribe(jobs, 1)
    await one.disconnect()
    await until("it is away", () => a.broker.sessions.get("one")?.connected === false)
    const stranger = await b.connect(5, { username: "stranger" })
    await stranger.subscribe(jobs, 1)
    await until("a knows the stranger", () => a.remote.otherMembers.count(jobs).connected === 1)
    const known = () => b.remote.otherMembers.count(jobs)
    await until("b knows that the member is away", () => known().all === 1 && known().connected === 0)
    await publishJobs(await a.connect(5, { username: "worker" }), range(1, 5))
    await until("all are parked", () => a.broker.services.router.queues.get(jobs)?.subQueues.parked?.size === 5)
    // The queue gets no turn between the two changes.
    const queue = a.broker.services.router.queues.get(jobs)
    const { wake } = queue
    queue.wake = () => {}
    queue.onTimer = () => {}
    const two = await worker(a, "two")
    await two.subscribe(jobs, 1)
    await stranger.disconnect()
    await until("a knows that it has gone", () => a.remote.otherMembers.count(jobs).connected === 0)
    queue.wake = wake
    queue.wake()
    expect(await take(two, 5)).toEqual(range(1, 5))
  }
)
