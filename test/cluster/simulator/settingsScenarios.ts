// Scripted runs with changes of stored settings. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import type { Stage } from "./Stage.ts"

export const settingsScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a change of settings is refused if its node leaves the cluster meanwhile": async (stage) => {
    const { configure } = await import("./loads/settings.ts")
    const { a, machines, world } = stage
    Object.assign(a.site, { flags: {}, beforeStored: (settings) => settings })
    for (const machine of machines) await stage.restart(machine)
    const { clusteredNode, nodeSettings } = a.broker
    const check = nodeSettings.check.bind(nodeSettings)
    nodeSettings.check = (values) => Effect.andThen(clusteredNode.leave([]), check(values))
    let result
    a.run(Effect.result(configure(a, { set: { "bans.max_bans": 1_234 } })), (one) => result = one)
    await world.advance(15_000)
    assert.equal(clusteredNode.state, "left")
    assert.match(result.failure?.message ?? "acknowledged", /Repeat it on another node/)
  },

  "a change of settings counts when it comes just before a merge": async (stage) => {
    // The broker's code may be loaded only after `replacePlatform`.
    const { configure } = await import("./loads/settings.ts")
    const { a, b, machines, network, world } = stage
    Object.assign(a.site, { flags: {}, beforeStored: (settings) => settings })
    for (const machine of machines) await stage.restart(machine)
    const heal = network.cut([["a", "b"], ["b", "a"], ["c", "b"], ["b", "c"]])
    for (const [machine, key] of [[a, "queue.capacity"], [b, "bans.max_bans"]] as const) {
      machine.run(configure(machine, { set: { [key]: 1_234 } }), () => {})
      await world.advance(5_000)
    }
    heal()
    const { revisions } = b.broker.nodeSettings
    while (revisions.unmerged.length === 0 && world.now < 60_000) await world.advance(10)
    assert.equal(revisions.unmerged.length, 1)
    b.run(configure(b, { unset: ["bans.max_bans"] }), () => {})
    await world.advance(15_000)
    for (const { broker } of machines) {
      assert.deepEqual([...broker.nodeSettings.revisions.latest.values.keys()], ["queue.capacity"])
    }
  }
}
