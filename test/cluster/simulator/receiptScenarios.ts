// Scripted runs in which a receipt or its receiver changes nodes. scenarios.ts plays them.
import assert from "node:assert/strict"
import { receiptsOn } from "../../../src/features/receipts/ReceiptsService.ts"
import { watchReceipts } from "./loads/receipts.ts"
import type { Machine } from "./Machine.ts"
import { userProperty } from "./packets.ts"
import { scaleDown } from "./platform.ts"
import type { Stage } from "./Stage.ts"
import { sleeper } from "./visits.ts"

/** Restarts the nodes, because only a starting broker can be watched. */
const watch = async (stage: Stage) => {
  const watched = watchReceipts(stage.a.site, stage.world)
  for (const machine of stage.machines) machine.stop(() => {})
  await stage.world.advance(4_000)
  for (const machine of stage.machines) machine.start()
  await stage.world.advance(5_000)
  return watched
}

const command = async (stage: Stage, machine: Machine) => {
  const operator = Object.assign(stage.client("operator0"), { topicFilter: "outcomes" })
  await stage.visit(operator, machine)
  operator.publish("commands", "open", 1, false, userProperty("emqttd-receipt", "outcomes"))
  await stage.world.advance(300)
}

export const receiptScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "receipt: it is not final before its message has followed a session that moved during a split": async (stage) => {
    const { a, b, c, network, world } = stage
    scaleDown("times")
    a.site.flags = { "cluster.replicate_store": false }
    const { shown } = await watch(stage)
    const moved = await sleeper(stage, c, "gate0", "commands")
    await stage.visit(Object.assign(stage.client("gate1"), { topicFilter: "commands" }), b)
    const heal = network.cut([["b", "a"], ["a", "b"], ["b", "c"], ["c", "b"]])
    await world.advance(15_000)
    await command(stage, b)
    await stage.visit(moved, a, 4_000)
    // Until then, c would pass late messages on.
    await world.advance(75_000)
    // So c reports the message before a does.
    a.disk.slowness = 500
    heal()
    await world.advance(20_000)
    assert.equal(moved.received.length, 1)
    const finals = shown.flatMap(({ view }) => view.is_final ? view.counts.acknowledged : [])
    assert.deepEqual(new Set(finals), new Set([2]))
  }
}

export const receiptScenariosWithDatabase: typeof receiptScenarios = {
  "receipt: the checker goes by its present home, not by a former one that thaws after its adoption": async (stage) => {
    const { a, b, c, world } = stage
    const { lastViews, shown } = await watch(stage)
    const gate = await sleeper(stage, a, "gate0", "commands")
    await command(stage, c)
    const { receipts } = receiptsOn(c.broker)
    // The freeze comes between a commit and the look at its receipts.
    world.after(0, () => {
      c.process.frozen = []
      for (const receipt of receipts.all.values()) receipts.review(receipt)
    }, c.process)
    await world.advance(15_000)
    await stage.visit(gate, a, 25_000)
    world.thaw(c.process)
    await world.advance(1_000)
    assert.equal(shown.at(-1).view.is_final, false)
    assert.deepEqual(lastViews([a.broker, b.broker]).map(({ status }) => status), ["acknowledged"])
  }
}
