// The log of a stream against a plain list of its messages, over many segments, restarts and damage.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { Settings } from "../../../src/config/Settings.ts"
import { matches } from "../../../src/mqtt/Topic.ts"
import { eachRecord } from "../../../src/store/eachRecord.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { allTopics } from "../../../src/broker/stream/log/items.ts"
import { blockKind, partKey, runKind } from "../../../src/broker/stream/log/records.ts"
import { forever } from "../../../src/broker/stream/streamFilter.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { publishInside, readAll, withStream } from "./reading.ts"

let node: DurableBroker
afterEach(() => node.stop())

const mebibyte = 1024 * 1024
const start = async (change: (settings: Settings) => Settings) => node = await new DurableBroker(change).start()
const committed = () => {
  const { journal } = node.broker.services
  return Effect.runPromise(awaitBatch(journal, journal.barrier()))
}
const ownLog = () => [...node.broker.services.streams.find("s")?.logs.values() ?? []][0]

const seeded = (seed: number) => (below: number) => (seed = (seed * 48_271) % 2_147_483_647) % below
const levels = ["a", "a!", "ab", "", "é", "😀", "\uffee", "z"]
const filters = ["#", "t/#", "t/a", "t/a/#", "t/+/z", "+/é/+", "t/😀/#", "t//", "t/ab/ab", "t/none", "t", "/#", "+"]

describe("the log of a stream", () => {
  it.each([[1, "fsync"], [2, "memory"]] as const)(
    "gives what a list would give (seed %i, %s)",
    async (seed, durability) => {
      const random = seeded(seed)
      await start((settings) => ({
        ...withStream({ maxBytes: 4 * mebibyte })(settings),
        store: { ...settings.store, durability }
      }))
      const now = { time: Date.now() - 60_000 }
      const list: Array<{ topic: string; payload: string; time: number }> = []
      for (let round = 0; round < 6; round++) {
        Object.assign(node.broker.services.streams.parts, { now: () => now.time })
        for (let count = 500 + random(700); count > 0; count--) {
          const topic = ["t", ...Array.from({ length: random(3) }, () => levels[random(levels.length)])].join("/")
          const payload = `${list.length}`.padEnd(random(500) === 0 ? 40_000 : random(300), ".")
          now.time += random(2)
          list.push({ topic, payload, time: now.time })
          publishInside(node.broker, topic, payload)
          if (random(100) === 0) await committed()
        }
        await committed()
        if (durability !== "memory" && round % 2 === 0) await node.crash()
      }
      node.broker.services.streams.parts.now = Date.now
      assert.isAbove(ownLog()?.segments.length ?? 0, 2)
      for (const filter of filters) {
        const [since = 0, until = 0] = [0, 1].map(() => list[random(list.length)]?.time ?? 0).sort()
        const count = 1 + random(2_000)
        const matching = list.filter(({ topic }) => matches(filter, topic))
        const same = async (read: ReturnType<typeof readAll>, expected: typeof list) =>
          assert.deepStrictEqual(
            (await read).messages.map(({ payload, time, topic }) => `${topic} ${payload} ${time}`),
            expected.map(({ payload, time, topic }) => `${topic} ${payload} ${time}`),
            filter
          )
        await same(readAll(node.broker, filter, undefined, { limit: 700 }), matching)
        await same(
          readAll(node.broker, filter, { _tag: "Since", since }, { until }),
          matching.filter(({ time }) => time >= since && time <= until)
        )
        await same(
          readAll(node.broker, filter, { _tag: "Last", count }, { until }),
          matching.filter(({ time }) => time <= until).slice(-count)
        )
      }
    }
  )

  it("stays within max_bytes in the store, keeps the newest messages, and tells a reader that is behind", async () => {
    await start(withStream({ maxBytes: mebibyte }))
    publishInside(node.broker, "t/a", "first")
    const { position } = await readAll(node.broker, "#")
    for (let index = 0; index < 3_000; index++) publishInside(node.broker, `t/${index % 7}`, `${index}`.padEnd(1_000))
    await committed()
    let stored = 0
    for (const kind of [blockKind, runKind]) {
      await Effect.runPromise(eachRecord(node.broker.engine, kind, ({ value }) => stored += value.length))
    }
    assert.isAtMost(stored, mebibyte)
    assert.isAbove(stored, mebibyte * 0.8)
    const { losses, payloads } = await readAll(node.broker, "#", position)
    assert.deepStrictEqual(losses, ["expired"])
    assert.deepStrictEqual(payloads.map(Number), payloads.map((_, index) => 3_000 - payloads.length + index))
  })

  it("gives way in small steps, spares a quiet stream, and tells a reader that is behind", async () => {
    await start((settings) => ({
      ...settings,
      streams: [{ name: "quiet", filters: ["q"] }, {}].flatMap((own) => withStream(own)(settings).streams)
    }))
    const { streams } = node.broker.services
    const { position } = await readAll(node.broker, "#")
    publishInside(node.broker, "q", "oldest")
    for (let index = 0; index < 200; index++) publishInside(node.broker, "t/a", `${index}`.padEnd(10_000))
    assert.closeTo(streams.freeSpace(100_000, 500_000), 150_000, 50_000)
    streams.freeSpace(Infinity, 500_000)
    assert.closeTo(streams.bytes, 625_000, 125_000)
    assert.isAbove(streams.find("quiet").bytes, 0)
    await committed()
    const { losses, payloads } = await readAll(node.broker, "#", position)
    assert.deepStrictEqual([losses, Number(payloads[0])], [["expired"], streams.find("s").totals.deletedForSpace])
    streams.freeSpace(Infinity, 0)
    assert.strictEqual(streams.bytes, 0)
  })

  it("keeps a message that is larger than the stream", async () => {
    await start(withStream({ maxBytes: mebibyte }))
    const large = Buffer.alloc(2 * mebibyte, 200)
    publishInside(node.broker, "t/a", large)
    await committed()
    await node.restart()
    assert.isTrue((await readAll(node.broker, "t/a")).messages[0]?.payload.equals(large))
  })

  it("merges logs whose pages do not fit into memory together", async () => {
    await start((settings) => ({ ...withStream()(settings), store: { ...settings.store, durability: "memory" } }))
    const stream = node.broker.services.streams.find("s")
    for (let log = 0; log < 3; log++) {
      publishInside(node.broker, `t/${log}`, new Uint8Array(25 * mebibyte))
      stream?.closeOwnLog()
    }
    const { messages } = await readAll(node.broker, "#")
    assert.deepStrictEqual(messages.map(({ topic }) => topic), ["t/0", "t/1", "t/2"])
  })

  it("tells a reader that was behind in a closed log that has no messages any more", async () => {
    await start(withStream())
    const { streams } = node.broker.services
    const { position } = await readAll(node.broker, "#")
    publishInside(node.broker, "t/a", "lost")
    streams.find("s")?.closeOwnLog()
    await Effect.runPromise(streams.clear("s"))
    streams.onSecond()
    assert.deepStrictEqual((await readAll(node.broker, "#", position)).losses, ["expired"])
    assert.deepStrictEqual((await readAll(node.broker, "#")).losses, [])
  })

  it("does not call a closed log finished before its last messages are committed", async () => {
    await start(withStream())
    const { journal, streams } = node.broker.services
    const log = ownLog()
    const question = { stream: "s", filter: "#", log: log.id, from: log.head.end, until: forever, bytes: 1_000 }
    const read = () => Effect.runPromise(streams.local.ask("read", question))
    await committed()
    // The journal closes no batch until the test lets it.
    const { run } = journal.commits
    journal.commits.run = () => {}
    publishInside(node.broker, "t/a", "last")
    streams.find("s")?.closeOwnLog()
    const early = await read()
    journal.commits.run = run
    journal.commits.run()
    await committed()
    const late = await read()
    assert.deepStrictEqual([early.items.length, early.isFinal], [0, false])
    assert.deepStrictEqual([late.items.length > 0, late.isFinal], [true, true])
  })

  it("has a choice of all topics, with those under $SYS", async () => {
    await start(withStream({ filters: ["t/#", "$SYS/x"] }))
    for (const topic of ["t/a", "$SYS/x"]) publishInside(node.broker, topic, topic)
    for (const sealed of [false, true]) {
      if (sealed) ownLog()?.seal()
      assert.deepStrictEqual((await readAll(node.broker, allTopics)).payloads, ["t/a", "$SYS/x"])
      assert.deepStrictEqual((await readAll(node.broker, "#")).payloads, ["t/a"])
    }
  })

  it("loses only the messages of a damaged block, and says so", async () => {
    await start(withStream())
    for (const topic of ["t/a", "t/b", "t/c"]) publishInside(node.broker, topic, topic.padEnd(20_000))
    const log = ownLog()
    log.seal()
    for (const block of [0, 2]) {
      node.broker.services.journal.deleteRecord(blockKind, partKey(log.id, log.segments[0].first, block))
    }
    await committed()
    await node.restart()
    const { losses, messages } = await readAll(node.broker, "t/+")
    assert.deepStrictEqual([losses, messages.map(({ topic }) => topic)], [["damaged"], ["t/a", "t/c"]])
  })

  it("keeps the order and the real time if the system's clock goes back", async () => {
    await start(withStream())
    const now = Date.now()
    for (const time of [now, now - 5, now - 60_000]) {
      Object.assign(node.broker.services.streams.parts, { now: () => time })
      publishInside(node.broker, "t/a", "")
    }
    assert.deepStrictEqual((await readAll(node.broker, "#")).messages.map(({ time }) => time), [now, now, now - 60_000])
  })
})
