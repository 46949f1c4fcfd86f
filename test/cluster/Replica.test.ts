// Retained messages on every node: the latest one wins, despite faults of the network and the clocks.
import { assert, describe, it } from "@effect/vitest"
import { HybridClock } from "../../src/cluster/HybridClock.ts"
import { type LocalRetainer, RetainedReplica, retainedTimeKind } from "../../src/cluster/replicas/RetainedReplica.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import type { Changes } from "../../src/store/Engine.ts"
import { Journal } from "../../src/store/Journal.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

/** Longer than the clocks of the nodes differ. */
const rememberMillis = 1_200_000

/** Takes everything at once, as the real one does a turn later. */
class Kept implements LocalRetainer {
  readonly messages = new Map<string, Message>()
  replica: RetainedReplica | undefined = undefined
  get(topic: string): Message | undefined {
    return this.messages.get(topic)
  }
  storeAccepted(message: Message): boolean {
    this.replica?.taken(message)
    if (message.payloadLength === 0) this.messages.delete(message.topic)
    else this.messages.set(message.topic, message)
    return true
  }
  toString(): string {
    return [...this.messages].map(([topic, { payload, publisher }]) => `${topic}=${payload}(${publisher})`).sort().join(
      " "
    )
  }
}

class Node {
  readonly kept = new Kept()
  keepsTombstones = false
  isUnsettled = false
  dropped = 0
  readonly name: string
  readonly records: Map<string, Uint8Array>
  readonly replica: RetainedReplica
  private readonly network: MemoryNetwork
  private readonly ahead: number

  constructor(network: MemoryNetwork, name: string, ahead = 0, before?: Node, epoch = 1) {
    this.network = network
    this.name = name
    this.ahead = ahead
    this.records = new Map(before?.records)
    const now = () => network.now + ahead
    const scheduler = new Scheduler({ clock: now, onDefect: (defect) => assert.fail(String(defect)) })
    const journal = new Journal({ scheduler, counters: new Counters(), enabled: true })
    const park = () =>
      journal.commits.park(({ records }: Changes) => {
        for (const { key, value } of records) {
          if (value === null) this.records.delete(key)
          else this.records.set(key, value)
        }
        journal.commits.batchCommitted()
        park()
      })
    park()
    const bus = network.node(name, epoch)
    this.replica = new RetainedReplica({
      bus,
      retainer: this.kept,
      journal,
      topics: new TopicTable({ slots: 64, maximumBytes: 256 }),
      clock: new HybridClock(now),
      now,
      digestMillis: 10_000,
      rememberMillis,
      keepsTombstones: () => this.keepsTombstones,
      isUnsettled: () => this.isUnsettled,
      onDropped: () => this.dropped++,
      wake: () => {}
    })
    this.kept.replica = this.replica
    if (before !== undefined) {
      for (const [topic, message] of before.kept.messages) this.kept.messages.set(topic, message)
      journal.commits.run()
      for (const [topic, value] of before.records) this.replica.restore(topic, value)
    }
    bus.add(this.replica)
    this.flushJournal = () => journal.commits.run()
  }

  readonly flushJournal: () => void

  publish(topic: string, payload: string): void {
    this.kept.storeAccepted(Message.make({
      topic,
      payload: Buffer.from(payload),
      qos: 1,
      retain: true,
      publisher: this.name,
      properties: null,
      now: this.network.now + this.ahead
    }))
    this.flushJournal()
  }
}

const alike = (nodes: ReadonlyArray<Node>): void => {
  for (const node of nodes) {
    assert.strictEqual(String(node.kept), String(nodes[0]?.kept), node.name)
    assert.deepStrictEqual(node.replica.timestamps.digest, nodes[0]?.replica.timestamps.digest)
  }
}

const keysOf = ({ timestamps }): number => timestamps.byKey.reduce((sum, bucket) => sum + bucket.size, 0)

describe("RetainedReplica", () => {
  it("a message retained on one node is on all, and a deletion too", () => {
    const network = new MemoryNetwork()
    const nodes = ["a", "b", "c"].map((name) => new Node(network, name))
    const [a, b, c] = nodes
    network.connectAll()
    a?.publish("t", "1")
    network.advance(200)
    assert.strictEqual(String(c?.kept), "t=1(a)")
    b?.publish("t", "2")
    network.advance(200)
    assert.strictEqual(String(a?.kept), "t=2(b)")
    c?.publish("t", "")
    network.advance(200)
    for (const node of nodes) assert.strictEqual(String(node.kept), "")
    alike(nodes)
  })

  it("the later message wins, even if the clocks differ by ten minutes", () => {
    const network = new MemoryNetwork()
    const ahead = new Node(network, "a", 600_000)
    const behind = new Node(network, "b", 0)
    network.connectAll()
    ahead.publish("t", "first")
    network.advance(200)
    behind.publish("t", "second")
    network.advance(200)
    assert.strictEqual(String(ahead.kept), "t=second(b)")
    alike([ahead, behind])
  })

  it("a node that was offline gets all changes and restores nothing deleted, also after a restart", () => {
    const network = new MemoryNetwork()
    const a = new Node(network, "a")
    let b = new Node(network, "b")
    network.connectAll()
    for (let index = 0; index < 1_000; index++) a.publish(`t/${index}`, "old")
    network.advance(500)
    alike([a, b])
    const before = b
    network.kill("b")
    for (let index = 0; index < 1_000; index += 2) a.publish(`t/${index}`, index % 4 === 0 ? "" : "new")
    network.advance(60_000)
    b = new Node(network, "b", 0, before, 2)
    network.connectAll()
    network.advance(1_000)
    assert.strictEqual(a.kept.messages.size, 750)
    alike([a, b])
  })

  it("a congested peer later gets the latest message of each topic", () => {
    const network = new MemoryNetwork()
    const a = new Node(network, "a")
    const b = new Node(network, "b")
    network.connectAll()
    network.advance(200)
    network.congest("a", "b", true)
    for (let index = 0; index < 100; index++) a.publish(`t/${index % 10}`, `${index}`)
    network.advance(300)
    assert.strictEqual(b.kept.messages.size, 0)
    network.congest("a", "b", false)
    network.advance(300)
    alike([a, b])
    assert.strictEqual(b.kept.get("t/3")?.payload.toString(), "93")
  })

  it("deletions are forgotten after their time, on all nodes and in the store", () => {
    const network = new MemoryNetwork()
    const nodes = ["a", "b"].map((name) => new Node(network, name))
    network.connectAll()
    nodes[0]?.publish("t", "1")
    nodes[0]?.publish("t", "")
    network.advance(rememberMillis - 100_000)
    for (const { replica } of nodes) assert.strictEqual(keysOf(replica), 1)
    network.advance(200_000)
    for (const node of nodes) {
      assert.strictEqual(keysOf(node.replica), 0)
      node.flushJournal()
      assert.strictEqual(node.records.size, 0)
    }
    assert.strictEqual(retainedTimeKind, "cluster_retained")
  })

  it("old deletions stay for an absent member up to a limit, and the others are counted", () => {
    const network = new MemoryNetwork()
    const node = Object.assign(new Node(network, "a"), { isUnsettled: true })
    Object.assign(node.replica, { maxForAbsent: 3 })
    for (const topic of "vwxyz") for (const payload of ["1", ""]) node.publish(topic, payload)
    network.advance(rememberMillis + 100_000)
    assert.deepStrictEqual([keysOf(node.replica), node.dropped], [3, 2])
  })

  it("a worker gets the deletions of an absence of any length", () => {
    const network = new MemoryNetwork()
    const nodes = ["a", "b"].map((name) => Object.assign(new Node(network, name), { keepsTombstones: true }))
    for (const node of nodes) node.publish("t", "1")
    network.advance(100)
    nodes[0]?.publish("t", "")
    network.advance(rememberMillis + 100_000)
    network.connectAll()
    network.advance(1_000)
    assert.deepStrictEqual(nodes.map(({ kept }) => kept.messages.size), [0, 0])
  })

  it.each([1, 2, 3, 4, 5])("all nodes are equal in the end, after random events (%i)", (seed) => {
    const network = new MemoryNetwork({ seed, delayMillis: 20, jitterMillis: 200, queueBytes: 20_000 })
    const names = ["a", "b", "c", "d"]
    const nodes = names.map((name, index) => new Node(network, name, index * 200_000 - 300_000))
    network.connectAll()
    const some = <A>(list: ReadonlyArray<A>): A => {
      const one = list[Math.floor(network.random() * list.length)]
      if (one === undefined) throw new Error()
      return one
    }
    let epoch = 1
    for (let step = 0; step < 400; step++) {
      const node = some(nodes)
      const dice = network.random()
      if (dice < 0.8) node.publish(`t/${Math.floor(network.random() * 40)}`, dice < 0.2 ? "" : `${step}`)
      else if (dice < 0.9) network.disconnect(node.name, some(names.filter((name) => name !== node.name)))
      else if (dice < 0.97) network.connect(node.name, some(names.filter((name) => name !== node.name)))
      else {
        node.flushJournal()
        network.kill(node.name)
        const at = nodes.indexOf(node)
        nodes[at] = new Node(network, node.name, at * 200_000 - 300_000, node, ++epoch)
      }
      network.advance(Math.floor(network.random() * 100))
    }
    network.connectAll()
    network.advance(60_000)
    alike(nodes)
    assert.isAbove(nodes[0]?.kept.messages.size ?? 0, 5)
  })
})
