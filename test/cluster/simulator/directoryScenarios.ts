// Scripted runs in which the nodes find sessions as 0.3.0 does (src/cluster/previous/). scenarios.ts plays them.
import assert from "node:assert/strict"
import { rendezvous } from "../../../src/base/std/hash.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

/** The directory names no holder, as after a change of the members. So each CONNECT has to search. */
const blindDirectory = ({ machines }: Stage): void => {
  for (const { broker: { clusteredNode: { reconciler, takeover } } } of machines) {
    takeover.ownership.directory.table.holder = () => undefined
    takeover.ownership.directory.table.announce = () => {}
    reconciler.absences.unsettle()
  }
}

export const directoryScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a search waits for a session that is between two nodes": async (stage) => {
    const { a, b, c } = stage
    const client = stage.client()
    blindDirectory(stage)
    await stage.visit(client, a)
    a.disk.slowness = 1_000
    await stage.visit(client, b, 50)
    await stage.visit(client, c, 10_000)
    assert.ok(client.visit.sessionPresent)
  },

  "a search follows a session that another search has taken": async (stage) => {
    const { a, b, c } = stage
    const client = stage.client()
    blindDirectory(stage)
    await stage.visit(client, a)
    b.disk.slowness = 1_000
    await stage.visit(client, b, 50)
    await stage.visit(client, a, 50)
    await stage.visit(client, c, 10_000)
    assert.ok(client.visit.sessionPresent)
  },

  "the directory keeps a session whose node notices a lost member long before the others": async (stage) => {
    const { a, b, c, world } = stage
    const { links, takeover: { ownership: { directory } } } = b.broker.clusteredNode
    const names = [..."ghijklmnopqrstuvwxyz"]
    const id = names.find((one) => directory.view.memberFor(one) === a.name && rendezvous(["b", "c"], one) === c.name)
    await stage.visit(stage.client(id), b)
    a.losePower()
    world.after(0, () => links.drop(a.name, "the test"), b.process)
    await world.advance(12_000)
    assert.equal(c.broker.clusteredNode.takeover.ownership.directory.table.holder(id), b.name)
  },

  "a former member ends the move for its own claim that another member has responded": async (stage) => {
    const { a, b, world } = stage
    const { table, view } = a.broker.clusteredNode.takeover.ownership.directory
    const clientId = [..."stuvwxyz"].find((id) => view.memberFor(id) !== a.name)
    await stage.visit(stage.client(clientId), b)
    world.after(0, () => {
      table.announce(clientId, b.name, 1, a.broker.services.scheduler.now)
      table.claim({ clientId, claimant: a.name, request: 0, wanted: 0 }, a.broker.services.scheduler.now)
    }, a.process)
    await world.advance(1_000)
    assert.equal(table.moves.size, 0)
  },

  "a client waits for its offered session when the responsible member leaves too": async (stage) => {
    const { a, b, c, world } = stage
    const { view } = a.broker.clusteredNode.takeover.ownership.directory
    const client = stage.client([..."stuvwxyz"].find((id) => view.memberFor(id) === b.name))
    await stage.visit(client, a)
    a.disk.slowness = 3_000
    for (const machine of [a, b]) {
      machine.run(machine.broker.clusteredNode.leave(["a", "b"]), () => {})
      await world.advance(700)
    }
    Object.assign(client, { reconnects: true, nodes: [c.name] })
    await stage.visit(client, c, 15_000)
    assert.ok(client.isConnected && client.visit.sessionPresent)
  },

  "a late CONNECT leaves no session if its claim meets the end of a later one": async (stage) => {
    const { b, c, world } = stage
    const client = stage.client()
    for (const { broker } of stage.machines) broker.clusteredNode.reconciler.absences.unsettle()
    const { claims } = c.broker.clusteredNode.takeover.ownership.directory
    const open = claims.open.bind(claims)
    claims.open = (...claim) => world.after(2_000, () => open(...claim), c.process)
    await stage.visit(client, c)
    client.terms = { cleanStart: true, isDurable: false }
    await stage.visit(client, b, 5_000)
    assert.equal(c.broker.sessions.size, 0)
  },

  "the nodes use the index when the last one is upgraded, and the directory after a downgrade": async (stage) => {
    const { a, b, c, machines, world } = stage
    const client = stage.client()
    const usesIndex = () => machines.map(({ broker }) => broker.clusteredNode.takeover.ownership.index !== undefined)
    const restart = async (machine: Machine, isOlder: boolean) => {
      await stage.visit(client, machine)
      client.leave("disconnect")
      machine.stop(() => {})
      await world.advance(4_000)
      const other = machines.find((one) => one !== machine)
      const newcomer = stage.client(`new${Math.floor(world.now)}`)
      for (const one of [client, newcomer]) await stage.visit(one, other)
      assert.deepEqual([client.isConnected, newcomer.isConnected], [false, true])
      Object.assign(machine, { isOlder }).start()
      await world.advance(4_000)
      await stage.visit(client, other)
      assert.ok(client.isConnected && client.visit.sessionPresent)
    }
    for (const machine of [a, b]) await restart(machine, false)
    assert.deepEqual(usesIndex(), [false, false, false])
    await restart(c, false)
    assert.deepEqual(usesIndex(), [true, true, true])
    await restart(a, true)
    assert.deepEqual(usesIndex(), [false, false, false])
  }
}
