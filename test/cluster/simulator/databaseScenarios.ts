// Scripted runs of three simulated nodes with a shared database. scenarios.ts plays them.
import assert from "node:assert/strict"
import type { Client } from "./Client.ts"
import type { Stage } from "./Stage.ts"

const payloadsOf = ({ received }: Client) => received.map(({ payload }) => payload)

export const databaseScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a QoS 2 message arrives once if its publisher repeats it after a long outage of the database": async (stage) => {
    const { a, b, database, world } = stage
    const [subscriber, publisher] = ["sub0", "pub0"].map((id) => stage.client(id))
    subscriber.topicFilter = "data"
    await stage.visit(subscriber, a)
    await stage.visit(publisher, b)
    const start = database.server.stop()
    publisher.publish("data", "first", 2)
    publisher.leave("vanish")
    await world.advance(15_000)
    start()
    await world.advance(2_000)
    await stage.visit(publisher, b)
    assert.deepEqual(payloadsOf(subscriber), ["first"])
  }
}
