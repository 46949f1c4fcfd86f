// Whole brokers with SQLite: an operator removes a dead node, for which the others keep messages.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Settings } from "../../src/config/Settings.ts"
import type { Removal } from "../../src/manage/cluster/api.ts"
import { removeMembers } from "../../src/manage/cluster/handlers.ts"
import { ApiClient, withHttp } from "./ApiClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"
import { killAndWait, subscribe } from "./deadMembers.ts"
import { numbered, publishAll, takeUntil } from "./streamsOfMessages.ts"

// The brokers would load this at their first request, and respond to it late.
await import("../../src/manage/server/webHandler.ts")

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const start = (settings: Partial<Settings["cluster"]>, ...names: ReadonlyArray<string>) => {
  cluster = new BrokerCluster((all) => ({
    ...withHttp(all),
    log: { ...all.log, level: "warning" },
    cluster: { ...all.cluster, ...settings }
  }))
  return cluster.start(...names)
}

const remove = ({ broker }: ClusteredBroker, name: string, removal: Removal) =>
  Effect.runPromise(removeMembers(broker, broker.clusteredNode, name, removal))

const publish = async (node: ClusteredBroker, topic: string, ...payloads: ReadonlyArray<string>) =>
  publishAll(await node.connect(5), () => topic, payloads)

const dropLine = ({ broker }: ClusteredBroker) =>
  broker.services.log.lastLines.all.find(({ message }) => message.endsWith("is gone were dropped"))?.fields

describe("the removal of a dead member", () => {
  it("counts the messages of all nodes, and drops them", async () => {
    const [a, b, c] = await start({}, "a", "b", "c")
    await subscribe(c, "device", "t")
    await killAndWait(cluster, "c")
    await publish(a, "t", "1")
    await publish(b, "t", "2", "3")
    const counted = await remove(a, "c", { dry_run: true })
    assert.deepInclude(counted, { members: ["c"], messages: 3, delivered: 0, missing: [] })
    assert.deepStrictEqual(counted.nodes.map(({ messages, node }) => `${node} ${messages}`), ["a 1", "b 2"])
    const kept = counted.kinds.filter(({ lost }) => !lost).map(({ kind }) => kind)
    assert.deepStrictEqual(kept, ["retained", "watches", "settings", "access"])
    assert.deepInclude(counted.kinds.find(({ kind }) => kind === "sessions"), { count: null, lost: true })
    assert.deepStrictEqual(await remove(a, "c", {}), counted)
    await until("b has dropped them", () => b.broker.counters.forward_dropped_removed_total === 2)
    assert.deepStrictEqual(dropLine(b), {
      node: "c",
      messages: 2,
      kept: 2,
      bytes: counted.nodes[1].bytes,
      delivered: 0
    })
  })

  it("works on a node that has restarted since, whose lists name the member as missing", async () => {
    const [, c] = await start({}, "a", "c")
    await subscribe(c, "device", "t")
    await killAndWait(cluster, "c")
    await cluster.kill("a")
    const a = await cluster.startOne("a")
    await publish(a, "t", "1", "2")
    const missing = async () =>
      (await new ApiClient(a.broker).call("GET", "/api/v1/clients")).body.missing?.map(({ node }) => node) ?? []
    assert.deepStrictEqual(await missing(), ["c"])
    assert.deepInclude(await remove(a, "c", {}), { members: ["c"], messages: 2, missing: [] })
    assert.deepStrictEqual(await missing(), [])
  })

  it("delivers to the sessions that match now only what they have not had", async () => {
    const [a, b, c] = await start({}, "a", "b", "c")
    await subscribe(c, "sleeps", "t/#")
    await subscribe(c, "lost", "nobody")
    await subscribe(c, "worker", "$share/g/jobs")
    const steady = [await subscribe(a, "steady-a", "t/#"), await subscribe(b, "steady-b", "t/both")]
    const clean = await b.connect(5)
    await clean.subscribe("t/both", 1)
    await killAndWait(cluster, "c")
    await publish(a, "t/both", "1")
    await publish(a, "t/other", "2")
    await publish(a, "nobody", "3")
    await publish(a, "jobs", "job")
    const late = [await subscribe(a, "late-a", "t/#"), await subscribe(b, "late-b", "t/#")]
    const lateClean = await b.connect(5)
    await lateClean.subscribe("t/#", 1)
    const worker = await subscribe(b, "other worker", "$share/g/jobs")
    await cluster.settled()
    await publish(a, "t/both", "4")

    assert.deepInclude(await remove(b, "c", { deliver: true }), { messages: 4, delivered: 3 })
    await until("a has dropped one", () => a.broker.counters.forward_dropped_removed_total === 1)
    await publish(a, "t/both", "end")
    assert.deepStrictEqual(await takeUntil(steady[0], "end"), ["1", "2", "4", "end"])
    for (const client of [steady[1], clean]) assert.deepStrictEqual(await takeUntil(client, "end"), ["1", "4", "end"])
    for (const client of [...late, lateClean]) {
      assert.deepStrictEqual(await takeUntil(client, "end"), ["4", "1", "2", "end"])
    }
    assert.deepStrictEqual(await takeUntil(worker, "job"), ["job"])
  })

  it("delivers the messages that have come since an earlier attempt", async () => {
    const [a, c] = await start({}, "a", "c")
    await subscribe(c, "sleeps", "t/#")
    await killAndWait(cluster, "c")
    const { cluster: actor, routes: { parts: { redelivery } } } = a.broker.clusteredNode
    let isDone = false
    await until("the first attempt has delivered all", () => {
      actor.post(() => isDone = redelivery.request(["c"]))
      return isDone
    })
    await publish(a, "t/1", "between")
    const late = await subscribe(a, "late", "t/#")
    assert.deepInclude(await remove(a, "c", { deliver: true }), { messages: 1, delivered: 1 })
    assert.deepStrictEqual(await takeUntil(late, "between"), ["between"])
  })

  it("delivers the full outboxes of two workers once and in order", async () => {
    const [a, b, one, two] = await start({ outboxMessages: 600 }, "a", "b", "n-1@host", "n-2@host")
    await subscribe(one, "first", "t/0")
    await subscribe(two, "second", "t/#")
    await killAndWait(cluster, "n-1@host", "n-2@host")
    const payloads = numbered("m", 600)
    await publishAll(await a.connect(5), (index) => `t/${index % 2}`, payloads)
    const reader = await b.connect(5)
    await reader.subscribe("t/#", 1)
    await cluster.settled()
    const removed = await remove(b, "n@host", { deliver: true })
    assert.deepInclude(removed, { members: ["n-1@host", "n-2@host"], messages: 900, delivered: 900 })
    await until("both are gone", () => a.broker.clusteredNode.otherNodes.members().length === 1)
    await publish(a, "t/0", "end")
    assert.deepStrictEqual(await takeUntil(reader, "end"), [...payloads, "end"])
  })

  it("removes nothing while a living member cannot deliver", async () => {
    const [a] = await start({ suspicionTimeoutMillis: 600_000 }, "a", "b", "c", "d")
    await killAndWait(cluster, "d")
    await cluster.part("a", "b")
    const { clusteredNode } = a.broker
    const { message } = await Effect.runPromise(
      Effect.flip(removeMembers(a.broker, clusteredNode, "d", { deliver: true }))
    )
    assert.match(message, /^nothing was removed, .*: b \(/)
    assert.strictEqual(clusteredNode.membership.status("d"), "dead")
    assert.deepStrictEqual((await remove(a, "d", {})).missing.map(({ node }) => node), ["b"])
  })
})
