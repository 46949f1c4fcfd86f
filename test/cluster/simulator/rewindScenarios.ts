// Scripted runs in which the database goes back in time while a session moves. scenarios.ts plays them.
import assert from "node:assert/strict"
import { databaseHost } from "./DatabaseServer.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

const phaseOn = ({ broker }: Machine, side: string) => [...broker.clusteredNode.takeover[side].moves.all][0]?.phase

const failOver = async ({ database, world }: Stage, promote: () => void): Promise<void> => {
  const start = database.server.stop()
  await world.advance(1_000)
  promote()
  start()
}

export const rewindScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a node that has lost no commit keeps a long queue whose arrival on another node is lost": async (stage) => {
    const { a, b, c, database, world } = stage
    const [meter, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    database.standby.exists = true
    meter.topicFilter = "data"
    await stage.visit(meter, a)
    meter.leave("disconnect")
    await stage.visit(publisher, c)
    for (let number = 0; number < 1_100; number++) publisher.publish("data", `${number}`, 1)
    await world.advance(5_000)
    meter.workMillis = 600_000
    const { journal } = a.broker.services
    await stage.visit(meter, b, 0)
    while (phaseOn(a, "departures") !== "finishing" || journal.commits.oldestBatchMillis > 0) await world.advance(0.05)
    // Only b commits during the lag. It fails with the primary, when it has just confirmed the last page.
    const promote = database.lag()
    while (phaseOn(b, "arrivals") === "catching up") await world.advance(0.05)
    world.after(100, () => b.kill())
    await failOver(stage, promote)
    await world.advance(8_000)
    b.start()
    await world.advance(20_000)
    meter.workMillis = 0
    await stage.visit(meter, a, 10_000)
    assert.equal(new Set(meter.received.map(({ payload }) => payload)).size, 1_100)
  },

  "a node that has lost no commit still serves a session whose change of owner is lost": async (stage) => {
    const { a, b, database, world } = stage
    const meter = stage.client("sub0")
    database.standby.exists = true
    await stage.visit(meter, a)
    meter.leave("disconnect")
    await world.advance(1_000)
    await stage.visit(meter, b, 0)
    while (b.broker.sessions.get(meter.id) === undefined) await world.advance(0.05)
    const promote = database.lag()
    while (phaseOn(b, "arrivals") === "installing") await world.advance(0.05)
    world.after(100, () => b.kill())
    await failOver(stage, promote)
    await world.advance(8_000)
    b.start()
    await world.advance(20_000)
    await stage.visit(meter, a)
    assert.equal(meter.visit.sessionPresent, true)
  },

  "a node that has not noticed the loss does not deny a session that its store has again": async (stage) => {
    const { a, b, c, database, network, world } = stage
    const [meter, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    meter.topicFilter = "data"
    meter.workMillis = 600_000
    await stage.visit(meter, a)
    await stage.visit(publisher, c)
    publisher.publish("data", "replicated", 1)
    await world.advance(1_000)
    const promote = database.lag()
    await stage.visit(meter, b, 2_000)
    meter.leave("disconnect")
    const heal = network.cut([[a.name, databaseHost], [databaseHost, a.name]])
    await failOver(stage, promote)
    await world.advance(9_000)
    await stage.visit(meter, b, 2_000)
    heal()
    await world.advance(20_000)
    meter.received.length = 0
    await stage.visit(meter, b, 3_000)
    assert.deepEqual(meter.received.map(({ payload }) => payload), ["replicated"])
  }
}
