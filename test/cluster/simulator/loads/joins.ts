// A node with an empty store joins while clients publish and roam. All members run at that time, because a new store
// keeps no messages for a member that it has never met (docs/cluster.md).
import { Machine } from "../Machine.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

export const joins = (run: Run): Load => {
  const { history, machines, world } = run
  const join = async () => {
    if (machines.length > 3 || (history.lost.size > 0 && run.database === undefined) || !world.chance(0.12)) return
    const machine = new Machine("d", run.site)
    machine.process.clockError = -world.pick(machines).process.clockError
    world.trace?.("FAULT d joins")
    history.count("load", "joins of empty nodes")
    run.addMachine(machine)
    machine.start()
    run.stir(world.spread(20, 1_000), 6, 30)
    await run.waitFor(() => machine.broker === undefined ? "d does not start" : undefined)
    await run.rest()
  }
  return { begin: join, afterFault: join }
}
