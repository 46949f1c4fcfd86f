// Scripted runs in which nodes stop and start while clients want their sessions. scenarios.ts plays them.
import assert from "node:assert/strict"
import type { Machine } from "./Machine.ts"
import { userProperty } from "./packets.ts"
import type { Stage } from "./Stage.ts"
import { responseTo, sleeper } from "./visits.ts"

const restartTimeoutMillis = 300_000

const stop = ({ world }: Stage, ...machines: ReadonlyArray<Machine>): Promise<void> => {
  for (const machine of machines) machine.stop(() => {})
  return world.advance(4_000)
}

const start = ({ world }: Stage, ...machines: ReadonlyArray<Machine>): Promise<void> => {
  for (const machine of machines) machine.start()
  return world.advance(4_000)
}

export const restartScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "the peers follow a step of the clock before a publisher can move to them": async ({ a, b, world }) => {
    const timeOf = ({ broker }: Machine) => broker.clusteredNode.time.now()
    // At least one of the steps falls between two ticks.
    for (const clockError of [60_000, 120_000, 180_000]) {
      a.process.clockError = clockError
      let timestamp = Infinity
      world.after(0, () => (timestamp = timeOf(a)), a.process)
      await world.advance(30)
      assert.ok(timeOf(b) >= timestamp)
    }
  },

  "a node with a slow clock that restarts during a split keeps the later connection": async (stage) => {
    const { a, b, network, world } = stage
    b.process.clockError = 120_000
    stage.waitAfterCrash(false)
    await world.advance(1_000)
    const heal = network.cut([["a", "b"], ["b", "a"], ["a", "c"], ["c", "a"]])
    await stage.restart(a)
    const device = stage.device()
    await stage.visit(device, b, 8_000)
    await stage.visit(device, a, 8_000)
    heal()
    await world.advance(20_000)
    assert.ok(device.isConnected)
    assert.deepEqual(stage.statuses, ["online", "online", "online"])
  },

  "the final outcome of a receipt arrives, although its node stops while it holds the outcome back": async (stage) => {
    const { a, b, c, network, world } = stage
    const gate = await sleeper(stage, c, "gate0", "commands")
    const operator = Object.assign(stage.client("operator0"), { topicFilter: "outcomes" })
    await stage.visit(operator, a)
    operator.publish("commands", "open", 1, false, userProperty("emqttd-receipt", "outcomes"))
    await world.advance(100)
    await stage.visit(operator, b, 2_000)
    a.stop(() => {})
    await world.advance(2_000)
    await stage.visit(gate, c)
    const heal = network.cut([["a", "b"]])
    a.start()
    // The start waits 1 s for the silent peer. Then the node learns the outcome, and holds its own messages back.
    await world.advance(1_150)
    a.stop(() => {})
    await world.advance(10_000)
    heal()
    a.start()
    await world.advance(10_000)
    assert.equal(gate.received.length, 1)
    assert.ok(operator.received.some(({ payload }) => JSON.parse(payload).is_final))
  },

  "a receipt becomes final when the node of its receiver is removed": async (stage) => {
    const { a, c, world } = stage
    await sleeper(stage, c, "gate0", "commands")
    const operator = Object.assign(stage.client("operator0"), { topicFilter: "outcomes" })
    await stage.visit(operator, a)
    operator.publish("commands", "open", 1, false, userProperty("emqttd-receipt", "outcomes"))
    await world.advance(1_000)
    c.kill()
    await world.advance(10_000)
    world.after(0, () => a.broker.clusteredNode.membership.remove(c.name), a.process)
    await world.advance(60_000)
    const { is_final, reasons } = JSON.parse(operator.received.at(-1).payload)
    assert.deepEqual({ is_final, reasons }, { is_final: true, reasons: { unreported: 1 } })
  },

  "restart: only the clients of the stopped node wait": async (stage) => {
    const { a, b, c } = stage
    const [own, other] = [await sleeper(stage, a), await sleeper(stage, b, "sub1")]
    await stop(stage, a)
    assert.equal(await responseTo(stage, own, b, 100), "refused")
    assert.equal(await responseTo(stage, other, c, 100), "resumed")
    assert.equal(await responseTo(stage, stage.client("sub2"), c, 100), "new")
    await start(stage, a)
    assert.equal(await responseTo(stage, own, b), "resumed")
  },

  "restart: a client that waits for a stopped node does not count as locked out": async (stage) => {
    const { a, b, history } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a)
    for (let attempt = 0; attempt < 12; attempt++) assert.equal(await responseTo(stage, client, b, 5_000), "refused")
    assert.deepEqual(new Set(history.alerts.map(({ alert }) => alert.kind.name)), new Set(["member_stopped"]))
  },

  "restart: neither does a client whose node has stopped while the others were stopped": async (stage) => {
    const { a, b, c, history } = stage
    const client = await sleeper(stage, a)
    for (const machine of [b, c, a]) await stop(stage, machine)
    for (const machine of [b, c]) await start(stage, machine)
    for (let attempt = 0; attempt < 8; attempt++) assert.equal(await responseTo(stage, client, b, 11_000), "refused")
    const kinds = history.alerts.flatMap(({ alert, until }) => until === Infinity ? alert.kind.name : [])
    assert.deepEqual(new Set(kinds), new Set(["member_stopped"]))
  },

  "restart: a node that gets a link in its last moment does not count as crashed": async (stage) => {
    const { a, b, c, world } = stage
    c.leave([], () => {})
    await world.advance(4_000)
    const client = await sleeper(stage, a)
    await stop(stage, b)
    const { awaited } = a.broker.clusteredNode.reconciler
    awaited.stop()
    // The node ends before it has read the first frames of its peer.
    awaited.receive = () => {}
    await start(stage, b)
    a.kill()
    await world.advance(40_000)
    assert.equal(await responseTo(stage, client, b), "refused")
  },

  "restart: a node that restarts needs a peer with the list of a stopped node": async (stage) => {
    const { a, b, c } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a, b)
    await start(stage, b)
    assert.equal(await responseTo(stage, client, b), "refused")
    assert.equal(await responseTo(stage, stage.client("sub1"), b), "new")
    await stop(stage, c)
    await start(stage, c)
    assert.equal(await responseTo(stage, stage.client("sub2"), c), "refused")
  },

  "restart: a clean start does not wait, and ends the session on the stopped node": async (stage) => {
    const { a, b, c } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a)
    client.terms = { cleanStart: true, isDurable: false }
    assert.equal(await responseTo(stage, client, b, 100), "new")
    client.terms = { cleanStart: false, isDurable: false }
    assert.equal(await responseTo(stage, client, c), "new")
    await start(stage, a)
    assert.equal(a.broker.sessions.size, 0)
  },

  "restart: after a stop of all nodes, clients wait until all are back": async (stage) => {
    const { a, b, c } = stage
    const [first, last] = [await sleeper(stage, a), await sleeper(stage, c, "sub1")]
    for (const machine of [a, b, c]) await stop(stage, machine)
    await start(stage, b, c)
    assert.deepEqual([await responseTo(stage, first, c), await responseTo(stage, last, c)], ["refused", "refused"])
    await start(stage, a)
    assert.deepEqual([await responseTo(stage, first, c), await responseTo(stage, last, c)], ["resumed", "resumed"])
  },

  "restart: a node does not wait for a member that has left meanwhile": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a)
    b.leave([], () => {})
    await world.advance(5_000)
    await start(stage, a)
    assert.equal(await responseTo(stage, client, a, 100), "resumed")
  },

  "restart: a member that only the returning node remembers holds up nobody": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a)
    await world.advance(restartTimeoutMillis)
    a.broker.clusteredNode.reconciler.awaited.restore("forgotten", Uint8Array.of(0))
    await stop(stage, a)
    await start(stage, a)
    assert.equal(await responseTo(stage, stage.client("sub1"), b, 100), "new")
    assert.equal(await responseTo(stage, client, a, 100), "resumed")
  },

  "restart: the first node does not resume a session that has ended on a later one": async (stage) => {
    const { a, b, c } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a)
    client.terms = { cleanStart: true, isDurable: false }
    await responseTo(stage, client, b)
    await stop(stage, b, c)
    await start(stage, a)
    client.terms = { cleanStart: false, isDurable: true }
    assert.equal(await responseTo(stage, client, a), "refused")
    await start(stage, b, c)
    assert.equal(await responseTo(stage, client, a), "new")
  },

  "restart: a CONNECT waits for nodes that start just after its own": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, b)
    await stop(stage, a)
    await stop(stage, b, c)
    a.start()
    await world.advance(1_000)
    world.after(3_000, () => [b, c].forEach((machine) => machine.start()))
    assert.equal(await responseTo(stage, client, a), "resumed")
  },

  "restart: after the deadline a client gets a new session, which is counted": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a)
    await world.advance(restartTimeoutMillis - 15_000)
    assert.equal(await responseTo(stage, client, b), "refused")
    await world.advance(10_000)
    assert.deepEqual([await responseTo(stage, client, b), await responseTo(stage, stage.client("sub1"), b)], [
      "new",
      "new"
    ])
    assert.equal(b.broker.counters.sessions_overdue_total, 1)
  },

  "restart: the removal of a member ends the waiting, also if no running node has met it": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a)
    await stop(stage, a, b, c)
    await start(stage, b, c)
    assert.equal(await responseTo(stage, client, c), "refused")
    world.after(0, () => assert.equal(b.broker.clusteredNode.membership.remove(a.name), undefined), b.process)
    // Otherwise the CONNECT could reach c before the removal.
    await world.advance(100)
    assert.equal(await responseTo(stage, client, c), "new")
  },

  "restart: nobody waits for a member that has left during the stop": async (stage) => {
    const { a, b, c, world } = stage
    const client = await sleeper(stage, a)
    // The connected client keeps the node in the cluster for the time of its drain.
    await stage.visit(stage.client("sub1"), a)
    a.stop(() => {})
    await world.advance(100)
    b.leave([], () => {})
    await world.advance(10_000)
    await stop(stage, c)
    await start(stage, a, c)
    assert.equal(await responseTo(stage, client, a), "resumed")
  },

  "restart: the wait for a crashed node ends after 30 s, also on a node that has restarted": async (stage) => {
    const { a, b, world } = stage
    const client = await sleeper(stage, a)
    await stop(stage, b)
    a.kill()
    await start(stage, b)
    assert.equal(await responseTo(stage, client, b), "refused")
    await world.advance(21_000)
    assert.equal(await responseTo(stage, client, b, 1_000), "new")
  },

  "restart: a node does not wait again for a member that was overdue before its own restart": async (stage) => {
    const { a, b, c, world } = stage
    a.kill()
    await world.advance(31_000)
    await stop(stage, b, c)
    await start(stage, b, c)
    assert.equal(await responseTo(stage, stage.client(), b, 1_000), "new")
  },

  "restart: with wait_after_crash, a crash during a CONNECT keeps the session": async (stage) => {
    const { a, b, machines } = stage
    for (const { broker } of machines) broker.services.settings.cluster.waitAfterCrash = true
    for (const { broker } of machines) broker.clusteredNode.reconciler.absences.unsettle()
    const client = await sleeper(stage, a)
    a.disk.slowness = 60_000
    assert.equal(await responseTo(stage, client, a, 20), "no response")
    a.disk.slowness = 0
    await stage.restart(a)
    assert.equal(await responseTo(stage, client, b), "resumed")
  },

  "restart: with wait_after_crash, clients wait for a frozen node and for a killed one": async (stage) => {
    const { a, b, c, world } = stage
    for (const { broker } of [b, c]) broker.services.settings.cluster.waitAfterCrash = true
    const [own, other] = [await sleeper(stage, a), await sleeper(stage, b, "sub1")]
    a.process.frozen = []
    assert.equal(await responseTo(stage, own, b, 11_000), "refused")
    a.kill()
    await world.advance(200_000)
    assert.deepEqual([await responseTo(stage, own, c), await responseTo(stage, other, c)], ["refused", "resumed"])
    await start(stage, a)
    assert.equal(await responseTo(stage, own, c), "resumed")
  }
}
