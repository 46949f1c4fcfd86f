// Scripted runs in which a node is lost, and the replica of its store is adopted. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import { noChanges } from "../../../src/store/Engine.ts"
import { readStoredMember, storedMemberRecord } from "../../../src/store/workers/storedMember.ts"
import { expectResumed, loseC, send, sleeper, statesOn } from "./adoptionScenarios.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"
import { Process } from "./World.ts"

// The replicas form a ring: a gives its own to b, b to c, and c to a.

const remove = async ({ world }: Stage, on: Machine, name: string, options = {}) => {
  let outcome
  on.remove(name, options, (result) => outcome = result)
  for (let waits = 0; outcome === undefined && waits < 100; waits++) await world.advance(200)
  await world.advance(2_000)
  return outcome
}

const heldBy = ({ disk }: Machine) => Array.from(disk.replicas.values(), ({ mark }) => mark?.owner).sort()

const lossesOn = (...machines: ReadonlyArray<Machine>) =>
  machines.flatMap(({ broker }) => broker.services.log.alerts.active.map(({ kind }) => kind.name))
    .filter((name) => name.endsWith("_lost"))

/** Lets time pass, and fails if the node gets a link or lets a client in before its replica is adopted. */
const awaitSuccessor = async ({ b, c, world }: Stage, millis = 30_000) => {
  for (const end = world.now + millis; c.broker === undefined || statesOn(b).length === 0; await world.advance(20)) {
    assert.ok(world.now < end, "the node does not start")
    assert.ok(c.broker === undefined || statesOn(b).includes("c done"))
  }
  await world.advance(2_000)
  assert.equal(c.broker.clusteredNode.links.peers.size, 2)
}

export const replicaScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "replica: a removal on any node recovers the sessions, and its dry run changes nothing": async (stage) => {
    const { a, b } = stage
    const { client, payloads } = await loseC(stage)
    const { lost_sessions, messages, replicas: [plan] } = await remove(stage, b, "c", { dry_run: true })
    assert.deepEqual([plan.host, plan.currency, plan.sessions, plan.queued_messages], ["a", "current", 1, 10])
    assert.deepEqual([messages, lost_sessions.count, statesOn(a), heldBy(a)], [10, 0, [], ["b", "c"]])
    assert.equal((await remove(stage, b, "c")).delivered, 10)
    assert.deepEqual([statesOn(b), heldBy(a), lossesOn(a, b)], [["c done"], ["b"], []])
    await expectResumed(stage, client, b, payloads)
  },

  "replica: a removal is refused while the holder is absent, also after a restart": async (stage) => {
    const { a, b, world } = stage
    const { client, payloads } = await loseC(stage)
    const later = await send(stage, b, client, "later")
    a.kill()
    await world.advance(12_000)
    assert.match((await remove(stage, b, "c")).message, /its replica may be on a/)
    await stage.restart(b)
    await world.advance(12_000)
    assert.match((await remove(stage, b, "c")).message, /its replica may be on a/)
    a.start()
    await world.advance(5_000)
    assert.equal((await remove(stage, b, "c")).replicas[0].currency, "unproven")
    await expectResumed(stage, client, b, [...payloads, ...later])
  },

  "replica: one whose owner was removed without it can still be adopted": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, c)
    const payloads = await send(stage, a, client, "m")
    for (const machine of [a, c]) machine.kill()
    await world.advance(12_000)
    assert.deepEqual((await remove(stage, b, "c", { discard: true })).lost_sessions, { count: 1, client_ids: ["sub0"] })
    a.start()
    await world.advance(5_000)
    await remove(stage, b, "c")
    await expectResumed(stage, client, b, payloads)
  },

  "replica: discard deletes it": async (stage) => {
    const { a, b } = stage
    await loseC(stage)
    assert.deepEqual((await remove(stage, b, "c", { discard: true })).lost_sessions, { count: 1, client_ids: ["sub0"] })
    assert.deepEqual([statesOn(a), heldBy(a)], [[], ["b"]])
  },

  "replica: one that is behind is adopted, and the operator is told": async (stage) => {
    const { a, b, c, network, world } = stage
    const client = await sleeper(stage, c)
    const payloads = await send(stage, b, client, "early")
    const heal = network.cut([["a", "c"], ["c", "a"]])
    await send(stage, b, client, "lost")
    c.losePower()
    heal()
    await world.advance(12_000)
    assert.equal((await remove(stage, b, "c")).replicas[0].currency, "behind")
    assert.ok(lossesOn(a).includes("member_data_lost"))
    await expectResumed(stage, client, b, payloads)
  },

  "replica: of two, the newer one is adopted, and both are deleted": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, c)
    a.kill()
    await world.advance(35_000)
    const payloads = await send(stage, b, client, "m")
    c.losePower()
    a.start()
    await world.advance(12_000)
    assert.equal((await remove(stage, a, "c")).replicas[0].host, "b")
    assert.deepEqual([heldBy(a), heldBy(b), a.disk.setAside.size], [["b"], ["a"], 0])
    await expectResumed(stage, client, a, payloads)
  },

  "replica: its adoption goes on after a crash of the holder": async (stage) => {
    const { a, b, world } = stage
    const { client, payloads } = await loseC(stage)
    a.onRecovery = () => {
      a.onRecovery = () => {}
      world.after(world.spread(1, 600), () => a.kill())
    }
    await remove(stage, b, "c")
    a.start()
    await world.advance(20_000)
    assert.deepEqual([statesOn(b), heldBy(a)], [["c done"], ["b"]])
    await expectResumed(stage, client, b, payloads)
  },

  "replica: a node with an empty disk joins after the adoption, without a command": async (stage) => {
    const { a, b, c } = stage
    const { client, payloads } = await loseC(stage)
    c.replaceDisk()
    c.start()
    await awaitSuccessor(stage)
    await expectResumed(stage, client, c, payloads)
    assert.deepEqual(lossesOn(a, b, c), [])
  },

  "replica: a session that moves to a node in the moment of its loss is resumed": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, b)
    const payloads = await send(stage, a, client, "m")
    const { takeover } = b.broker.clusteredNode
    takeover.onTransition = () => {
      takeover.onTransition = () => {}
      world.after(world.between(0, 6), () => c.losePower())
    }
    await stage.visit(client, c, 8_000)
    c.replaceDisk()
    c.start()
    await awaitSuccessor(stage)
    await expectResumed(stage, client, c, payloads)
  },

  "replica: a node with an empty disk waits for a holder that starts later": async (stage) => {
    const { a, b, c, world } = stage
    const { client, payloads } = await loseC(stage)
    const later = await send(stage, b, client, "later")
    for (const machine of [a, b]) machine.kill()
    c.replaceDisk()
    for (const machine of [b, c]) machine.start()
    world.after(15_000, () => a.start())
    await world.advance(3_000)
    await awaitSuccessor(stage, 45_000)
    await expectResumed(stage, client, c, [...payloads, ...later])
  },

  "replica: a node with an empty disk joins if the holder stays away": async (stage) => {
    const { a, c, world } = stage
    await loseC(stage)
    a.kill()
    c.replaceDisk()
    c.start()
    await world.advance(45_000)
    assert.deepEqual([...c.broker.clusteredNode.links.peers.keys()], ["b"])
    a.start()
    await world.advance(20_000)
    assert.deepEqual([c.broker.clusteredNode.links.peers.size, a.disk.setAside.size, statesOn(a)], [2, 1, []])
  },

  "replica: a second process with the name of a running member starts no adoption": async (stage) => {
    const { a, b, c, world } = stage
    const { gate } = a.broker.clusteredNode
    const store = JSON.stringify({ ...JSON.parse(c.broker.clusteredNode.gate.claim), store: "c 1", since: 1 })
    assert.equal(gate.objection({ name: "c", epoch: 1, store }), undefined)
    await world.advance(10_000)
    assert.deepEqual(statesOn(b), [])
  },

  "replica: a node with a disk snapshot sets that aside, and joins after the adoption": async (stage) => {
    const { c } = stage
    const snapshot = c.disk.clone()
    const { client, payloads } = await loseC(stage)
    c.disk = snapshot
    c.start()
    await awaitSuccessor(stage)
    assert.equal(c.setAside.length, 1)
    await expectResumed(stage, client, c, payloads)
  },

  "replica: a node with a disk snapshot goes on waiting when the holder falls silent": async (stage) => {
    const { a, b, c, world } = stage
    const snapshot = c.disk.clone()
    const { client, payloads } = await loseC(stage)
    a.process.frozen = []
    c.disk = snapshot
    c.start()
    await world.advance(20_000)
    assert.ok(!b.broker.clusteredNode.links.peers.has("c"))
    world.thaw(a.process)
    await awaitSuccessor(stage)
    await expectResumed(stage, client, c, payloads)
  },

  ...Object.fromEntries(
    Object.entries({
      "cut off from it": ({ network }: Stage) => void network.cut([["a", "c"], ["c", "a"]]),
      "frozen": ({ a }: Stage) => void (a.process.frozen = [])
    }).map((
      [how, silence]
    ) => [`replica: a crashed node joins within seconds if its holder is ${how}`, async (stage: Stage) => {
      const { b, c, world } = stage
      await sleeper(stage, c)
      assert.equal(c.broker.clusteredNode.storeReplicas.replicaOf("c").holder, "a")
      silence(stage)
      await stage.restart(c)
      await world.advance(8_000)
      assert.deepEqual([b.broker.clusteredNode.links.peers.has("c"), c.broker.clusteredNode.gate.closedBecause], [
        true,
        undefined
      ])
    }])
  ),

  "replica: a disk snapshot is recognized although the links of the former process have not ended": async (stage) => {
    const { a, c, world } = stage
    const snapshot = c.disk.clone()
    const client = await sleeper(stage, c)
    const payloads = await send(stage, a, client, "m")
    c.losePower()
    c.disk = snapshot
    // The sockets of the former process get no reset.
    c.process = new Process("c")
    await world.advance(2_000)
    c.start()
    await awaitSuccessor(stage)
    await expectResumed(stage, client, c, payloads)
  },

  ...Object.fromEntries(
    Object.entries({ running: { since: "restored" }, stopped: { chosen: "restored" } }).map((
      [how, mark]
    ) => [`replica: the restored backup of a ${how} node wins against it`, async (stage: Stage) => {
      const { a, c, world } = stage
      const backup = c.disk.clone()
      await loseC(stage)
      const member = Effect.runSync(readStoredMember(backup.content.engine))
      Effect.runSync(backup.content.write({ ...noChanges, records: [storedMemberRecord({ ...member, ...mark })] }, 1))
      c.disk = backup
      c.start()
      await world.advance(8_000)
      assert.deepEqual([c.broker.clusteredNode.links.peers.size, a.disk.setAside.size, statesOn(a)], [2, 1, []])
    }])
  )
}
