// Scripted runs in which a member is away while the others restart, join, or keep its messages. scenarios.ts plays them.
import assert from "node:assert/strict"
import { clusterStatus } from "../../../src/manage/cluster/handlers.ts"
import type { Client } from "./Client.ts"
import { Machine } from "./Machine.ts"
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
  }
}
