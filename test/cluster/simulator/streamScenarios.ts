// Scripted runs with readers of a stream. scenarios.ts plays them.
import { Effect } from "effect"
import assert from "node:assert/strict"
import { storeFailure } from "../../../src/store/Engine.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"

export const keepData = async (stage: Stage, heartbeatMillis = 10_000): Promise<void> => {
  stage.a.site.flags = { "streams.kept.filters": ["data"], "cluster.heartbeat_interval": `${heartbeatMillis}ms` }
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

/** Node b restarts during a split, and so loses the lead of a's clock. It gets a message, and then a reader begins on a. */
const publishBehind = async (stage: Stage, lead: number, start: string, maxAge: string) => {
  const { a, b, network, world } = stage
  a.site.flags = { "streams.kept.filters": ["data"], "streams.kept.max_age": maxAge }
  a.process.clockError = lead
  stage.waitAfterCrash(false)
  for (const machine of stage.machines) await stage.restart(machine)
  await world.advance(10_000)
  const heal = network.cut([["a", "b"], ["b", "a"], ["b", "c"], ["c", "b"]])
  await stage.restart(b)
  const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
  reader.topicFilter = `$stream/kept@${start}`
  await stage.visit(publisher, b, 12_000)
  publisher.publish("data", "early", 1)
  await stage.visit(reader, a, 8_000)
  const rejoin = async () => {
    await world.advance(8_000)
    heal()
    await world.advance(10_000)
  }
  const seen = () => reader.received.map(({ payload, topic }) => topic === "data" ? payload : topic)
  return { publisher, reader, rejoin, seen }
}

const expired = "$SYS/streams/kept/expired"

export const streamScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a reader waits for the commit of a log's first segment": async (stage) => {
    const { a, b, world } = stage
    await keepData(stage)
    const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
    reader.topicFilter = "$stream/kept@earliest"
    await stage.visit(publisher, a)
    a.disk.slowness = 2_000
    const { StreamLog } = await import("../../../src/broker/stream/log/StreamLog.ts")
    const { append } = StreamLog.prototype
    // A large message fills the head at once.
    StreamLog.prototype.append = function (...all) {
      StreamLog.prototype.append = append
      const result = append.apply(this, all)
      this.seal()
      return result
    }
    publisher.publish("data", "first", 1)
    await world.advance(50)
    const { events } = world
    await stage.visit(reader, b, 1_000)
    assert.ok(world.events - events < 2_000, "the reader polls")
    await world.advance(10_000)
    assert.equal(reader.received.length, 1)
  },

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

  "a reader keeps the order of a publisher right after a new link has replaced a silent one": async (stage) => {
    const { a, b, c, world } = stage
    await keepData(stage, 1_000)
    const [reader, publisher] = ["reader0", "pub0"].map((id) => stage.client(id))
    reader.topicFilter = "$stream/kept@earliest"
    await stage.visit(reader, a)
    const { links } = a.broker.clusteredNode
    // The rounds begin at different moments of the reader's second.
    for (let round = 0; round < 4; round++) {
      await world.advance(2_150)
      c.losePower()
      await world.advance(3_700)
      const { epoch } = links.peers.get("c")
      c.start()
      while (c.broker === undefined || (links.peers.get("c")?.epoch ?? epoch) === epoch) await world.advance(10)
      for (const machine of [c, b]) {
        await stage.visit(publisher, machine, 10)
        while (!publisher.isConnected) await world.advance(10)
        publisher.publish("data", `pub0#${publisher.sent.length}`, 1)
        while (!publisher.isIdle) await world.advance(10)
      }
    }
    await world.advance(3_000)
    assert.deepEqual(reader.received.map(({ payload }) => payload), publisher.sent.map(({ payload }) => payload))
  },

  "a reader is told of a message that expired on a node whose time was behind": async (stage) => {
    const { publisher, rejoin, seen } = await publishBehind(stage, 250_000, "earliest", "5s")
    publisher.publish("data", "owed", 1)
    await rejoin()
    assert.deepEqual(seen(), [expired])
  },

  "a reader is not told of a message from before its start on a node whose time was behind": async (stage) => {
    const { rejoin, seen } = await publishBehind(stage, 250_000, "earliest", "5s")
    await rejoin()
    assert.deepEqual(seen(), [])
  },

  "a reader gets the new messages of a node whose time was hours behind": async (stage) => {
    const { publisher, reader, rejoin, seen } = await publishBehind(stage, 7_200_000, "latest", "1d")
    publisher.publish("data", "owed", 1)
    // The reader meets b only after the time of b has jumped.
    reader.leave("close")
    await rejoin()
    await stage.visit(reader, stage.a)
    assert.deepEqual(seen(), ["owed"])
  },

  "a new reader is told of a message that gave way on a node whose time was behind": async (stage) => {
    const { rejoin } = await publishBehind(stage, 250_000, "latest", "1d")
    stage.b.run(Effect.sync(() => stage.b.broker.services.streams.find("kept").giveWay(() => true)), () => {})
    await rejoin()
    const reader = Object.assign(stage.client("reader1"), { topicFilter: "$stream/kept@1m" })
    await stage.visit(reader, stage.a)
    assert.deepEqual(reader.received.map(({ topic }) => topic), [expired])
  },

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
