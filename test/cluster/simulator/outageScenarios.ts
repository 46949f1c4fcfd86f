// Scripted runs in which the shared database fails at a bad moment. scenarios.ts plays them.
import assert from "node:assert/strict"
import type { Client } from "./Client.ts"
import { databaseHost } from "./DatabaseServer.ts"
import type { Stage } from "./Stage.ts"

const payloads = ["1", "2", "3"]
const payloadsOf = ({ received }: Client) => received.map(({ payload }) => payload)

/** A member moves from c to a with unsent messages of its group. The move fails while a stores the session. */
const breakMove = async (stage: Stage, next: "a" | "b" | "c"): Promise<void> => {
  const { a, c, network, world } = stage
  const [member, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
  member.topicFilter = "$share/group/data"
  Object.assign(member, { terms: { ...member.terms, receiveMaximum: 1 }, workMillis: 2_000 })
  c.site.flags = { "shared.strategy": "sticky" }
  await stage.restart(c)
  await world.advance(15_000)
  await stage.visit(member, c)
  await stage.visit(publisher, c)
  for (const payload of payloads) publisher.publish("data", payload, 2)
  await world.advance(100)
  // A restored session also moves before it has given its messages back.
  c.broker.sessions.services.groups.takeBack = () => {}
  const { links, takeover, takeover: { onTransition } } = a.broker.clusteredNode
  takeover.onTransition = (_, __, event) => {
    if (event !== "complete") return
    takeover.onTransition = onTransition
    world.after(1_000, network.cut([["a", databaseHost]]))
    world.after(100, () => links.drop("c", "a fault"), a.process)
  }
  await stage.visit(member, a, 500)
  member.workMillis = 0
  await stage.visit(member, stage[next], 15_000)
  assert.deepEqual(payloadsOf(member).sort(), payloads)
}

/** All nodes stop, and c starts alone. So it knows the others only from its store. Returns the function that isolates c. */
const startAlone = async ({ a, b, c, machines, network, world }: Stage) => {
  for (const machine of machines) machine.stop(() => {})
  await world.advance(15_000)
  c.start()
  await world.advance(4_000)
  return () => network.cut([a.name, b.name, databaseHost].flatMap((name) => [[c.name, name], [name, c.name]]))
}

export const outageScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "HALF: a node that has started alone confirms no clean start without the database": async (stage) => {
    const client = stage.client()
    await stage.visit(client, stage.a)
    const isolate = await startAlone(stage)
    const heal = isolate()
    client.terms = { cleanStart: true, isDurable: false }
    await stage.visit(client, stage.c, 3_000)
    assert.ok(!client.isConnected)
    heal()
    await stage.visit(client, stage.c, 5_000)
    assert.ok(client.isConnected)
  },

  "HALF: a node that has started alone disconnects its clients when it loses the database": async (stage) => {
    const { c, world } = stage
    const isolate = await startAlone(stage)
    const client = stage.client()
    await stage.visit(client, c)
    isolate()
    await world.advance(10_000)
    assert.ok(client.isConnected)
    await world.advance(10_000)
    assert.ok(!client.isConnected)
  },

  ...Object.fromEntries((["a", "b", "c"] as const).map((next) => [
    `the copy of a broken move repeats no message of a group when its client goes to ${next}`,
    (stage: Stage) => breakMove(stage, next)
  ])),

  "nodes without a lease do not publish the wills of the node that adopts them": async (stage) => {
    const { a, b, c, network, world } = stage
    const device = stage.device()
    await stage.visit(device, a)
    const heal = network.cut(
      [b, c].flatMap(({ name }) => [a.name, databaseHost].flatMap((other) => [[name, other], [other, name]]))
    )
    await world.advance(30_000)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
    heal()
    await world.advance(15_000)
    assert.ok(device.isConnected)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "a will that no store has is published when the database is back": async (stage) => {
    const { a, database, world } = stage
    const start = database.server.stop()
    await world.advance(12_000)
    const device = stage.device()
    device.terms = { ...device.terms, cleanStart: true, isDurable: false }
    device.onAccepted = () => {}
    await stage.visit(device, a, 5_000)
    assert.ok(device.isConnected)
    a.losePower()
    await world.advance(90_000)
    start()
    await world.advance(60_000)
    assert.deepEqual(stage.statuses, ["offline", "offline"])
  },

  "a failed read ends its back-off when the database is back": async (stage) => {
    const { a, database, world } = stage
    const { journal, reads } = a.broker.services
    const start = database.server.stop()
    let isRead = false
    world.after(0, () => {
      journal.commits.force()
      reads.request({ session: 1, after: 0, limit: 1, reply: () => (isRead = true) })
    }, a.process)
    await world.advance(3_300)
    assert.ok(!isRead)
    start()
    await world.advance(300)
    assert.ok(isRead)
  },

  "a session that has moved returns its messages after a restart, once the database confirms it": async (stage) => {
    const { a, b, c, world } = stage
    const [slow, other, publisher] = ["sub0", "sub1", "pub0"].map((id) => stage.client(id))
    slow.topicFilter = other.topicFilter = "$share/group/data"
    Object.assign(slow, { terms: { ...slow.terms, receiveMaximum: 1 }, workMillis: 60_000 })
    a.site.flags = { "shared.strategy": "sticky" }
    await stage.restart(a)
    await world.advance(15_000)
    await stage.visit(slow, b)
    for (const client of [slow, publisher]) await stage.visit(client, a)
    for (const payload of payloads) publisher.publish("data", payload, 2)
    await stage.visit(other, c)
    assert.deepEqual(payloadsOf(other), [])
    await stage.restart(a)
    await world.advance(9_000)
    assert.deepEqual(payloadsOf(other), ["2", "3"])
  },

  "an outdated copy lets no message overtake those that the former node has": async (stage) => {
    const { a, b, c, database, world } = stage
    const [client, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    client.topicFilter = "data"
    await stage.visit(publisher, c)
    await stage.visit(client, a)
    const [former, { departures }] = [a, b].map(({ broker }) => broker.clusteredNode.takeover)
    // A later CONNECT leaves a copy on b, whose merge has to wait.
    const order = departures.order.bind(departures)
    let merge: () => void
    departures.order = (one) => merge = () => order(one)
    database.server.slowness.set(b.name, 40)
    await stage.visit(client, b, 0)
    while (b.broker.sessions.get(client.id) === undefined) await world.advance(1)
    // The former node keeps a message while the barrier of b is missing. The copy lacks that message.
    const copy = Object.assign(b.broker.sessions.get(client.id), { deliver: () => {} })
    const barrierPassed = former.departures.barrierPassed.bind(former.departures)
    former.departures.barrierPassed = (member, ...rest) => member === "b" || barrierPassed(member, ...rest)
    const { onTransition } = former
    former.onTransition = (_, __, event) => {
      if (event !== "detached") return
      former.onTransition = onTransition
      world.after(0, () => publisher.publish("data", "1", 1))
    }
    await stage.visit(client, c, 400)
    database.server.slowness.delete(b.name)
    delete copy.deliver
    publisher.publish("data", "2", 1)
    await world.advance(200)
    assert.deepEqual([client.isConnected, payloadsOf(client), copy.pending], [true, [], 1])
    world.after(0, () => merge(), b.process)
    await world.advance(5_000)
    assert.deepEqual([payloadsOf(client), b.broker.sessions.size], [["1", "2"], 0])
  },

  "no message overtakes one whose refusal still waits": async (stage) => {
    const { a, database, world } = stage
    const [subscriber, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    subscriber.topicFilter = "data"
    for (const client of [subscriber, publisher]) await stage.visit(client, a)
    const start = database.server.stop()
    publisher.publish("data", "1", 2)
    await world.advance(12_000)
    publisher.publish("data", "2", 2)
    await world.advance(100)
    // The store is back before the lease, for which the first PUBREC waits.
    const { journal } = a.broker.services
    let lacksLease = true
    Object.defineProperty(journal.lease, "hasLapsed", { get: () => lacksLease })
    start()
    await world.advance(3_000)
    assert.equal(journal.failing, null)
    publisher.publish("data", "3", 2)
    await world.advance(100)
    lacksLease = false
    await stage.visit(publisher, a, 15_000)
    assert.deepEqual(payloadsOf(subscriber), payloads)
  }
}
