// MQTT clients read the streams of one node.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { Effect } from "effect"
import type { Settings } from "../../../src/config/Settings.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { both, every } from "../../support/broker.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { payloads, publishAll, publishInside, readAll, withStream } from "./reading.ts"

let node: DurableBroker
const start = async (change: (settings: Settings) => Settings = withStream(), openEngine?) => {
  node = await new DurableBroker(change, openEngine).start()
  return node.connect(5, { clientId: "sensor" })
}
afterEach(() => node.stop())

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, index) => `${from + index}`)
const stream = () => node.broker.services.streams.find("s")

describe("a reader of a stream", () => {
  it.each(every)("gets the past and then the present, while a publisher goes on (version %i)", async (version) => {
    const publisher = await start()
    await publishAll(publisher, "t/a", numbers(0, 100))
    await publisher.publish("other", "not kept", { qos: 1 })
    const reader = await node.connect(version, { clientId: "reader" })
    const publishing = publishAll(publisher, "t/a", numbers(100, 100))
    assert.strictEqual(await reader.subscribe("$stream/s@earliest/t/#", 1), 1)
    assert.deepStrictEqual(await payloads(reader, 200), numbers(0, 200))
    await publishing
    await publisher.publish("t/b", "QoS 0")
    await reader.receive("publish", { topic: "t/b", payload: "QoS 0", qos: 0 })
    await reader.expectNothing()
  })

  it.each([
    ["$s/1h/t/a", ["0", "1", "2"]],
    ["$s/earliest/t/+", ["0", "1", "2", "b"]],
    ["$s/last2/t/a", ["1", "2"]],
    ["$s/last9/#", ["0", "1", "2", "b"]],
    ["$stream/s@last1", ["b"]],
    ["$stream/s@2020-01-01T00:00:00Z/t/b", ["b"]],
    ["$s/latest/t/#", []],
    ["$stream/s", []]
  ])("begins where %s says", async (filter, past) => {
    const publisher = await start()
    await publishAll(publisher, "t/a", numbers(0, 3))
    await publisher.publish("t/b", "b")
    const reader = await node.connect(4)
    await reader.subscribe(filter, 1)
    assert.deepStrictEqual(await payloads(reader, past.length), past)
    await publisher.publish(filter.endsWith("b") ? "t/b" : "t/a", "live", { qos: 1 })
    assert.deepStrictEqual(await payloads(reader, 1), ["live"])
  })

  it("gives the start as for EMQX, and gets properties, time and publisher", async () => {
    const publisher = await start()
    const payload = Buffer.from([0, 255, 128, 10])
    const properties = { contentType: "x/ü", correlationData: payload, responseTopic: "r", userProperties: { a: "b" } }
    const before = Date.now()
    await publisher.publish("t/ü", payload, { qos: 2, retain: true, properties: { ...properties, topicAlias: 1 } })
    const reader = await node.connect(5)
    reader.send({
      cmd: "subscribe",
      messageId: 1,
      subscriptions: [{ topic: "$stream/s", qos: 2, rap: true }],
      properties: { subscriptionIdentifier: 7, userProperties: { "stream-offset": `${before * 1000}` } }
    })
    await reader.receive("suback", { granted: [2] })
    const packet = await reader.receive("publish", {
      topic: "t/ü",
      payload,
      qos: 2,
      retain: true,
      properties: { ...properties, subscriptionIdentifier: 7, userProperties: { a: "b", key: "sensor" } }
    })
    assert.isUndefined(packet.properties?.topicAlias)
    const time = Number(packet.properties?.userProperties?.["ts"]) / 1000
    assert.isTrue(time >= before && time <= Date.now())
  })

  it("[MQTT5-3.3.2-5] [MQTT5-3.8.3-3] gets no expired message, and none of its own with No Local", async () => {
    const publisher = await start()
    await publisher.publish("t/a", "expired", { qos: 1, properties: { messageExpiryInterval: 0 } })
    await publisher.publish("t/a", "lasts", { qos: 1, properties: { messageExpiryInterval: 1000 } })
    const reader = await node.connect(5, { clientId: "reader" })
    await reader.publish("t/a", "own", { qos: 1 })
    await publisher.publish("t/a", "", { qos: 1 })
    await reader.subscribe("$s/earliest/t/a", 1, { nl: true })
    assert.deepStrictEqual(await payloads(reader, 2), ["lasts", ""])
  })

  it("counts for lastN only the messages that it gets", async () => {
    const publisher = await start()
    const reader = await node.connect(5, { clientId: "reader", properties: { maximumPacketSize: 200 } })
    await publishAll(publisher, "t/a", ["0", "1", "2", "large".repeat(50)])
    await publisher.publish("t/a", "expired", { qos: 1, properties: { messageExpiryInterval: 0 } })
    await publishAll(reader, "t/a", numbers(10, 5))
    await reader.subscribe("$s/last2/t/a", 1, { nl: true })
    assert.deepStrictEqual(await payloads(reader, 2), ["1", "2"])
  })

  it("is told when its range is over, while other topics have traffic", async () => {
    const publisher = await start()
    await publishAll(publisher, "t/a", ["0"])
    const reader = await node.connect(4)
    const filter = `$s/earliest..${Date.now() + 200}/t/a`
    // So the log always has messages that are not committed.
    const traffic = setInterval(() => {
      publisher.send({ cmd: "publish", topic: "t/other", payload: "", qos: 0, dup: false, retain: false })
    }, 1)
    onTestFinished(() => clearInterval(traffic))
    await reader.subscribe(filter, 0)
    assert.deepStrictEqual(await payloads(reader, 1), ["0"])
    const { payload } = await reader.receive("publish", { topic: "$SYS/streams/s/end" })
    clearInterval(traffic)
    assert.deepStrictEqual(JSON.parse(String(payload)), {
      event: "end",
      stream: "s",
      subscription: filter,
      missing: []
    })
  })

  it("gets nothing after UNSUBSCRIBE, and leaves nothing behind", async () => {
    const publisher = await start()
    const [reader, other] = [await node.connect(5), await node.connect(5)]
    for (const client of [reader, other]) await client.subscribe("$stream/s/t/a", 1)
    await reader.ping()
    assert.strictEqual(stream()?.readers, 2)
    reader.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: ["$stream/s/t/a"] })
    await reader.receive("unsuback", { granted: [0] })
    await publishAll(publisher, "t/a", ["0"])
    assert.deepStrictEqual(await payloads(other, 1), ["0"])
    await reader.expectNothing()
    await other.disconnect()
    await eventually("no reader is left", () => stream()?.readers === 0)
  })

  it.each([
    "$stream/none",
    "$s/yesterday/t/a",
    "$s/20261227120000/t/a",
    "$s/earliest..202612271200/t/a",
    "$s/1h",
    "$s/1h/other",
    "$stream/s/",
    "$share/g/$stream/s",
    "$s/1h/$queue/t"
  ])(
    "is refused with %s",
    async (filter) => {
      await start()
      assert.strictEqual(await (await node.connect(4)).subscribe(filter), 0x80)
      assert.strictEqual(await (await node.connect(5)).subscribe(filter), 0x8f)
      assert.strictEqual(node.broker.counters.subscriptions_refused_total, 2)
    }
  )

  it("counts against max_readers while it is absent and after a restart, and leaves room for other owners", async () => {
    await start(withStream({ maxReaders: 2 }))
    const reader = await node.durable(5, "reader")
    for (const [level, code] of [["a", 0], ["b", 0], ["c", 0x97], ["a", 0]]) {
      assert.strictEqual(await reader.subscribe(`$stream/s/t/${level}`), code)
    }
    await reader.disconnect()
    await node.restart()
    const { ledger, streams } = node.broker.services
    assert.strictEqual(await (await node.connect(5, { username: "unverified" })).subscribe("$stream/s"), 0x97)
    assert.isTrue(streams.admits("s", "user ann"))
    const again = await node.durable(5, "reader")
    again.send({ cmd: "unsubscribe", messageId: 1, unsubscriptions: ["$stream/s/t/a"] })
    await again.receive("unsuback")
    assert.deepStrictEqual([...ledger.held.stream_readers.byOwner], [["address 127.0.0.1", 1]])
    await node.connect(5, { clientId: "reader" })
    await eventually("the release", () => ledger.held.stream_readers.total === 0)
  })

  it("gets the broker's key and ts before and after those of the publisher", async () => {
    const userProperties = { a: "1", key: ["boss", "ü"], keys: "2", ts: "0" }
    await (await start()).publish("t/a", "x", { qos: 1, properties: { userProperties, contentType: "key" } })
    const reader = await node.connect(5)
    await reader.subscribe("$s/earliest/t/a")
    const { properties } = await reader.receive("publish", { payload: "x", properties: { contentType: "key" } })
    const { ts, ...others } = properties?.userProperties ?? {}
    assert.match(String(ts), /^(\d{16}),0,\1$/)
    assert.deepStrictEqual(others, { a: "1", keys: "2", key: ["sensor", "boss", "ü", "sensor"] })
  })

  it("gets SUBACK before a retained message, while it acknowledges history", async () => {
    await (await start()).publish("t/a", "x", { qos: 1, retain: true })
    for (let round = 0; round < 4; round++) {
      const reader = await (round % 2 === 0 ? node.connect(5) : node.durable(5, `reader-${round}`))
      await reader.subscribe("$s/earliest/t/a", 1)
      const { messageId = 0 } = await reader.receive("publish")
      reader.send({ cmd: "puback", messageId }, {
        cmd: "subscribe",
        messageId: 9,
        subscriptions: [{ topic: "t/a", qos: 0 }]
      })
      await reader.receive("suback")
      await reader.receive("publish", { retain: true })
    }
  })

  it("is an ordinary subscriber as long as no stream is declared", async () => {
    const publisher = await start((settings) => settings)
    await publisher.subscribe("$s/1h/t")
    publisher.send({ cmd: "publish", topic: "$s/1h/t", payload: "plain", qos: 0, dup: false, retain: false })
    await publisher.receive("publish", { topic: "$s/1h/t", payload: "plain" })
  })
})

describe("a durable reader", () => {
  it.each(both)("goes on at its position after a reconnect and a crash (version %i)", async (version) => {
    let publisher = await start()
    await publishAll(publisher, "t/a", numbers(0, 3))
    let reader = await node.durable(version, "reader")
    await reader.subscribe("$s/earliest/t/#", 1)
    assert.deepStrictEqual(await payloads(reader, 3), numbers(0, 3))
    await reader.disconnect()
    await publishAll(publisher, "t/a", numbers(3, 3))
    reader = await node.durable(version, "reader")
    assert.deepStrictEqual(await payloads(reader, 3), numbers(3, 3))
    await reader.subscribe("$s/earliest/t/#", 1)
    await reader.disconnect()
    await publishAll(publisher, "t/a", numbers(6, 3))
    await node.crash()
    publisher = await node.connect(5)
    await publishAll(publisher, "t/a", numbers(9, 1))
    assert.deepStrictEqual(await payloads(await node.durable(version, "reader"), 4), numbers(6, 4))
  })

  it("gets the messages in flight again before the next ones", async () => {
    const publisher = await start()
    await publishAll(publisher, "t/a", numbers(0, 10))
    const reader = await node.durable(5, "reader", { properties: { receiveMaximum: 2 } })
    await reader.subscribe("$s/earliest/t/#", 1)
    await reader.receivePublishes(2)
    await publishAll(publisher, "t/a", ["10"])
    await node.crash()
    assert.deepStrictEqual(await payloads(await node.durable(5, "reader"), 11), numbers(0, 11))
  })

  it.each(both)("is told if its position has expired (version %i)", async (version) => {
    const publisher = await start()
    const reader = await node.durable(version, "reader")
    await reader.subscribe("$stream/s", 1)
    await reader.disconnect()
    await publishAll(publisher, "t/a", ["lost"])
    assert.strictEqual(await Effect.runPromise(node.broker.services.streams.clear("s")), 1)
    await publishAll(publisher, "t/a", ["kept"])
    const [notice = "", kept] = await payloads(await node.durable(version, "reader"), 2)
    assert.deepInclude(JSON.parse(notice), { event: "expired", stream: "s", subscription: "$stream/s" })
    assert.strictEqual(kept, "kept")
  })
})

describe("a reader of a stream that is renamed", () => {
  const reload = async (change) => {
    await Effect.runPromise(node.broker.reload(change(node.broker.currentSettings)))
    node.broker.services.streams.onSecond()
  }
  const notice = async (reader) => JSON.parse((await payloads(reader, 1))[0])

  it("goes on with $s/, and is told if it has named the stream or if none is left", async () => {
    const publisher = await start()
    const [reader, named] = [await node.connect(4), await node.connect(4)]
    await reader.subscribe("$s/latest/t/#", 1)
    await named.subscribe("$stream/s", 1)
    await reload(withStream({ name: "new" }))
    await publishAll(publisher, "t/a", ["0"])
    assert.deepInclude(await notice(reader), { event: "moved", stream: "s", to: "new" })
    assert.deepStrictEqual(await payloads(reader, 1), ["0"])
    assert.deepInclude(await notice(named), { event: "removed", stream: "s", kept_by: [] })
    await reload((settings) => ({ ...settings, streams: [] }))
    assert.deepInclude(await notice(reader), { event: "removed", stream: "new" })
  })

  it("gets the rest of the former stream first, also after a restart and the same SUBSCRIBE", async () => {
    let name = "s"
    const publisher = await start((settings) => withStream({ name })(settings))
    let reader = await node.durable(5, "reader")
    await reader.subscribe("$s/latest/t/#", 1)
    await reader.disconnect()
    await publishAll(publisher, "t/a", ["0", "1"])
    name = "new"
    await node.crash()
    publishInside(node.broker, "t/a", "2")
    reader = await node.durable(5, "reader", { properties: { receiveMaximum: 1 } })
    const first = await reader.receive("publish", { payload: "0" })
    await reader.subscribe("$s/latest/t/#", 1)
    await reader.acknowledge(first)
    const [rest, moved, next] = await payloads(reader, 3)
    assert.deepStrictEqual([rest, JSON.parse(moved).event, next], ["1", "moved", "2"])
    await reader.disconnect()
    await node.restart()
    publishInside(node.broker, "t/a", "3")
    assert.deepStrictEqual(await payloads(await node.durable(5, "reader"), 1), ["3"])
  })
})

describe("a stream", () => {
  it("has a message on disk before its acknowledgement, and refuses it if the store fails", async () => {
    const memory = Effect.runSync(Effect.scoped(openMemory))
    let commit = memory.commit.bind(memory)
    const engine = Effect.succeed(engineWith(memory, { commit: (changes, now) => commit(changes, now) }))
    const publisher = await start(withStream(), engine)
    const reader = await node.connect(5)
    await reader.subscribe("$stream/s", 0)
    let release = () => {}
    const held = new Promise<void>((resolve) => release = resolve)
    commit = (changes, now) => Effect.andThen(Effect.promise(() => held), memory.commit(changes, now))
    const send = (messageId: number) =>
      publisher.send({ cmd: "publish", topic: "t/a", payload: "x", qos: 1, messageId, dup: false, retain: false })
    send(1)
    await eventually("the commit is under way", () => node.broker.services.journal.commits.oldestBatchMillis > 0)
    await publisher.expectNothing()
    await reader.expectNothing()
    release()
    await publisher.receive("puback", { reasonCode: 0 })
    await reader.receive("publish")

    commit = () => Effect.fail(storeFailure("full", "the disk is full"))
    // The stream has this message already, and keeps it when the store works again.
    send(2)
    await publisher.receive("disconnect", { reasonCode: 0x97 })
    const next = await node.connect(5)
    next.send({ cmd: "publish", topic: "t/a", payload: "x", qos: 1, messageId: 3, dup: false, retain: false })
    await next.receive("puback", { messageId: 3, reasonCode: 0x97 })
    await next.publish("t/a", "QoS 0")
    await next.ping()
    assert.strictEqual(stream()?.totals.notKept, 1)
  })

  it("keeps a message with QoS 0 through a stop, and through a crash once it has waited for a second", async () => {
    await (await start()).publish("t/a", "stop")
    await node.restart()
    await (await node.connect(4)).publish("t/a", "crash")
    const [log] = stream()?.logs.values() ?? []
    await eventually("the message is committed", () => log.readableEnd === log.head.end)
    await node.crash()
    assert.deepStrictEqual((await readAll(node.broker, "#")).payloads, ["stop", "crash"])
  })

  it("is declared, changed and removed by a reload, and keeps its messages", async () => {
    await start((settings) => settings)
    const { broker } = node
    const plain = broker.currentSettings
    const publish = (mark: string) => ["t/a", "u/a"].forEach((topic) => publishInside(broker, topic, `${topic}${mark}`))
    publish("0")
    await Effect.runPromise(broker.reload(withStream({ filters: ["t/#", "t/a"] })(plain)))
    publish("1")
    await Effect.runPromise(broker.reload(withStream({ filters: ["u/#"] })(plain)))
    publish("2")
    await Effect.runPromise(broker.reload(plain))
    publish("3")
    assert.strictEqual(broker.services.router.subscriptionCount, 0)
    await node.restart()
    assert.deepStrictEqual((await readAll(node.broker, "#")).payloads, ["t/a1", "u/a2"])
  })

  it("deletes messages above max_age", async () => {
    const publisher = await start(withStream({ maxAgeMillis: 200 }))
    await publishAll(publisher, "t/a", ["old"])
    await eventually("the message is deleted", () => stream()?.totals.deletedByAge === 1)
    assert.strictEqual(stream()?.bytes, 0)
    assert.deepInclude(await readAll(node.broker, "#"), { payloads: [], losses: [] })
  })
})
