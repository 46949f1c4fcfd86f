// A node keeps messages for a session that has moved without its knowledge. They must arrive once and in order. Three
// nodes have a network in memory and a disk each. A session is a list of its messages.
import { assert, describe, it } from "@effect/vitest"
import { nowhere } from "../../src/cluster/forward/Entry.ts"
import { outboxKind, positionKind } from "../../src/cluster/forward/outboxRecords.ts"
import { filledKind, forever, gapKind } from "../../src/cluster/forward/SessionGaps.ts"
import { ClusterRoutes } from "../../src/cluster/routes/ClusterRoutes.ts"
import { peerKind } from "../../src/cluster/routes/KnownMembers.ts"
import { type LocalRouter } from "../../src/cluster/routes/makeRouteParts.ts"
import { Counters } from "../../src/metrics/Counters.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../src/base/otp/Scheduler.ts"
import { noQueues } from "../../src/broker/router/Queues.ts"
import { type Forward, RouteLevel } from "../../src/broker/router/RemoteRoutes.ts"
import { Journal } from "../../src/store/Journal.ts"
import { currentRecord } from "../../src/store/migration/records/currentRecord.ts"
import { forwarderStubs } from "./forwarderStubs.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

type Disk = Map<string, Map<string, Uint8Array>>

const names = ["a", "b", "p"]

const messageOf = (qos: 1 | 2, payload: string, topic: string, now: number): Message =>
  Message.make({ topic, payload: Buffer.from(payload), qos, retain: false, publisher: "p", properties: null, now })

interface Session {
  readonly filters: Set<string>
  readonly got: Array<string>
}

class Node implements LocalRouter {
  readonly name: string
  readonly counters = new Counters()
  readonly queues = noQueues
  readonly disk: Disk
  readonly journal: Journal
  readonly cluster: ClusterRoutes
  readonly sessions = new Map<string, Session>()
  private tasks: Array<() => void> = []
  private readonly network: MemoryNetwork

  constructor(network: MemoryNetwork, name: string, epoch = 1, disk: Disk = new Map()) {
    this.network = network
    this.name = name
    this.disk = disk
    const scheduler = new Scheduler({ clock: () => network.now })
    this.journal = new Journal({ scheduler, counters: this.counters, enabled: true })
    const bus = network.node(name, epoch)
    this.cluster = new ClusterRoutes({
      ...forwarderStubs(() => network.now),
      sessions: { hasEnded: () => false, pinRecord: () => {}, mayLack: () => true },
      bus,
      journal: this.journal,
      topics: new TopicTable({ slots: 256 }),
      limits: {
        outboxMessages: 200_000,
        outboxBytes: 100_000_000,
        outboxWhenFull: "drop_oldest",
        forwardTimeoutMillis: 5_000,
        maxMessageBytes: 1_000_000
      },
      counts: this.counters,
      members: { status: (other) => names.includes(other) ? "alive" : undefined, present: names },
      strategy: "random",
      post: (task) => this.tasks.push(task),
      onDefect: (_, defect) => {
        throw defect
      }
    })
    const { cluster } = this
    bus.add(cluster, cluster.routes, cluster.forwarder, cluster.parts.filler, cluster.parts.gaps)
    const rows = (kind: string) => [...this.rows(kind)].sort(([one], [other]) => one < other ? -1 : 1)
    cluster.forwarder.restoreOutbox(rows(outboxKind).map(([key, value]) => ({ key, value })))
    for (const [key, value] of rows(positionKind)) cluster.forwarder.restorePosition(key, value)
    for (const [key, value] of rows(gapKind)) cluster.parts.gaps.restore(key, value)
    for (const [key] of rows(filledKind)) cluster.parts.filler.restore(key)
    for (const [key] of rows(peerKind)) cluster.members.expect(key)
    cluster.use(this)
  }

  rows(kind: string): Map<string, Uint8Array> {
    let rows = this.disk.get(kind)
    if (rows === undefined) this.disk.set(kind, rows = new Map())
    return rows
  }

  // --- the router --------------------------------------------------------------------------------------------------

  publishHere(message: Message): number {
    this.publishTo(message, new Set(this.sessions.keys()))
    return 0
  }

  readonly match = () => ({ forwardedRoutes: [] })
  readonly durableSubscribers = () => undefined

  publishTo({ payload, topic }: Message, clientIds: Pick<ReadonlySet<string>, "has">): void {
    const wildcard = `${topic.split("/")[0]}/#`
    for (const [clientId, { filters, got }] of this.sessions) {
      if (!(filters.has(topic) || filters.has(wildcard)) || !clientIds.has(clientId)) continue
      got.push(payload.toString())
      // A durable session records its deliveries in the same way.
      this.journal.putRecord("delivery", `${clientId} ${got.length}`, new Uint8Array(0))
    }
  }

  levelOf(filter: string): number {
    return [...this.sessions.values()].some(({ filters }) => filters.has(filter)) ? RouteLevel.Durable : 0
  }

  *filters(): Iterable<string> {
    for (const { filters } of this.sessions.values()) yield* filters
  }

  sharedGroups(): [] {
    return []
  }

  // --- what happens ------------------------------------------------------------------------------------------------

  subscribe(clientId: string, filter: string, got: Array<string> = []): void {
    const session = this.sessions.get(clientId) ?? { filters: new Set(), got }
    this.sessions.set(clientId, session)
    session.filters.add(filter)
    this.cluster.changed(filter)
  }

  publish(qos: 1 | 2, payload: string, topic = "t/x"): Forward | null {
    const { now } = this.network
    const message = messageOf(qos, payload, topic, now)
    this.publishHere(message)
    return this.cluster.publish(message, qos === 2).forward
  }

  turn(): void {
    const { tasks } = this
    this.tasks = []
    for (const task of tasks) task()
    this.journal.commits.park((changes) => {
      for (const { key, kind, value } of changes.records) {
        if (value === null) this.rows(kind).delete(key)
        else this.rows(kind).set(key, value)
      }
      this.journal.commits.batchCommitted()
    })
    this.journal.commits.run()
    this.journal.commits.unpark()
  }

  hears(filter: string, of: Node): boolean {
    const { routes } = this.cluster
    return routes.table.match(filter).nodes.includes(routes.numberOf(of.name))
  }
}

class Three {
  readonly network = new MemoryNetwork({ delayMillis: 2 })
  readonly a = new Node(this.network, "a")
  b = new Node(this.network, "b")
  p = new Node(this.network, "p")
  readonly joined: Array<Node> = []

  constructor() {
    this.network.connectAll()
    this.run()
  }

  get nodes(): ReadonlyArray<Node> {
    return [this.a, this.b, this.p, ...this.joined]
  }

  run(millis = 4_000): void {
    for (let passed = 0; passed < millis; passed += 20) {
      for (const node of this.nodes) node.turn()
      this.network.advance(20)
    }
  }

  restartP(): void {
    this.run(100)
    this.network.kill("p")
    this.p = new Node(this.network, "p", 2, this.p.disk)
  }

  /** Moves the session in one step. All nodes with a link to the former node have confirmed the move. */
  move(clientId: string, from: Node, to: Node): void {
    const session = from.sessions.get(clientId)
    if (session === undefined) throw new Error(`${clientId} is not at ${from.name}`)
    const known = to.sessions.get(clientId)
    if (known === undefined) to.sessions.set(clientId, { filters: new Set(session.filters), got: session.got })
    else known.got.push(...session.got)
    for (const filter of session.filters) to.cluster.changed(filter)
    this.run(40)
    to.cluster.parts.gaps.cameIn(clientId, known !== undefined, null)
    const passed = new Set(
      this.nodes.filter(({ name }) => this.network.nodes.get(from.name)?.peers.has(name)).map((one) => one.name)
    )
    from.cluster.parts.gaps.leaves(clientId, passed, to.name)
    from.sessions.delete(clientId)
    for (const filter of session.filters) from.cluster.changed(filter)
    this.run(40)
    from.cluster.parts.gaps.hasLeft(clientId, to.name)
    this.run(40)
  }

  /** Checks that all outboxes and disks are empty. */
  atRest(): void {
    this.run()
    for (const node of this.nodes) {
      node.journal.ticks.tick()
      node.turn()
      for (const name of names) {
        assert.strictEqual(node.cluster.forwarder.pendingFor(name).messages, 0, `${node.name} ${name}`)
      }
      assert.strictEqual(node.rows(outboxKind).size, 0, node.name)
      assert.strictEqual(node.rows(gapKind).size, 0, node.name)
      assert.strictEqual(node.cluster.parts.gaps.size, 0)
    }
  }
}

const packetSize = (payload: string): number => {
  const { end, start } = messageOf(2, payload, "t/x", 0)
  return end - start
}

const numbers = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, index) => String(from + index))

describe("a session that moves out of a node's sight", () => {
  it.each([
    ["a before b", ["a", "b"], false],
    ["b before a", ["b", "a"], false],
    ["a before b, after a restart", ["a", "b"], true],
    ["b before a, after a restart", ["b", "a"], true]
  ])("gets what that node kept for the one that it left: %s", (_, order, restart) => {
    const three = new Three()
    const { a, b, network } = three
    a.subscribe("s", "t/#")
    three.run()
    three.p.publish(1, "0")
    three.run(200)
    network.split(["p"], ["a", "b"])
    for (const number of numbers(1, 4)) three.p.publish(Number(number) % 2 === 0 ? 2 : 1, number, `t/${number}`)
    // Written to the outbox: their publishers are acknowledged.
    three.run(6_000)
    three.move("s", a, b)
    for (const number of numbers(5, 8)) three.p.publish(Number(number) % 2 === 0 ? 2 : 1, number, `t/${number}`)
    three.run(6_000)
    if (restart) three.restartP()
    for (const name of order) {
      network.connect("p", name)
      three.run(100)
      three.p.publish(1, `to ${name}`)
    }
    three.run()
    three.p.publish(2, "9")
    three.atRest()
    assert.deepStrictEqual(b.sessions.get("s")?.got, [...numbers(0, 8), ...order.map((name) => `to ${name}`), "9"])
  })

  it("other sessions with the same subscription get nothing twice", () => {
    const three = new Three()
    const { a, b, network, p } = three
    for (const [clientId, node] of [["s", a], ["u", a], ["v", b], ["w", p]] as const) node.subscribe(clientId, "t/#")
    three.run()
    network.split(["p"], ["a", "b"])
    for (const number of numbers(1, 5)) p.publish(2, number)
    three.move("s", a, b)
    for (const number of numbers(6, 9)) p.publish(2, number)
    network.connect("p", "a")
    network.connect("p", "b")
    three.run()
    p.publish(2, "10")
    three.atRest()
    for (const [clientId, node] of [["s", b], ["u", a], ["v", b], ["w", p]] as const) {
      assert.deepStrictEqual(node.sessions.get(clientId)?.got, numbers(1, 10), clientId)
    }
  })

  it("the session gets messages that reached its new node before it did", () => {
    const three = new Three()
    const { a, b, network, p } = three
    a.subscribe("s", "t/#")
    b.subscribe("v", "t/#")
    three.run()
    // Only the link to a is gone: b has all that comes while s is still at a.
    network.disconnect("p", "a")
    for (const number of numbers(1, 5)) p.publish(2, number)
    three.run(200)
    assert.deepStrictEqual(b.sessions.get("v")?.got, numbers(1, 5))
    three.move("s", a, b)
    for (const number of numbers(6, 9)) p.publish(2, number)
    three.run(200)
    network.connect("p", "a")
    three.atRest()
    assert.deepStrictEqual(b.sessions.get("v")?.got, numbers(1, 9))
    assert.deepStrictEqual([...b.sessions.get("s")?.got ?? []].sort(), numbers(1, 9))
  })

  it("the session does not get messages again that its former node could not acknowledge", () => {
    const three = new Three()
    const { a, b, network, p } = three
    a.subscribe("s", "t/#")
    three.run()
    for (const number of numbers(1, 3)) p.publish(2, number)
    p.turn()
    p.turn()
    network.advance(5)
    assert.deepStrictEqual(a.sessions.get("s")?.got, numbers(1, 3))
    network.split(["p"], ["a", "b"])
    assert.strictEqual(p.cluster.forwarder.pendingFor("a").messages, 3)
    for (const number of numbers(4, 6)) p.publish(2, number)
    three.move("s", a, b)
    network.connect("p", "b")
    three.run()
    network.connect("p", "a")
    three.atRest()
    assert.deepStrictEqual(b.sessions.get("s")?.got, numbers(1, 6))
  })

  it.each([false, true])("a gap that is told of again is not filled again (a restart between: %s)", (restart) => {
    const three = new Three()
    const { a, b, network } = three
    a.subscribe("s", "t/#")
    three.run()
    network.split(["p"], ["a", "b"])
    for (const number of numbers(1, 6)) three.p.publish(2, number)
    three.move("s", a, b)
    network.connect("p", "b")
    while (three.p.counters.forward_filled_total === 0) three.run(20)
    assert.strictEqual(b.cluster.parts.gaps.size, 1)
    network.disconnect("p", "b")
    three.run(100)
    if (restart) three.restartP()
    network.connect("p", "b")
    network.connect("p", "a")
    three.atRest()
    assert.deepStrictEqual(b.sessions.get("s")?.got, numbers(1, 6))
    network.disconnect("p", "b")
    network.connect("p", "b")
    three.atRest()
    assert.strictEqual(three.p.rows(filledKind).size, 0)
  })

  it("follows it over several nodes and back", () => {
    const three = new Three()
    const { a, b, network, p } = three
    a.subscribe("s", "t/#")
    b.subscribe("v", "t/#")
    three.run()
    network.split(["p"], ["a", "b"])
    for (const number of numbers(1, 3)) p.publish(2, number)
    three.move("s", a, b)
    for (const number of numbers(4, 6)) p.publish(2, number)
    three.move("s", b, a)
    for (const number of numbers(7, 9)) p.publish(2, number)
    network.connect("p", "a")
    network.connect("p", "b")
    three.run()
    three.move("s", a, p)
    three.atRest()
    assert.deepStrictEqual(p.sessions.get("s")?.got, numbers(1, 9))
    assert.deepStrictEqual(b.sessions.get("v")?.got, numbers(1, 9))
  })

  it("sessions from two former nodes get all messages that were kept for either", () => {
    const three = new Three()
    const { a, b, network, p } = three
    a.subscribe("s", "s/#")
    b.subscribe("v", "v/#")
    three.run()
    network.split(["p"], ["a", "b"])
    for (const number of numbers(1, 4)) p.publish(2, number, Number(number) % 2 === 0 ? "s/x" : "v/x")
    p.subscribe("s", "s/#")
    p.subscribe("v", "v/#")
    const here = { node: "p", after: nowhere, until: forever }
    const gapOf = (clientId: string, node: string) => ({
      id: clientId,
      origin: "p",
      clientId,
      stays: [{ node, after: nowhere, until: nowhere }, here]
    })
    p.cluster.parts.filler.fill("p", [gapOf("s", "a"), gapOf("v", "b")])
    three.run()
    assert.deepStrictEqual([...p.sessions.values()].map(({ got }) => got), [["2", "4"], ["1", "3"]])
  })

  it("outbox records of an earlier version go only to their original node", () => {
    const three = new Three()
    const { a, b, network } = three
    a.subscribe("s", "t/#")
    a.subscribe("u", "t/#")
    three.run()
    network.split(["p"], ["a", "b"])
    three.p.publish(2, "1")
    three.move("s", a, b)
    three.run(100)
    const rows = three.p.rows(outboxKind)
    for (const [key, stamped] of rows) {
      // Version 1 has no stamp, and no nodes before the packets: one node's name and their number.
      const value = stamped.subarray(0, -8)
      const at = value.length - packetSize("1") - 4
      const old = Buffer.concat([Buffer.from([1]), value.subarray(1, at - 2 - 4 - 1), value.subarray(at)])
      rows.set(key, currentRecord({ kind: outboxKind, key, value: old })!.value)
    }
    three.restartP()
    network.connect("p", "a")
    network.connect("p", "b")
    three.atRest()
    assert.deepStrictEqual([a.sessions.get("u")?.got, b.sessions.get("s")?.got], [["1"], []])
  })

  it("a session that was merged into another one has had what that one has had", () => {
    const three = new Three()
    const { a, b, network, p } = three
    a.subscribe("s", "t/#")
    three.run()
    network.split(["a"], ["b", "p"])
    p.publish(2, "1")
    b.subscribe("s", "t/#")
    three.run(200)
    p.publish(2, "2")
    three.run(200)
    network.connect("a", "b")
    three.run(200)
    three.move("s", a, b)
    network.connect("a", "p")
    three.atRest()
    assert.deepStrictEqual([...b.sessions.get("s")?.got ?? []].sort(), ["1", "2"])
  })

  it("many messages for many sessions, told of and copied part by part", () => {
    const three = new Three()
    const { a, b, network, p } = three
    for (let index = 0; index < 1_000; index++) a.subscribe(`s${index}`, index < 3 ? "t/#" : "u/#")
    three.run()
    network.split(["p"], ["a", "b"])
    for (let index = 0; index < 4_500; index++) p.publish(1, String(index), `t/${index % 1_000}`)
    for (let index = 0; index < 1_000; index++) {
      const clientId = `s${index}`
      const session = a.sessions.get(clientId)
      if (session !== undefined) b.sessions.set(clientId, session)
      b.cluster.parts.gaps.cameIn(clientId, false, null)
      a.cluster.parts.gaps.leaves(clientId, new Set(["b"]), "b")
      a.sessions.delete(clientId)
      a.cluster.parts.gaps.hasLeft(clientId, "b")
    }
    for (const node of [a, b]) for (const filter of ["t/#", "u/#"]) node.cluster.changed(filter)
    three.run(200)
    network.connect("p", "a")
    network.connect("p", "b")
    three.atRest()
    for (let index = 0; index < 3; index++) {
      assert.deepStrictEqual(b.sessions.get(`s${index}`)?.got, numbers(0, 4_499))
    }
    assert.deepStrictEqual(b.sessions.get("s3")?.got, [])
    assert.strictEqual(p.counters.forward_filled_total, 4_500)
  })
})

it.each([false, true])("a gap moves on with its session; restart: %s", (restart) => {
  const all = new Three()
  const { a, network, p } = all
  const c = new Node(network, "c")
  all.joined.push(c)
  for (const name of names) network.connect("c", name)
  a.subscribe("s", "t/#")
  all.b.subscribe("v", "t/#")
  all.run()
  network.split(["p"], ["a", "b", "c"])
  for (const number of numbers(1, 4)) p.publish(1, number)
  all.run(6_000)
  all.move("s", a, all.b)
  all.run(200)
  if (restart) {
    network.kill("b")
    all.b = new Node(network, "b", 2, all.b.disk)
    for (const id of ["s", "v"]) all.b.subscribe(id, "t/#")
    for (const name of ["a", "c"]) network.connect("b", name)
    all.run()
  }
  all.move("s", all.b, c)
  for (const name of ["a", "b", "c"]) network.connect("p", name)
  all.run(8_000)
  assert.deepStrictEqual(c.sessions.get("s")?.got, numbers(1, 4))
})
