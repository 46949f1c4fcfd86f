// Scripted runs in which a member is away while the others restart, join, or keep its messages. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import { nowhere } from "../../../src/cluster/forward/Entry.ts"
import { outboxKind } from "../../../src/cluster/forward/outboxRecords.ts"
import { outboxPageKind } from "../../../src/cluster/forward/Overflow.ts"
import { clusterStatus } from "../../../src/manage/cluster/handlers.ts"
import type { Client } from "./Client.ts"
import { Machine } from "./Machine.ts"
import { scaleDown } from "./platform.ts"
import type { Stage } from "./Stage.ts"
import { sleeper } from "./visits.ts"

const stop = ({ world }: Stage, ...machines: ReadonlyArray<Machine>): Promise<void> => {
  for (const machine of machines) machine.stop(() => {})
  return world.advance(4_000)
}

const start = ({ world }: Stage, ...machines: ReadonlyArray<Machine>): Promise<void> => {
  for (const machine of machines) machine.start()
  return world.advance(4_000)
}

/** Restarts all nodes with these settings. `forget_after` is as short as possible. */
const configure = async (stage: Stage, flags: Record<string, unknown> = {}): Promise<void> => {
  await stop(stage, ...stage.machines)
  stage.a.site.flags = { "cluster.forget_after": "1m", ...flags }
  await start(stage, ...stage.machines)
}

const remove = ({ world }: Stage, { broker, process }: Machine, { name }: Machine): Promise<void> => {
  world.after(0, () => assert.equal(broker.clusteredNode.membership.remove(name), undefined), process)
  return world.advance(2_000)
}

const publish = async (stage: Stage, machine: Machine, topic: string, payloads: ReadonlyArray<string>) => {
  const publisher = stage.client(`pub-${machine.name}`)
  publisher.terms = { cleanStart: true, isDurable: false }
  await stage.visit(publisher, machine)
  for (const payload of payloads) {
    publisher.publish(topic, payload, 1, false)
    await stage.world.advance(10)
  }
  await stage.world.advance(1_000)
  assert.equal(publisher.sent.filter(({ acknowledgedAt }) => acknowledgedAt < Infinity).length, payloads.length)
  publisher.leave("disconnect")
}

const receivedBy = ({ received }: Client) => received.map(({ payload }) => payload)
const statusOn = ({ broker }: Machine) => clusterStatus(broker, broker.clusteredNode)
const membersOn = (machine: Machine) => statusOn(machine).members.map(({ name, status }) => `${name} ${status}`).join()
const alertsOn = ({ broker }: Machine) =>
  Array.from(broker.services.log.alerts.active, ({ kind, subject }) => `${kind.name} ${subject}`)

const numbered = (count: number, from = 0) => Array.from({ length: count }, (_, at) => `${from + at}`)
const outboxOn = ({ broker }: Machine, { name }: Machine) => broker.clusteredNode.routes.forwarder.stream(name)
const storedOn = ({ disk }: Machine, kind = outboxKind) => disk.content.engine.records.get(kind)?.size ?? 0

/** c is dead, with a subscriber of "data". a keeps 200 messages for it, and a tenth of them in memory. */
const withLongOutbox = async (stage: Stage): Promise<Client> => {
  const { a, c } = stage
  scaleDown("outboxes")
  await configure(stage)
  const client = await sleeper(stage, c, "sub0", "data")
  c.kill()
  await stage.world.advance(10_000)
  await publish(stage, a, "data", numbered(200))
  assert.deepEqual([outboxOn(a, c).size, storedOn(a)], [200, 200])
  assert.equal(outboxOn(a, c).entriesAfter(nowhere, Infinity).length, 20)
  return client
}

/** An outbox of 100 messages gets a flood, and a few messages of another subscription before and after it. */
const flood = async (stage: Stage, policy: string) => {
  const { a, c } = stage
  scaleDown("outboxes")
  await configure(stage, { "cluster.outbox_messages": 100, "cluster.outbox_when_full": policy })
  const clients = [await sleeper(stage, c, "sub0", "data"), await sleeper(stage, c, "sub1", "rare")]
  await stop(stage, c)
  await publish(stage, a, "rare", numbered(3))
  await publish(stage, a, "data", numbered(300))
  await publish(stage, a, "rare", numbered(3, 3))
  await start(stage, c)
  for (const client of clients) await stage.visit(client, c, 3_000)
  const [many, few] = clients.map(receivedBy)
  assert.deepEqual(few, numbered(6))
  assert.deepEqual([many.length, a.broker.counters.forward_dropped_full_total], [94, 206])
  assert.ok(alertsOn(a).includes("outbox_full c"))
  return many
}

export const absenceScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "absence: a restarted node knows the stopped members, and since when they are away": async (stage) => {
    const { a, b, c, world } = stage
    await stop(stage, b, c)
    const { address, since } = statusOn(a).members[1]
    await world.advance(600_000)
    await stop(stage, a)
    await start(stage, a)
    assert.equal(membersOn(a), "a alive,b dead,c dead")
    assert.deepEqual([statusOn(a).majority, a.broker.clusteredNode.otherNodes.members()], [false, ["b", "c"]])
    await world.advance(15_000)
    const listed = statusOn(a).members[1]
    assert.ok(listed.address === address && Math.abs(listed.since - since) < 5_000)
    assert.deepEqual(alertsOn(a).sort(), ["member_stopped b", "member_stopped c"])
  },

  "absence: a member that was alive when this node crashed is listed at once, and is dead if it stays silent": async (
    stage
  ) => {
    const { a, machines, world } = stage
    await world.advance(2_000)
    for (const machine of machines) machine.kill()
    await start(stage, a)
    assert.equal(membersOn(a), "a alive,b suspect,c suspect")
    await world.advance(10_000)
    assert.equal(membersOn(a), "a alive,b dead,c dead")
  },

  "absence: a member with a store outlasts forget_after and restarts, with its messages": async (stage) => {
    const { a, b, c, world } = stage
    await configure(stage)
    const client = await sleeper(stage, c, "sub0", "data")
    c.kill()
    await publish(stage, a, "data", ["1"])
    await world.advance(70_000)
    await stage.restart(a)
    await world.advance(80_000)
    await publish(stage, b, "data", ["2"])
    assert.deepEqual([a, b].map(membersOn), ["a alive,b alive,c dead", "a alive,b alive,c dead"])
    await start(stage, c)
    await stage.visit(client, c)
    assert.deepEqual(receivedBy(client), ["1", "2"])
  },

  "absence: a member without a store is forgotten after forget_after": async (stage) => {
    const { a, b, c, world } = stage
    await configure(stage)
    await stop(stage, c)
    const { flags } = a.site
    a.site.flags = { ...flags, "store.durability": "memory" }
    await start(stage, c)
    a.site.flags = flags
    c.broker.clusteredNode.shareSettings(c.broker.currentSettings)
    await world.advance(1_000)
    c.kill()
    await world.advance(20_000)
    await stage.restart(a)
    await world.advance(50_000)
    assert.deepEqual([a, b].map(membersOn), ["a alive,b alive", "a alive,b alive"])
  },

  "absence: a node that was away during a removal does not bring the member back": async (stage) => {
    const { a, b, c, world } = stage
    await configure(stage)
    await sleeper(stage, c, "sub0", "data")
    await stop(stage, b, c)
    await remove(stage, a, c)
    await world.advance(70_000)
    await stage.restart(a)
    await start(stage, b)
    await world.advance(15_000)
    assert.deepEqual([a, b].map(membersOn), ["a alive,b alive", "a alive,b alive"])
    assert.ok(!alertsOn(b).includes("member_down c"))
  },

  "absence: an old removal does not end a member that has joined again": async (stage) => {
    const { a, b, c, world } = stage
    await stop(stage, c)
    await remove(stage, a, c)
    await stop(stage, a)
    await start(stage, c)
    const client = await sleeper(stage, c, "sub0", "data")
    await stop(stage, c)
    await publish(stage, b, "data", ["1"])
    await stop(stage, b)
    await start(stage, a, b)
    await world.advance(15_000)
    await publish(stage, a, "data", ["2"])
    assert.deepEqual([a, b].map(membersOn), ["a alive,b alive,c dead", "a alive,b alive,c dead"])
    await start(stage, c)
    await stage.visit(client, c)
    assert.deepEqual(receivedBy(client), ["1", "2"])
  },

  "absence: a new node keeps the messages of a member that its peers know only from their stores": async (stage) => {
    const { a, b, c } = stage
    const [client, worker] = [await sleeper(stage, c, "sub0", "data"), await sleeper(stage, c, "sub1", "$share/g/jobs")]
    await stop(stage, c, b, a)
    await start(stage, a, b)
    const d = new Machine("d", a.site)
    await start(stage, d)
    assert.match(membersOn(d), /c (dead|suspect),d alive$/)
    await publish(stage, d, "data", ["1"])
    await publish(stage, d, "jobs", ["job"])
    await stage.restart(d)
    await publish(stage, d, "data", ["2"])
    await start(stage, c)
    for (const one of [client, worker]) await stage.visit(one, c, 3_000)
    assert.deepEqual([client, worker].map(receivedBy), [["1", "2"], ["job"]])
  },

  "absence: a node keeps the messages of a member that got its first session while this node was stopped": async (
    stage
  ) => {
    const { a, b, c } = stage
    await stop(stage, a)
    const client = await sleeper(stage, c, "sub0", "data")
    await stop(stage, b, c)
    await start(stage, a)
    await publish(stage, a, "data", ["1"])
    await start(stage, b, c)
    await stage.visit(client, c, 3_000)
    assert.deepEqual([receivedBy(client), stage.history.givenUp], [["1"], []])
  },

  "absence: a new node that has reached no member names those that may lack its messages": async (stage) => {
    const { a, b, c, history, world } = stage
    await sleeper(stage, a, "sub0", "data")
    await sleeper(stage, c, "sub1", "data")
    await stop(stage, a, b, c)
    const [d, e] = [new Machine("d", a.site), new Machine("e", a.site)]
    await start(stage, d, e)
    await publish(stage, d, "data", ["1"])
    await start(stage, a, b)
    await world.advance(15_000)
    assert.deepEqual(history.givenUp.map(({ member, node }) => `${node} ${member}`).sort(), ["d a", "d c"])
  },

  "absence: after a restart it still names them, and a new node without messages names nobody": async (stage) => {
    const { a, b, c, history, world } = stage
    await sleeper(stage, a, "sub0", "data")
    await stop(stage, a, b, c)
    const [d, e] = [new Machine("d", a.site), new Machine("e", a.site)]
    await start(stage, d, e)
    await publish(stage, d, "data", ["1"])
    await stop(stage, d, e)
    await start(stage, d, e)
    await start(stage, a, b, c)
    await world.advance(15_000)
    assert.deepEqual(history.givenUp.map(({ member, node }) => `${node} ${member}`), ["d a"])
  },

  "absence: a node that has seen a member stop without sessions raises no alert on the word of a peer": async (
    stage
  ) => {
    const { a, b, c, history } = stage
    await stop(stage, b)
    await stop(stage, c)
    await stop(stage, a)
    await start(stage, a)
    await publish(stage, a, "data", ["1"])
    await start(stage, b)
    await start(stage, c)
    assert.deepEqual(history.givenUp, [])
  },

  "absence: it raises the alert if that member has run again since, and has got a session": async (stage) => {
    const { a, b, c, history } = stage
    await stop(stage, c)
    await stop(stage, a)
    await start(stage, c)
    await sleeper(stage, c, "sub0", "data")
    await stop(stage, b, c)
    await start(stage, a)
    await publish(stage, a, "data", ["1"])
    await start(stage, b)
    assert.deepEqual(history.givenUp.map(({ member, node }) => `${node} ${member}`), ["a c"])
  },

  "absence: a session that begins just after an older node has joined raises no alert": async (stage) => {
    const { a, history, world } = stage
    await publish(stage, a, "data", ["1"])
    const d = new Machine("d", a.site)
    d.process.clockError = -60_000
    d.start()
    while (d.broker === undefined) await world.advance(0.5)
    await sleeper(stage, d, "sub0", "data")
    assert.deepEqual(history.givenUp, [])
  },

  "absence: a member does not bring back a retained message that was deleted longer than forget_after ago": async (
    stage
  ) => {
    const { a, c, world } = stage
    await configure(stage)
    const client = stage.client()
    await stage.visit(client, a)
    client.publish("status", "old", 1, true)
    await world.advance(1_000)
    await stop(stage, c)
    client.publish("status", "", 1, true)
    await world.advance(90_000)
    await start(stage, c)
    await world.advance(60_000)
    assert.deepEqual(stage.statuses, ["undefined", "undefined", "undefined"])
  },

  "long outbox: it arrives in order after a restart, while new messages keep coming": async (stage) => {
    const { a, c, world } = stage
    const client = await withLongOutbox(stage)
    await stage.restart(a)
    assert.deepEqual([outboxOn(a, c).size, outboxOn(a, c).entriesAfter(nowhere, Infinity).length], [200, 20])
    world.after(1_200, () => c.start())
    world.after(4_000, () => client.connect(c.name))
    await publish(stage, a, "data", numbered(600, 200))
    assert.deepEqual([receivedBy(client), storedOn(a)], [numbered(800), 0])
    assert.equal(storedOn(a, outboxPageKind), 0)
    // The last messages have not gone through the disk.
    assert.ok(a.broker.counters.forward_stored_total < 400)
  },

  "long outbox: a start reads only its ends, and a lost record of a page loses no message": async (stage) => {
    const { a, c, world } = stage
    const client = await withLongOutbox(stage)
    const { engine } = a.disk.content
    const pages = engine.records.get(outboxPageKind)
    pages.delete([...pages.keys()][10])
    const readRecords = engine.readRecords.bind(engine)
    let read = 0
    engine.readRecords = (kind, ...more) =>
      Effect.tap(readRecords(kind, ...more), (rows) => Effect.sync(() => read += kind === outboxKind ? rows.length : 0))
    await stage.restart(a)
    assert.ok(read > 20 && read < 100, `${read} rows`)
    await start(stage, c)
    await world.advance(2_000)
    await stage.visit(client, c, 3_000)
    assert.deepEqual([receivedBy(client), storedOn(a)], [numbered(200), 0])
  },

  "long outbox: crashes of both nodes during its delivery lose and repeat nothing": async (stage) => {
    const { a, c, world } = stage
    const client = await withLongOutbox(stage)
    c.disk.slowness = 40
    c.start()
    for (const [machine, left] of [[a, 150], [c, 70]] as const) {
      while (outboxOn(a, c).size > left) await world.advance(5)
      await stage.restart(machine)
    }
    await world.advance(10_000)
    await stage.visit(client, c, 5_000)
    assert.deepEqual([receivedBy(client), storedOn(a)], [numbered(200), 0])
  },

  "long outbox: a client that gets a new session gets all of it": async (stage) => {
    const { a, b, c, world } = stage
    const client = await withLongOutbox(stage)
    await world.advance(30_000)
    await stage.visit(client, b, 10_000)
    assert.deepEqual([receivedBy(client), outboxOn(a, c).size], [numbered(200), 200])
  },

  "long outbox: a session that has moved during a split gets all of it, however slow the disk is": async (stage) => {
    const { a, b, c, network, world } = stage
    scaleDown("outboxes")
    await configure(stage)
    const client = await sleeper(stage, c, "sub0", "data")
    const heal = network.cut([["a", "b"], ["b", "a"], ["a", "c"], ["c", "a"]])
    await world.advance(15_000)
    await publish(stage, a, "data", numbered(200))
    await stage.visit(client, b, 3_000)
    a.disk.slowness = 400
    heal()
    await world.advance(90_000)
    assert.deepEqual([receivedBy(client), storedOn(a)], [numbered(200), 0])
  },

  "long outbox: a removal delivers all of it": async (stage) => {
    const { a, b, c, world } = stage
    await withLongOutbox(stage)
    const other = Object.assign(stage.client("sub1"), { topicFilter: "data" })
    other.terms = { cleanStart: true, isDurable: false }
    await stage.visit(other, b)
    world.after(0, () => a.broker.clusteredNode.routes.parts.redelivery.request([c.name]), a.process)
    await world.advance(5_000)
    await remove(stage, a, c)
    assert.deepEqual([receivedBy(other), storedOn(a), a.broker.counters.forward_dropped_removed_total], [
      numbered(200),
      0,
      0
    ])
  },

  "long outbox: a removal counts and deletes all of it, also across a crash": async (stage) => {
    const { a, b, c, world } = stage
    await withLongOutbox(stage)
    a.disk.slowness = 400
    await remove(stage, b, c)
    assert.ok(a.broker.counters.forward_dropped_removed_total === 200 && storedOn(a) > 0)
    a.disk.slowness = 0
    await stage.restart(a)
    await world.advance(15_000)
    assert.deepEqual([storedOn(a), membersOn(a)], [0, "a alive,b alive"])
  },

  "long outbox: a flood pushes out its own oldest messages": async (stage) => {
    assert.deepEqual(await flood(stage, "drop_oldest"), numbered(94, 206))
  },

  "long outbox: with drop_newest, a flood loses its later messages": async (stage) => {
    assert.ok((await flood(stage, "drop_newest")).every((payload) => Number(payload) < 97))
  }
}
