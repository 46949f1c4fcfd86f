// Delayed messages in a cluster: they reach the subscribers of all nodes, and outlive a node that leaves.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { awaitBatch } from "../../src/store/whenCommitted.ts"
import { passTime, topicsOf } from "../broker/publish/rewriteBroker.ts"
import { BrokerCluster, type ClusteredBroker, until, withoutReplicas } from "./BrokerCluster.ts"

let cluster: BrokerCluster
beforeEach(() => void (cluster = new BrokerCluster()))
afterEach(() => cluster.stop())

const startTwo = async () => {
  const [a, b] = await cluster.start("a", "b")
  assert(a !== undefined && b !== undefined)
  return { a, b }
}

const waiting = ({ broker }: ClusteredBroker): number => broker.services.delayed.size

const leave = ({ broker }: ClusteredBroker) => broker.clusteredNode?.leave([]) ?? Effect.die("no cluster")

describe("delayed messages", () => {
  it("reach a subscriber of another node", async () => {
    const { a, b } = await startTwo()
    const reader = await b.durable("reader")
    await reader.subscribe("t/#", 2)
    await cluster.settled()
    const source = await a.connect(5)
    for (const qos of [0, 1, 2] as const) {
      await source.publish(`$delayed/0/t/${qos}`, "", { qos })
      await reader.acknowledge(await reader.receive("publish", { topic: `t/${qos}`, qos }))
    }
    await until("no record is left", () => waiting(a) === 0)
  })

  it("of a node that leaves keep their order and their time, also those of wills", async () => {
    const { a, b } = await startTwo()
    const reader = await b.connect(5)
    await reader.subscribe("t/#")
    const will = { topic: "$delayed/900/t/will", payload: Buffer.from(""), qos: 0, retain: false } as const
    const source = await a.connect(5, { will })
    const topics = Array.from({ length: 1_200 }, (_, number) => `t/${number}`)
    const packet = { cmd: "publish", payload: "", qos: 0, dup: false, retain: false } as const
    source.send(...topics.map((topic) => ({ ...packet, topic: `$delayed/600/${topic}` })))
    await source.ping()
    await until("only the store has the records", () => a.broker.services.delayed.first?.record === undefined)
    await Effect.runPromise(leave(a))
    assert.deepStrictEqual([waiting(a), waiting(b)], [0, 1_201])
    await reader.expectNothing()
    passTime(b.broker, 600)
    assert.deepStrictEqual(topicsOf(await reader.receivePublishes(1_200)), topics)
    assert.strictEqual(waiting(b), 1)
  })

  it("with QoS 2 wait for a silent successor, and survive if it gives them back before it responds", async () => {
    const { a, b } = await startTwo()
    await (await a.connect(5)).publish("$delayed/600/t", "once", { qos: 2 })
    const links = b.broker.clusteredNode?.links
    assert(links !== undefined)
    const send = links.send.bind(links)
    const responses: Array<Uint8Array> = []
    links.send = (peer, kind, body) => kind === FrameKind.DelayedAck ? responses.push(body) > 0 : send(peer, kind, body)
    const leaving = Effect.runFork(leave(a))
    await until("the successor has the message", () => responses.length > 0)
    leaving.interruptUnsafe()
    await cluster.kill("a")
    const [again] = await cluster.start("a")
    assert(again !== undefined)
    passTime(again.broker, 70)
    const before = responses.length
    await until("the sender still asks", () => responses.length > before + 1)
    await Effect.runPromise(leave(b))
    assert.deepStrictEqual([waiting(again), waiting(b)], [1, 0])
    assert.isFalse(again.broker.services.delayed.first?.isLeaving)
  })

  it("are not kept twice if the successor leaves while the sender is down", async () => {
    cluster = new BrokerCluster(withoutReplicas)
    const [a, b, c] = await cluster.start("a", "b", "c")
    await (await a.connect(5)).publish("$delayed/600/t", "once", { qos: 2 })
    const links = b.broker.clusteredNode?.links
    assert(links !== undefined)
    const send = links.send.bind(links)
    links.send = (peer, kind, body) => kind === FrameKind.DelayedAck || send(peer, kind, body)
    const leaving = Effect.runFork(leave(a))
    await until("the successor has the message", () => waiting(b) === 1)
    leaving.interruptUnsafe()
    await cluster.kill("a")
    assert.isEmpty(await Effect.runPromise(leave(b)))
    for (const { name } of [b, c]) await cluster.kill(name)
    const [sender, keeper] = await cluster.start("a", "c")
    await until("the sender has its response", () => waiting(sender) === 0)
    assert.strictEqual(waiting(keeper), 1)
  })

  it("are published once if the node crashes before it learns that they have arrived", async () => {
    const { a, b } = await startTwo()
    const reader = await b.connect(5)
    await reader.subscribe("t")
    await (await a.connect(5)).publish("$delayed/600/t", "once", { qos: 2 })
    const links = b.broker.clusteredNode?.links
    assert(links !== undefined)
    const send = links.send.bind(links)
    links.send = (peer, kind, body) => kind === FrameKind.DelayedAck || send(peer, kind, body)
    const leaving = Effect.runFork(leave(a))
    await until("the successor has the message", () => waiting(b) === 1)
    leaving.interruptUnsafe()
    await cluster.kill("a")
    passTime(b.broker, 600)
    await reader.receive("publish", { payload: "once" })
    const { journal } = b.broker.services
    await Effect.runPromise(awaitBatch(journal, journal.barrier()))
    await cluster.kill("b")
    const [first, second] = await cluster.start("a", "b")
    assert(first !== undefined && second !== undefined)
    await until("the sender has its response", () => waiting(first) === 0)
    assert.deepInclude(first.broker.counters, { delayed_handed_over_total: 1, delayed_published_total: 0 })
    assert.strictEqual(waiting(second), 0)
  })
})
