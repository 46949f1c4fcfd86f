// Streams with a wrong clock, with lost records, and in a full store.
import { afterEach, assert, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import { lossKind, newLoss, writeLoss } from "../../../src/store/Loss.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { currentRecord } from "../../../src/store/migration/records/currentRecord.ts"
import { RecordWriter } from "../../../src/store/records/RecordWriter.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import {
  blockKind,
  logKind,
  nameKind,
  readSegment,
  runKind,
  segmentKind
} from "../../../src/broker/stream/log/records.ts"
import { freeOrphans } from "../../../src/broker/stream/Streams.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { payloads, publishAll, publishInside, readAll, withStream } from "./reading.ts"
import { jumpClock } from "../../support/jumpClock.ts"

const hour = 3_600_000
const day = 24 * hour
const realNow = Date.now
const setClock = (ahead: number) => Date.now = () => realNow() + ahead
const to1970 = 60_000 - realNow()

let node: DurableBroker
const running: Array<{ stop(): Promise<unknown> }> = []
afterEach(async () => {
  Date.now = realNow
  vi.restoreAllMocks()
  for (const one of running.splice(0)) await one.stop()
})

const start = async () => {
  const engine = Effect.runSync(Effect.scoped(openMemory))
  running.push(node = await new DurableBroker(withStream(), Effect.succeed(engine)).start())
  return node
}
const streams = () => node.broker.services.streams
const journal = () => node.broker.services.journal
const committed = () => Effect.runPromise(awaitBatch(journal(), journal().barrier()))
const records = (kind: string) => Effect.runPromise(node.broker.engine.readRecords(kind, "", 100))
const publish = (payload: string) => publishInside(node.broker, "t/a", payload)
const range = (since = 0, until = Date.now(), { broker } = node) =>
  readAll(broker, "#", { _tag: "Since", since }, { until, limit: 2 })
const letTimePass = (millis: number) => {
  jumpClock(node.broker, millis)
  streams().onSecond()
}

const putMigrated = (kind: string, key: string, value: Uint8Array) =>
  journal().putRecord(kind, key, currentRecord({ kind, key, value })!.value)

/** Cuts off the fields that earlier releases did not write, and migrates the records. */
const toEarlierFormat = async () => {
  await committed()
  for (const { key, value } of await records(logKind)) {
    putMigrated(logKind, key, value.slice(0, -33))
    journal().deleteRecord(nameKind, key)
  }
  for (const { key, value } of await records(segmentKind)) {
    const [{ blocks, bytes, end, firstTime, lastTime }, to] = [readSegment(0, value), new RecordWriter()]
    for (const field of [end, blocks, bytes, firstTime, lastTime]) to.varint(field)
    putMigrated(segmentKind, key, to.written())
  }
}

describe("a stream with a wrong clock", () => {
  it.each(["this run", "an earlier run", "an earlier release"])("loses nothing to the steps of %s", async (when) => {
    await start()
    const steps = [to1970, 0, 30 * day, -30 * day, 2 * hour, 0]
    for (const [index, ahead] of steps.entries()) {
      setClock(ahead)
      publish(`${index}`)
      streams().onSecond()
    }
    if (when === "an earlier release") await toEarlierFormat()
    if (when !== "this run") await node.restart()
    streams().onSecond()
    assert.deepInclude(await range(), { payloads: [..."012345"], losses: [] })
    assert.deepStrictEqual((await range(Date.now() - hour, Date.now() + 1_000)).payloads, [..."01245"])
    assert.deepStrictEqual((await range(Date.now() + hour, Date.now() + day)).payloads, ["4"])
    assert.deepStrictEqual((await range(Date.now() - 31 * day, Date.now() - day)).payloads, ["3"])
    assert.deepStrictEqual((await readAll(node.broker, "#", { _tag: "Last", count: 4 })).payloads, [..."2345"])
    letTimePass(7 * day - hour)
    assert.lengthOf((await readAll(node.broker, "#")).payloads, 6)
    letTimePass(2 * hour)
    assert.strictEqual(streams().bytes, 0)
  })

  it("has a corrected message in a range until now, although the two clocks tick at different moments", async () => {
    await start()
    const [now, steady] = [realNow(), streams().parts.steadyNow()]
    vi.spyOn(node.broker.services.scheduler.clock, "now").mockReturnValue(steady)
    Date.now = () => now + hour
    publish("ahead")
    Date.now = () => now + 1
    assert.deepStrictEqual((await range(0, now)).payloads, ["ahead"])
  })

  it("expires no message early, and serves a live reader after a step back", async () => {
    const client = await (await start()).connect(5)
    await client.publish("t/a", "lasts", { qos: 1, properties: { messageExpiryInterval: 1_000 } })
    setClock(day)
    await client.subscribe("$s/2d/t/a", 1)
    assert.deepStrictEqual(await payloads(client, 1), ["lasts"])
    setClock(-10 * day)
    publish("live")
    assert.deepStrictEqual(await payloads(client, 1), ["live"])
  })

  it("keeps a position valid after an idle run with a clock that was ahead", async () => {
    await start()
    setClock(hour)
    streams().find("s").ownLog().begin()
    const { position } = await readAll(node.broker, "#")
    setClock(0)
    await node.restart()
    publish("next")
    assert.deepStrictEqual((await readAll(node.broker, "#", position)).payloads, ["next"])
  })

  it("has the messages of a node whose clock differs", async () => {
    const cluster = new BrokerCluster(withStream())
    running.push(cluster)
    const [a, b] = await cluster.start("a", "b")
    b.broker.services.streams.parts.now = () => Date.now() + day
    await publishAll(await b.connect(5), "t/a", ["ahead"])
    assert.deepStrictEqual((await range(Date.now() - hour, Date.now() + 1_000, a)).payloads, ["ahead"])
  })
})

describe("a reader learns of", () => {
  /** Three segments and three runs, each with one message. */
  const fill = async () => {
    await start()
    for (let index = 0; index < 6; index++) {
      publish(`${index}`.padEnd(2_000))
      if (index < 3) streams().find("s").ownLog().seal()
      await committed()
    }
  }
  const lose = async (kind: string, nth: number) => {
    const { key } = (await records(kind))[nth]
    journal().deleteRecord(kind, key)
    return key
  }
  const report = (table: string, ...lost: Array<string>) => {
    const { key, value } = writeLoss(newLoss(table, lost))
    journal().putRecord(lossKind, key, value)
  }
  const seen = async (reading = range()) => {
    const { losses, payloads } = await reading
    return [payloads.map(Number).join(""), ...new Set(losses)]
  }

  it.each([
    [segmentKind, 0, "12345", 6],
    [segmentKind, 1, "02345", 6],
    [segmentKind, 2, "01345", 6],
    [runKind, 0, "01245", 8],
    [runKind, 1, "01235", 8],
    [runKind, 2, "01234", 8],
    [blockKind, 1, "12345", 7]
  ])("the missing %s number %i", async (kind, nth, rest, blocks) => {
    await fill()
    await lose(kind, nth)
    for (let starts = 0; starts < 2; starts++) {
      await node.restart()
      assert.deepStrictEqual(await seen(), [rest, "damaged"])
      await Effect.runPromise(freeOrphans(streams(), node.broker.engine))
    }
    assert.deepStrictEqual(await seen(readAll(node.broker, "t/a", { _tag: "Last", count: 6 })), [rest, "damaged"])
    assert.deepStrictEqual(await seen(range(Date.now() + 1, Date.now() + hour)), [""])
    assert.lengthOf(await records(blockKind), blocks)
  })

  it("no gap if only the record of the log is lost", async () => {
    await fill()
    report("record", logKind, await lose(logKind, 0))
    await node.restart()
    assert.deepStrictEqual(await seen(), ["012345"])
  })

  it.each([[logKind, 0, ""], [segmentKind, 1, "02345"], [runKind, 2, "01234"]])(
    "a lost %s of an earlier release",
    async (kind, nth, rest) => {
      await fill()
      await toEarlierFormat()
      report("record", kind, await lose(kind, nth))
      await node.restart()
      assert.deepStrictEqual(await seen(), [rest, "damaged"])
    }
  )

  it("lost commits, once", async () => {
    await fill()
    const { position } = await range()
    report("log")
    for (const losses of [["damaged"], []]) {
      await node.restart()
      assert.deepStrictEqual((await readAll(node.broker, "#", position)).losses, losses)
    }
  })

  it("messages with QoS 0 that a full store has not kept", async () => {
    const live = await (await start()).connect(5)
    await live.subscribe("$stream/s", 1)
    publish("0")
    await payloads(live, 1)
    const drop = () => {
      journal().admission.isOverQuota = true
      for (let count = 0; count < 100; count++) {
        streams().find("s").deliver({ qos: 0, topic: "t/a", topicName: { isSystem: false } })
      }
      journal().admission.isOverQuota = false
    }
    drop()
    assert.deepInclude(JSON.parse((await payloads(live, 1))[0]), { event: "damaged", cause: "not_kept" })
    const { position } = await range()
    drop()
    publish("1")
    await node.restart()
    assert.deepStrictEqual(await seen(readAll(node.broker, "#", position)), ["1", "not_kept"])
    assert.deepStrictEqual(await seen(), ["01", "not_kept"])
    assert.lengthOf(await records(segmentKind), 3)
  })

  it("messages in its range that have given way", async () => {
    await fill()
    streams().freeSpace(1, 0)
    await node.restart()
    assert.deepStrictEqual([await seen(range(Date.now() - hour)), await seen()], [["12345", "expired"], ["12345"]])
  })
})
