// Scripted runs with readers of a stream. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import { storeFailure } from "../../../src/store/Engine.ts"
import type { Stage } from "./Stage.ts"

export const streamScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a reader keeps the order of a publisher although a connection to the store breaks": async (stage) => {
    const { a, b, c, machines, world } = stage
    a.site.flags = { "streams.kept.filters": ["data"] }
    for (const machine of machines) await stage.restart(machine)
    await world.advance(10_000)
    const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
    for (const machine of [a, b]) {
      await stage.visit(publisher, machine)
      publisher.publish("data", machine.name, 1)
      await world.advance(1_000)
    }
    for (const log of a.broker.services.streams.find("kept").logs.values()) log.seal()
    await world.advance(5_000)
    const { engine, engine: { readRecords } } = a.broker
    let failures = 2
    engine.readRecords = (kind, ...range) =>
      Effect.suspend(() =>
        kind.startsWith("stream") && failures-- > 0
          ? Effect.fail(storeFailure("unreachable", "the database has closed the connection"))
          : readRecords(kind, ...range)
      )
    reader.topicFilter = "$stream/kept@earliest"
    await stage.visit(reader, c, 5_000)
    assert.ok(failures < 0)
    assert.deepEqual(reader.received.map(({ payload }) => payload), ["a", "b"])
  }
}
