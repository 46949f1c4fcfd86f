// Scripted runs with readers of a stream. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import { storeFailure } from "../../../src/store/Engine.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

export const keepData = async (stage: Stage): Promise<void> => {
  stage.a.site.flags = { "streams.kept.filters": ["data"], "cluster.heartbeat_interval": 10_000 }
  for (const machine of stage.machines) await stage.restart(machine)
  await stage.world.advance(10_000)
}

/** The link between a and c stays up, but is silent until so many questions of the reader have timed out. */
const readAfterSilence = (timeouts: number) => async (stage: Stage): Promise<void> => {
  const { a, b, c, history, network, world } = stage
  await keepData(stage)
  const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
  reader.topicFilter = "$stream/kept@earliest"
  await stage.visit(reader, c)
  const publishOn = async (...machines: ReadonlyArray<Machine>) => {
    for (const machine of machines) {
      await stage.visit(publisher, machine, 50)
      publisher.publish("data", `pub0#${publisher.sent.length}`, 1)
      await world.advance(50)
    }
  }
  const { requests, requests: { cancel } } = c.broker.clusteredNode
  let left = 0
  requests.cancel = (id, error, reason) => {
    if (error === "timeout" && requests.open.get(id).kind.name === "stream") left--
    cancel.call(requests, id, error, reason)
  }
  const linkChanges = history.linkChanges.length
  await publishOn(a, b)
  // The rounds end at different moments of the reader's second.
  for (let round = 0; round < 4; round++) {
    await world.advance(2_150)
    const heal = network.cut([["a", "c"], ["c", "a"]])
    await publishOn(b)
    for (left = timeouts; left > 0;) await world.advance(10)
    heal()
    await world.advance(250)
    await publishOn(a, b)
  }
  await world.advance(3_000)
  assert.equal(history.linkChanges.length, linkChanges)
  assert.deepEqual(reader.received.map(({ payload }) => payload), publisher.sent.map(({ payload }) => payload))
}

export const streamScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a reader keeps the order of a publisher although a connection to the store breaks": async (stage) => {
    const { a, b, c, world } = stage
    await keepData(stage)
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
  },

  "a reader keeps the order of a publisher right after a silent link has recovered": readAfterSilence(1),
  "a reader keeps the order of a publisher after several time-outs on a silent link": readAfterSilence(3),

  "a reader goes on without a node that lists its logs, but whose reads stall": async (stage) => {
    const { a, b, c, world } = stage
    await keepData(stage)
    const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
    for (const machine of [a, b]) {
      await stage.visit(publisher, machine)
      publisher.publish("data", machine.name, 1)
      await world.advance(1_000)
    }
    a.broker.services.streams.local.handlers.read = () => Effect.never
    const { handlers, handlers: { seek } } = b.broker.services.streams.local
    handlers.seek = (asked) => Effect.delay(seek(asked), 50)
    reader.topicFilter = "$stream/kept@earliest"
    await stage.visit(reader, c, 20_000)
    assert.deepEqual(reader.received.map(({ payload }) => payload), ["b"])
  }
}
