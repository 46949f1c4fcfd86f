// A node that has run alone and has settings of its own tries to join. No member may let it in, until the operator has
// archived or merged its data. The load `settings` gives the cluster its data, and notices if a foreign value gets in.
import { Effect } from "effect"
import { changesForJoin } from "../../../../src/app/cluster/changesForJoin.ts"
import { openOwnStore } from "../../../../src/store/shared/openMemberStore.ts"
import { Machine } from "../Machine.ts"
import type { Run } from "../Run.ts"
import { Process } from "../World.ts"
import { join, mayJoin } from "./joins.ts"
import type { Load } from "./Load.ts"
import { configure } from "./settings.ts"

export const foreign = (run: Run): Load => {
  const { database, history, site, world } = run
  const step = (name: string, begin: (done: () => void) => void) => {
    let isDone = false
    begin(() => (isDone = true))
    return run.waitFor(() => isDone ? undefined : `the foreign node does not ${name}`)
  }
  const tryToJoin = async () => {
    if (site.beforeStored === undefined || !mayJoin(run) || !world.chance(0.06)) return
    history.count("load", "joins of foreign nodes")
    const merges = world.chance(0.3)
    const machine = new Machine("f", site)
    machine.isAlone = true
    await step("start", (done) => machine.start(done))
    // After a merge, the cluster's value of this key wins.
    for (const value of [900_001, 900_002, 900_003]) {
      const set = { "queue.capacity": value, ...!merges && { "bans.max_bans": value } }
      await step("take settings", (done) => machine.run(configure(machine, { set }), done))
    }
    await step("stop", (done) => machine.stop(done))

    world.trace?.("FAULT f tries to join")
    machine.isAlone = false
    database?.namedStores.set("f", machine.disk.content)
    machine.start()
    run.stir(500, 4, 12)
    await world.advance(world.spread(1_000, 5_000))
    machine.kill()
    await world.advance(world.spread(100, database === undefined ? 500 : 12_000))
    for (const { broker, name } of run.running) {
      if (broker.clusteredNode.membership.table.get("f")) history.errors.push(`${name} has let the foreign node in`)
    }

    // Like `emqttd store prepare-join`, this waits for the lease. A recovery broker may have the store by now.
    const prepare = Effect.gen(function* () {
      const access = database && { database: database.connect(), now: () => performance.now(), log: () => {} }
      const engine = access ? yield* openOwnStore(access, "f") : machine.disk.open()
      const changes = yield* changesForJoin(engine, merges ? { node: "f", time: Date.now() } : undefined)
      yield* engine.commit(changes, engine.highest.committedAt)
    })
    machine.process = new Process("f")
    await step("prepare its store", (done) => machine.run(Effect.scoped(prepare), done))
    await join(run, machine)
  }
  return { begin: tryToJoin, afterFault: tryToJoin }
}
