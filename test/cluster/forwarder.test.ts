// The forwarders of two nodes, on a network in memory and with disks that lose uncommitted changes. No fault may lose
// an acknowledged message, repeat one with QoS 2, or change the order of a publisher.
import { describe, it } from "@effect/vitest"
import { noGroupKeys, type Target, toRoutes } from "../../src/cluster/forward/Entry.ts"
import { type ForwardCounts, Forwarder } from "../../src/cluster/forward/Forwarder.ts"
import { packetAt } from "../../src/cluster/forward/forwardFrames.ts"
import { outboxKey, outboxKind, parseOutboxKey, positionKind } from "../../src/cluster/forward/outboxRecords.ts"
import type { StreamLimits } from "../../src/cluster/forward/PeerStream.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { Shape } from "../../src/mqtt/publishLayout.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { Forward, RouteLevel } from "../../src/broker/router/RemoteRoutes.ts"
import type { Changes } from "../../src/store/Engine.ts"
import { Journal } from "../../src/store/Journal.ts"
import { assert } from "../support/quickAssert.ts"
import { forwarderStubs } from "./forwarderStubs.ts"
import { MemoryNetwork, type MemoryNode } from "./MemoryBus.ts"

const randomOf = (seed: number) => (below: number): number => {
  seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
  return Math.floor(seed / 0x1_0000_0000 * below)
}

const noCounts = (): ForwardCounts => ({
  forward_sent_total: 0,
  forward_resent_total: 0,
  forward_stored_total: 0,
  forward_dropped_qos0_total: 0,
  forward_dropped_full_total: 0,
  forward_dropped_dead_total: 0,
  forward_dropped_too_long_total: 0,
  forward_received_total: 0,
  forward_duplicates_total: 0,
  forward_nobody_total: 0
})

const limits: StreamLimits = {
  outboxMessages: 1_000,
  outboxBytes: 10_000_000,
  outboxWhenFull: "drop_oldest",
  forwardTimeoutMillis: 2_000,
  maxMessageBytes: 1_000_000
}

/** The data that survives a crash: kind → key → value. */
type Disk = Map<string, Map<string, Uint8Array>>

const made = (qos: 0 | 1 | 2, payload: string, now: number): Message =>
  Message.make({
    topic: "t/x",
    payload: Buffer.from(payload),
    qos,
    retain: false,
    publisher: "p",
    properties: null,
    now
  })

class Node {
  readonly bus: MemoryNode
  readonly journal: Journal
  readonly forwarder: Forwarder
  readonly counts = noCounts()
  readonly disk: Disk
  /** The messages for sessions in memory, in the order of delivery. */
  readonly got: Array<string> = []
  private readonly scheduler: Scheduler
  private readonly network: MemoryNetwork
  private readonly topics = new TopicTable({ slots: 256 })
  flushDue = false
  durable: boolean
  private delivered: number

  constructor(
    network: MemoryNetwork,
    name: string,
    epoch: number,
    options: { readonly disk?: Disk; readonly limits?: Partial<StreamLimits>; readonly durable?: boolean } = {}
  ) {
    this.network = network
    this.disk = options.disk ?? new Map()
    this.durable = options.durable ?? options.disk !== undefined
    this.scheduler = new Scheduler({ clock: () => network.now })
    this.journal = new Journal({
      scheduler: this.scheduler,
      counters: new Counters(),
      enabled: options.disk !== undefined
    })
    this.bus = network.node(name, epoch)
    this.delivered = this.rows("delivered").size
    this.forwarder = new Forwarder({
      ...forwarderStubs(() => network.now),
      bus: this.bus,
      journal: this.journal,
      topics: this.topics,
      limits: { ...limits, ...options.limits },
      counts: this.counts,
      deliver: (message, target) => {
        const line = `${message.publisher} ${message.qos} ${message.payload.toString()} ${target.groups.join()}`
          .trimEnd()
        if (line.includes("poison")) throw new Error("poison")
        this.got.push(line)
        if (this.durable && message.qos > 0) {
          this.journal.putRecord("delivered", String(this.delivered++).padStart(9, "0"), Buffer.from(line))
        }
        return null
      },
      giveBack: () => null,
      onDefect: ({ topic }, defect) => this.got.push(`${topic}: ${defect}`),
      wake: () => (this.flushDue = true)
    })
    this.bus.add(this.forwarder)
    const sorted = (kind: string) => [...this.rows(kind)].sort(([a], [b]) => a < b ? -1 : 1)
    assert.strictEqual(this.forwarder.restoreOutbox(sorted(outboxKind).map(([key, value]) => ({ key, value }))), 0)
    for (const [key, value] of sorted(positionKind)) this.forwarder.restorePosition(key, value)
  }

  rows(kind: string): Map<string, Uint8Array> {
    let rows = this.disk.get(kind)
    if (rows === undefined) this.disk.set(kind, rows = new Map())
    return rows
  }

  get deliveredLines(): ReadonlyArray<string> {
    return [...this.rows("delivered")].sort(([a], [b]) => a < b ? -1 : 1).map(([, value]) =>
      Buffer.from(value).toString()
    )
  }

  /** Commits all changes. */
  commit(): void {
    this.journal.commits.park((changes) => {
      this.apply(changes)
      this.journal.commits.batchCommitted()
    })
    this.journal.commits.run()
    if (this.flushDue) this.forwarder.flush()
    this.flushDue = false
  }

  turn(): void {
    if (this.flushDue) this.forwarder.flush()
    this.flushDue = false
  }

  publish(peer: string, qos: 0 | 1 | 2, payload: string, level: RouteLevel = RouteLevel.Durable): Forward {
    return this.hand(peer, made(qos, payload, this.network.now), level)
  }

  /** The messages arrive in one chunk, as from a client. */
  publishTogether(peer: string, each: ReadonlyArray<readonly [qos: 0 | 1 | 2, payload: string]>): Array<Forward> {
    const { now } = this.network
    const chunk = Buffer.concat(each.map(([qos, payload]) => {
      const { buffer, end, start } = made(qos, payload, now)
      return buffer.subarray(start, end)
    }))
    let at = 0
    return each.map(() => {
      const message = packetAt(chunk, at, chunk.length, Shape.Version5, "p", now, 0, this.topics)
      at = message.end
      return this.hand(peer, message, RouteLevel.Durable)
    })
  }

  private hand(peer: string, message: Message, level: RouteLevel): Forward {
    const forward = new Forward()
    const stream = this.forwarder.stream(peer)
    if (message.qos > 0) {
      const sequence = this.forwarder.nextSequence()
      const storeFirst = message.qos === 2
      const kept = { message, target: toRoutes, level, sequence, recipients: undefined, forward: null, storeFirst }
      return this.forwarder.keep(stream, kept) ?? forward
    }
    this.forwarder.bestEffort(stream, message, toRoutes)
    return forward
  }

  isDone(forward: Forward): boolean {
    return forward.settled && forward.batch <= this.journal.committed
  }

  close(): void {
    this.scheduler.close()
  }

  private apply(changes: Changes): void {
    for (const { key, kind, value } of changes.records) {
      if (value === null) this.rows(kind).delete(key)
      else this.rows(kind).set(key, value)
    }
  }
}

/** Runs until nothing changes any more. */
const settle = (network: MemoryNetwork, ...nodes: ReadonlyArray<Node>): void => {
  for (let round = 0; round < 40; round++) {
    for (const node of nodes) {
      node.turn()
      node.commit()
    }
    network.advance(150)
  }
}

const pair = (options: { readonly disk?: boolean; readonly limits?: Partial<StreamLimits> } = {}) => {
  const network = new MemoryNetwork({ delayMillis: 2 })
  const disk = () => options.disk === true ? { disk: new Map() } : {}
  const a = new Node(network, "a", 1, { ...disk(), ...options.limits === undefined ? {} : { limits: options.limits } })
  const b = new Node(network, "b", 1, disk())
  network.connect("a", "b")
  network.advance(10)
  return { network, a, b }
}

describe("Forwarder", () => {
  it("hands messages on as they came, in order, and is told when the peer has them", () => {
    const { a, b, network } = pair()
    const forwards = [a.publish("b", 1, "1"), a.publish("b", 0, "2"), a.publish("b", 2, "3")]
    assert.deepStrictEqual(forwards.map(({ open }) => open), [1, 0, 1])
    let woken = 0
    forwards[0]?.wait({ wake: () => void woken++ })
    a.turn()
    network.advance(2)
    assert.deepStrictEqual(b.got, ["p 1 1", "p 0 2", "p 2 3"])
    assert.strictEqual(forwards[0]?.settled, false)
    settle(network, a, b)
    assert.isTrue(forwards.every(({ settled }) => settled))
    assert.strictEqual(woken, 1)
    assert.strictEqual(a.forwarder.stream("b").size, 0)
    assert.strictEqual(a.forwarder.stream("b").byteSize, 0)
  })

  it("messages that came in one behind the other go as one, wait for one response and are taken as one", () => {
    const { a, b, network } = pair()
    const forwards = a.publishTogether("b", [[1, "1"], [1, "2"], [2, "3"], [0, "4"], [0, "5"], [1, "6"]])
    assert.deepStrictEqual(forwards.slice(0, 3).map((one) => one === forwards[0]), [true, true, true])
    assert.notStrictEqual(forwards[5], forwards[0])
    assert.strictEqual(a.forwarder.stream("b").size, 4)
    a.turn()
    a.publish("b", 1, "7")
    assert.strictEqual(a.forwarder.stream("b").size, 5)
    settle(network, a, b)
    assert.deepStrictEqual(b.got, ["p 1 1", "p 1 2", "p 2 3", "p 0 4", "p 0 5", "p 1 6", "p 1 7"])
    assert.strictEqual(a.counts.forward_sent_total, 7)
    assert.deepStrictEqual([a.forwarder.stream("b").size, a.forwarder.stream("b").byteSize], [0, 0])
    assert.isTrue(forwards[0]?.settled)
    const stored = pair({ disk: true })
    const kept = stored.a.publishTogether("b", [[1, "1"], [2, "2"], [2, "3"], [1, "4"], [1, "5"]])
    assert.strictEqual(new Set(kept).size, 4)
    stored.network.kill("b")
    stored.network.advance(3_000)
    stored.a.commit()
    stored.network.kill("a")
    const again = new Node(stored.network, "a", 2, { disk: stored.a.disk })
    assert.strictEqual(again.forwarder.stream("b").size, 5)
    const late = new Node(stored.network, "b", 2)
    stored.network.connect("a", "b")
    settle(stored.network, again, late)
    assert.deepStrictEqual(late.got, ["p 1 1", "p 2 2", "p 2 3", "p 1 4", "p 1 5"])
  })

  it("one that the peer cannot deliver costs neither those behind it nor the link", () => {
    const { a, b, network } = pair({ disk: true })
    const forwards = a.publishTogether("b", [[1, "1"], [1, "poison"], [1, "2"]])
    settle(network, a, b)
    assert.deepStrictEqual(b.got, ["p 1 1", "t/x: Error: poison", "p 1 2"])
    assert.isTrue(forwards.every((forward) => a.isDone(forward)))
    assert.isTrue(a.bus.peers.has("b"))
  })

  it("the acknowledgement waits for the batch that the peer's deliveries are in", () => {
    const { a, b, network } = pair({ disk: true })
    const forward = a.publish("b", 1, "1")
    a.turn()
    network.advance(10)
    b.turn()
    network.advance(200)
    assert.deepStrictEqual(b.got, ["p 1 1"])
    assert.isFalse(forward.settled)
    b.commit()
    network.advance(10)
    assert.isTrue(forward.settled)
    assert.deepStrictEqual([...b.rows(positionKind).keys()], ["a"])
    assert.strictEqual(a.rows(outboxKind).size, 0)
  })

  it("sends again after a reconnect what the peer has not got, and only that", () => {
    const { a, b, network } = pair()
    a.publish("b", 1, "1")
    a.turn()
    network.advance(10)
    a.publish("b", 1, "2")
    a.turn()
    network.disconnect("a", "b")
    a.publish("b", 1, "3")
    a.publish("b", 0, "lost")
    a.turn()
    assert.strictEqual(a.counts.forward_dropped_qos0_total, 1)
    network.connect("a", "b")
    settle(network, a, b)
    assert.deepStrictEqual(b.got, ["p 1 1", "p 1 2", "p 1 3"])
    assert.deepStrictEqual([a.counts.forward_resent_total, b.counts.forward_duplicates_total], [1, 0])
  })

  it("a peer that has taken a message and not acknowledged it does not take it again, not even after its restart", () => {
    const { a, b, network } = pair({ disk: true })
    a.publish("b", 2, "1")
    a.commit()
    network.advance(10)
    assert.deepStrictEqual(b.got, ["p 2 1"])
    // The acknowledgement is lost.
    network.stall("a", "b")
    b.commit()
    network.kill("b")
    const again = new Node(network, "b", 2, { disk: b.disk })
    network.connect("a", "b")
    settle(network, a, again)
    assert.deepStrictEqual(again.deliveredLines, ["p 2 1"])
    assert.deepStrictEqual(again.got, [])
    assert.strictEqual(a.forwarder.stream("b").size, 0)
  })

  it("messages for a silent peer are stored, acknowledged, and sent when it is back", () => {
    const { a, b, network } = pair({ disk: true })
    network.stall("a", "b")
    const owed = a.publish("b", 1, "owed")
    const assured = a.publish("b", 1, "assured", RouteLevel.Assured)
    a.turn()
    network.advance(290)
    assert.deepStrictEqual([owed.settled, assured.settled], [false, false])
    network.advance(110)
    assert.deepStrictEqual([owed.settled, assured.settled], [true, true])
    assert.isFalse(a.isDone(owed))
    a.commit()
    assert.isTrue(a.isDone(owed))
    assert.strictEqual(a.rows(outboxKind).size, 1)
    network.kill("a")
    const again = new Node(network, "a", 2, { disk: a.disk })
    again.publish("b", 1, "later")
    network.connect("a", "b")
    settle(network, again, b)
    assert.deepStrictEqual(b.deliveredLines, ["p 1 owed", "p 1 later"])
    assert.strictEqual(again.rows(outboxKind).size, 0)
  })

  it("a peer whose link is broken holds up publishers for a fifth of a second, and later ones not at all", () => {
    const { a, b, network } = pair({ disk: true })
    const first = a.publish("b", 1, "1")
    const assured = a.publish("b", 1, "2", RouteLevel.Assured)
    network.disconnect("a", "b")
    network.advance(100)
    assert.deepStrictEqual([first.settled, assured.settled], [false, false])
    network.advance(200)
    assert.deepStrictEqual([first.settled, assured.settled], [true, true])
    const later = a.publish("b", 1, "3")
    assert.isTrue(later.settled)
    assert.isFalse(a.isDone(later))
    a.commit()
    assert.isTrue(a.isDone(later))
    network.connect("a", "b")
    settle(network, a, b)
    assert.deepStrictEqual(b.got, ["p 1 1", "p 1 2", "p 1 3"])
    network.stall("a", "b")
    const waiting = a.publish("b", 1, "4")
    network.advance(290)
    assert.isFalse(waiting.settled)
  })

  it("a silent peer slows publishers down once its outbox is half full", () => {
    const { a, network } = pair({ disk: true })
    network.stall("a", "b")
    a.publish("b", 1, "first")
    network.advance(400)
    const forwards = Array.from({ length: 500 }, () => a.publish("b", 1, "more"))
    network.advance(1_900)
    assert.deepStrictEqual([forwards[490]?.settled, forwards[499]?.settled], [true, false])
    network.advance(300)
    assert.isTrue(forwards[499]?.settled)
  })

  it("keeps only messages for durable sessions of a dead member, and none for a forgotten one", () => {
    const { a, network } = pair({ disk: true })
    network.disconnect("a", "b")
    const forwards = [a.publish("b", 1, "1"), a.publish("b", 1, "2", RouteLevel.Assured)]
    a.forwarder.memberChanged("b", "dead")
    forwards.push(a.publish("b", 1, "3", RouteLevel.Assured), a.publish("b", 1, "4"))
    network.advance(100)
    a.commit()
    assert.deepStrictEqual(forwards.map((forward) => a.isDone(forward)), [true, true, true, true])
    assert.strictEqual(a.counts.forward_dropped_dead_total, 2)
    assert.strictEqual(a.rows(outboxKind).size, 2)
    a.forwarder.memberChanged("b", "forgotten")
    settle(network, a)
    a.journal.ticks.tick()
    a.commit()
    assert.strictEqual(a.rows(outboxKind).size, 0)
    assert.strictEqual(a.forwarder.stream("b").size, 0)
  })

  it("news of a death costs nothing while the link is up, and counts once it is down", () => {
    const { a, b, network } = pair({ disk: true })
    a.forwarder.memberChanged("b", "dead")
    const there = a.publish("b", 1, "1", RouteLevel.Assured)
    settle(network, a, b)
    assert.deepStrictEqual(b.got, ["p 1 1"])
    assert.isTrue(a.isDone(there))
    network.stall("a", "b")
    const under = a.publish("b", 1, "2", RouteLevel.Assured)
    a.turn()
    network.disconnect("a", "b")
    const after = a.publish("b", 1, "3", RouteLevel.Assured)
    assert.deepStrictEqual([under, after].map((forward) => a.isDone(forward)), [true, true])
    assert.strictEqual(a.counts.forward_dropped_dead_total, 2)
  })

  it("the outbox has its bounds, and says when it is full", () => {
    for (const policy of ["drop_oldest", "drop_newest"] as const) {
      const { a, b, network } = pair({ disk: true, limits: { outboxMessages: 3, outboxWhenFull: policy } })
      network.disconnect("a", "b")
      for (const payload of ["1", "2", "3", "4", "5"]) a.publish("b", 1, payload)
      assert.strictEqual(a.counts.forward_dropped_full_total, 2)
      network.advance(3_000)
      network.connect("a", "b")
      settle(network, a, b)
      const kept = policy === "drop_oldest" ? ["3", "4", "5"] : ["1", "2", "3"]
      assert.deepStrictEqual(b.got, kept.map((payload) => `p 1 ${payload}`))
    }
    const { a, network } = pair({ limits: { outboxBytes: 1_000 } })
    network.disconnect("a", "b")
    for (let index = 0; index < 100; index++) a.publish("b", 1, "x".repeat(100))
    assert.isAtMost(a.forwarder.stream("b").byteSize, 1_000)
    assert.isAbove(a.forwarder.stream("b").size, 1)
  })

  it("a clock that was set back does not make new messages look old", () => {
    const network = new MemoryNetwork({ delayMillis: 2 })
    const b = new Node(network, "b", 1)
    const before = new Node(network, "a", 9)
    network.connect("a", "b")
    before.publish("b", 1, "1")
    settle(network, before, b)
    network.kill("a")
    const after = new Node(network, "a", 4, { disk: new Map() })
    after.publish("b", 1, "2")
    after.publish("b", 2, "3")
    network.connect("a", "b")
    after.publish("b", 1, "4")
    settle(network, after, b)
    assert.deepStrictEqual(b.got, ["p 1 1", "p 1 2", "p 2 3", "p 1 4"])
    after.journal.ticks.tick()
    after.commit()
    assert.strictEqual(after.rows(outboxKind).size, 0)
  })

  it("groups, expiry and publisher travel with the message, spans instead of times", () => {
    const network = new MemoryNetwork({ delayMillis: 2 })
    const a = new Node(network, "a", 1)
    const topics = new TopicTable()
    let seen: { message: Message; target: Target } | undefined
    const bus = network.node("b", 1)
    const journal = new Journal({
      scheduler: new Scheduler({ clock: () => 0 }),
      counters: new Counters(),
      enabled: false
    })
    bus.add(
      new Forwarder({
        ...forwarderStubs(() => network.now - 600_000),
        bus,
        journal,
        topics,
        limits,
        counts: noCounts(),
        deliver: (message, target) => {
          seen = { message, target }
          return null
        },
        giveBack: () => null,
        onDefect: () => {},
        wake: () => {}
      })
    )
    network.connect("a", "b")
    network.advance(10)
    const message = Message.make({
      topic: "t/é",
      payload: Buffer.from("x"),
      qos: 1,
      retain: true,
      publisher: "pé",
      properties: { messageExpiryInterval: 60, userProperties: [["a", "b"]] } as never,
      now: network.now - 5_000
    })
    const target = { routes: false, groups: ["$share/g/t/+", "$queue/#"], hops: 2 }
    a.forwarder.bestEffort(a.forwarder.stream("b"), message, target)
    a.turn()
    network.advance(10)
    assert.deepStrictEqual(seen?.target, target)
    assert.strictEqual(seen?.message.topic, "t/é")
    assert.strictEqual(seen?.message.publisher, "pé")
    assert.strictEqual(seen?.message.retain, true)
    assert.strictEqual(seen?.message.properties?.messageExpiryInterval, 60)
    const left = (seen?.message.expiresAt ?? 0) - (network.now - 600_000)
    assert.isAtMost(Math.abs(left - 55_000), 20)
    a.forwarder.bestEffort(a.forwarder.stream("b"), message, { ...toRoutes, groups: noGroupKeys })
    a.turn()
    network.advance(10)
    assert.deepStrictEqual(seen?.target, toRoutes)
  })

  it("keys of the outbox are read as they were written and sort by position, whatever the peer is called", () => {
    const keys = [[1, 255], [1, 256], [2, 1], [1_700_000_000_000, 3]].map(([epoch = 0, sequence = 0]) => {
      const position = { epoch, sequence }
      const key = outboxKey("a b 00 \n", position)
      assert.deepStrictEqual(parseOutboxKey(key), { peer: "a b 00 \n", position })
      return key
    })
    assert.deepStrictEqual([...keys].sort(), keys)
    assert.isUndefined(parseOutboxKey("x"))
  })

  it("links that break, congest and stall, crashes of both nodes: nothing acknowledged lost, QoS 2 once, in order (300 runs)", () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = randomOf(seed)
      const network = new MemoryNetwork({ seed, delayMillis: 2, jitterMillis: 20, queueBytes: 20_000 })
      let [a, b] = [new Node(network, "a", 1, { disk: new Map() }), new Node(network, "b", 1, { disk: new Map() })]
      network.connect("a", "b")
      let epoch = 1
      let number = 0
      /** The unacknowledged messages of the publisher, in order. */
      let pending: Array<{ readonly qos: 1 | 2; readonly payload: string; forward: Forward; batch: number }> = []
      const acknowledged: Array<string> = []
      const publish = (qos: 1 | 2, payload: string) => {
        const forward = a.publish("b", qos, payload)
        // The packet identifier of QoS 2, in the same batch.
        const batch = qos === 2 ? a.journal.putRecord("awaiting", payload, new Uint8Array(1)) : 0
        return { qos, payload, forward, batch }
      }
      const hear = () => {
        while (pending[0] !== undefined && a.isDone(pending[0].forward) && pending[0].batch <= a.journal.committed) {
          acknowledged.push(`p ${pending[0].qos} ${pending[0].payload}`)
          pending.shift()
        }
      }
      for (let step = 0; step < 250; step++) {
        switch (random(16)) {
          case 0:
            network.disconnect("a", "b")
            break
          case 1:
          case 2:
            network.connect("a", "b")
            break
          case 3:
            network.congest(random(2) === 0 ? "a" : "b", random(2) === 0 ? "a" : "b", random(3) === 0)
            break
          case 4:
            if (random(5) > 0) break
            hear()
            network.kill("a")
            a.close()
            a = new Node(network, "a", ++epoch, { disk: a.disk })
            // The publisher comes back and sends again what was not acknowledged.
            pending = pending.flatMap((one) => {
              if (one.qos === 2 && a.rows("awaiting").has(one.payload)) {
                acknowledged.push(`p ${one.qos} ${one.payload}`)
                return []
              }
              return [publish(one.qos, one.payload)]
            })
            break
          case 5:
            if (random(5) > 0) break
            network.kill("b")
            b.close()
            b = new Node(network, "b", ++epoch, { disk: b.disk })
            break
          case 6:
            network.advance(random(2) === 0 ? 300 : 2_500)
            hear()
            break
          case 7:
            if (random(4) === 0) {
              a.forwarder.memberChanged("b", network.nodes.get("a")?.peers.has("b") === true ? "alive" : "dead")
            }
            break
          case 8:
            b.commit()
            break
          case 9:
            a.commit()
            hear()
            break
          case 10:
            a.turn()
            b.turn()
            network.advance(random(30))
            hear()
            break
          default:
            if (pending.length >= 40) break
            if (random(2) === 0) {
              pending.push(publish(random(2) === 0 ? 1 : 2, String(++number).padStart(5, "0")))
            } else {
              const each = Array.from(
                { length: 2 + random(4) },
                () => [random(4) === 0 ? 2 : 1, String(++number).padStart(5, "0")] as const
              )
              for (const [index, forward] of a.publishTogether("b", each).entries()) {
                const [qos, payload] = each[index] ?? [1, ""]
                const batch = qos === 2 ? a.journal.putRecord("awaiting", payload, new Uint8Array(1)) : 0
                pending.push({ qos, payload, forward, batch })
              }
            }
        }
      }
      for (const [one, other] of [["a", "b"], ["b", "a"]] as const) network.congest(one, other, false)
      network.connect("a", "b")
      a.forwarder.memberChanged("b", "alive")
      settle(network, a, b)
      hear()
      assert.deepStrictEqual(pending, [], `seed ${seed}`)
      const lines = b.deliveredLines
      const once = new Set(lines)
      for (const line of acknowledged) assert.isTrue(once.has(line), `seed ${seed}: lost ${line}`)
      const exactly = lines.filter((line) => line.startsWith("p 2"))
      assert.strictEqual(new Set(exactly).size, exactly.length, `seed ${seed}: QoS 2 twice`)
      assert.deepStrictEqual(exactly, [...exactly].sort(), `seed ${seed}: order of QoS 2`)
      // After a crash, a QoS 1 message may arrive twice. The first arrivals are in order.
      const first = [...new Set(lines.filter((line) => line.startsWith("p 1")))]
      assert.deepStrictEqual(first, [...first].sort(), `seed ${seed}: order of QoS 1`)
      a.journal.ticks.tick()
      a.commit()
      assert.strictEqual(a.rows(outboxKind).size, 0, `seed ${seed}: outbox`)
      a.close()
      b.close()
    }
  })
})
