// `[[shared.groups]]` in a cluster of whole brokers with SQLite.
import { afterEach, expect, it } from "vitest"
import { jobs, peek, publishJobs, take } from "../support/groupMembers.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"
import { killAndWait, subscribe } from "./deadMembers.ts"

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const start = (maxDeliveries: number) => {
  const groups = [{ name: "workers", ackTimeoutMillis: Infinity, maxDeliveries, deadLetterTopic: "$dead" }]
  cluster = new BrokerCluster((all) => ({ ...all, shared: { ...all.shared, groups } }))
  return cluster.start("a", "b")
}

it("the attempts follow a job to other members and nodes", async () => {
  const [a, b] = await start(4)
  const dead = await subscribe(a, "undertaker", "$dead/#")
  let member = await subscribe(a, "one", jobs)
  await cluster.settled()
  await publishJobs(await b.connect(5), ["poison"])
  for (const [node, clientId] of [[b, "two"], [a, "one"], [b, "one"], [a, "two"]] as const) {
    expect(await peek(member, 1)).toEqual(["poison"])
    member.drop()
    await until(
      "all members are away",
      () => [a, b].every(({ broker }) => ["one", "two"].every((id) => broker.sessions.get(id)?.connected !== true))
    )
    member = await node.durable(clientId)
    if (node === b && clientId === "two") await member.subscribe(jobs, 1)
  }
  await dead.receive("publish", { topic: "$dead/workers/disconnected/4/jobs" })
  await publishJobs(await b.connect(5), ["next"])
  expect(await take(member, 1)).toEqual(["next"])
})

it("a dead letter for a node that is down survives a kill of its own node", async () => {
  const [a, b] = await start(1)
  await subscribe(b, "undertaker", "$dead/#")
  const member = await subscribe(a, "one", jobs)
  await publishJobs(await a.connect(5), ["poison"])
  await peek(member, 1)
  await killAndWait(cluster, "b")
  member.drop()
  const { counters, journal } = a.broker.services
  await until("the job is given up", () => counters.shared_dead_letters_total === 1)
  await new Promise<void>((resolve) => journal.commits.whenIdle(resolve))
  await cluster.kill("a")
  const [first, second] = await cluster.start("a", "b")
  await (await second.durable("undertaker")).receive("publish", { topic: "$dead/workers/disconnected/1/jobs" })
  await (await first.durable("one")).expectNothing()
})
