// The sink for Kafka against one real node. Java's consumer reads what it has written.
import { Effect, Redacted } from "effect"
import { randomBytes, randomUUID } from "node:crypto"
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest"
import { trySink } from "../../../../src/features/messageRules/dryRun/sink/handlers.ts"
import type { ValueMap } from "../../../../src/features/messageRules/sql/Value.ts"
import { compressions, isAvailable } from "../../../../src/features/kafka/client/recordBatch.ts"
import { failureOf } from "../../../../src/features/kafka/client/KafkaFailed.ts"
import { sinkDefaults } from "../../../support/sinkDefaults.ts"
import {
  type GivenSink,
  publishAtOnce,
  reasonsOf,
  results,
  verdictOf,
  withRulesFor,
  withSink,
  writeOnce
} from "../../messageRules/sinks/withSink.ts"
import { type ConsumedRecord, Kafka, kafkaStartMillis, kafkaUsers, missingKafka } from "../../../support/Kafka.ts"
import { FaultyProxy } from "../client/FaultyProxy.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"

const binary = Buffer.from([0, 255, 128, 10])
const patience = { timeout: 30_000, interval: 20 }
const all = `SELECT * FROM "t/#"`

const numbered = (count: number, keys = 7): Array<ValueMap> =>
  Array.from({ length: count }, (_, n) => ({ clientid: `k${n % keys}`, n }))

const headersOf = ({ headers }: ConsumedRecord) => headers.map(([name, value]) => [name, value?.toString() ?? null])

describe.skipIf(missingKafka !== undefined)("the sink for Kafka", () => {
  let kafka: Kafka
  beforeAll(async () => void (kafka = await Kafka.shared()), kafkaStartMillis)
  afterAll(() => kafka.stop())

  const to = (topic: string, more: Partial<GivenSink> = {}): GivenSink => ({
    type: "kafka",
    brokers: kafka.brokers(),
    topic,
    batchMillis: 5,
    retryMinMillis: 100,
    retryMaxMillis: 200,
    ...more
  })
  const asApp = (): Partial<GivenSink> => ({
    brokers: kafka.brokers("sasl"),
    saslMechanism: "plain",
    username: "app",
    password: Redacted.make(kafkaUsers.app)
  })
  const values = async (topic: string) => (await kafka.consume(topic)).map(({ value }) => String(value))

  /** Each number is there once, and those of a key ascend. */
  const expectInOrder = async (topic: string, numbers: ReadonlyArray<number>) => {
    const records = await kafka.consume(topic)
    const numbersOf = (some: ReadonlyArray<ConsumedRecord>) => some.map(({ value }) => Number(String(value)))
    expect(numbersOf(records).sort((a, b) => a - b)).toEqual(numbers)
    for (const ofKey of Map.groupBy(records, ({ key }) => String(key)).values()) {
      expect(numbersOf(ofKey)).toEqual(numbersOf(ofKey).sort((a, b) => a - b))
    }
  }
  const upTo = (count: number, ...without: Array<number>) =>
    Array.from({ length: count }, (_, n) => n).filter((n) => !without.includes(n))

  describe("records", () => {
    it("SELECT * gives the payload byte for byte, with the client ID, the topic, the ID and the properties", async () => {
      const topic = await kafka.createTopic()
      const payloads = [binary, Buffer.alloc(0), Buffer.from(`\ufeff{ "a": 1.0, "b": "ä\u2028" }\0`)]
      const begun = Date.now()
      await withRulesFor(to(topic), [{ name: "r", sql: all }], async (broker, statuses) => {
        const client = await broker.connect(5, { clientId: "meter" })
        const userProperties = { a: ["1", "2"], "mqtt-topic": "forged" }
        client.send(...payloads.map((payload, index) => ({
          ...{ cmd: "publish", topic: "t/1", payload, qos: 0, dup: false, retain: false } as const,
          properties: index === 0 ? { userProperties } : {}
        })))
        await expect.poll(() => statuses()[0]?.written, patience).toBe(3)
      })
      const records = await kafka.consume(topic)
      expect(records.map(({ key, value }) => [String(key), value])).toEqual(payloads.map((one) => ["meter", one]))
      const own = [["mqtt-message-id", expect.stringMatching(/^[\da-f]{32}$/)], ["mqtt-topic", "t/1"], [
        "emqttd-path",
        expect.stringContaining(topic)
      ]]
      expect(records.map(headersOf)).toEqual([
        [...own, ["a", "1"], ["a", "2"], ["user-mqtt-topic", "forged"]],
        own,
        own
      ])
      for (const { timestamp } of records) expect(Math.abs(timestamp - begun)).toBeLessThan(60_000)
    })

    it("other results are JSON, and keep the whole client ID and topic although SELECT lacks them", async () => {
      const topic = await kafka.createTopic()
      const [clientId, long] = ["c".repeat(300), `t/${"x".repeat(300)}`]
      const rules = [
        { name: "select", sql: `SELECT payload.list AS list, 'own' AS topic FROM "t/#"` },
        { name: "each", sql: `FOREACH payload.list FROM "t/#"` },
        { name: "event", sql: `SELECT * FROM "$events/client_connected"` }
      ]
      await withRulesFor(to(topic), rules, async (broker, statuses) => {
        const client = await broker.connect(5, { clientId })
        const message = {
          topic: long,
          payload: `{"list":[{"a":1},{"a":2}]}`,
          qos: 0,
          dup: false,
          retain: false
        } as const
        client.send({ cmd: "publish", ...message, properties: { userProperties: { p: "q" } } })
        await expect.poll(() => statuses().map(({ written }) => written), patience).toEqual([1, 2, 1])
        expect(statuses().flatMap(({ warnings }) => warnings)).toEqual([])
      })
      const records = await kafka.consume(topic)
      expect(new Set(records.map(({ key }) => String(key)))).toEqual(new Set([clientId]))
      expect(new Set(records.map((one) => headersOf(one)[0]?.[1])).size).toBe(4)
      const rows = records.map((one) => [JSON.parse(String(one.value)), ...headersOf(one).slice(1)])
      const headers = [["mqtt-topic", long], ["emqttd-path", expect.stringContaining(topic)], ["p", "q"]]
      expect(rows).toEqual(expect.arrayContaining([
        [{ list: [{ a: 1 }, { a: 2 }], topic: "own" }, ...headers],
        [{ a: 1 }, ...headers],
        [{ a: 2 }, ...headers],
        [expect.objectContaining({ event: "client.connected" }), headers[1]]
      ]))
    })

    it("fills the templates from the fields of SELECT *, also after a restart", async () => {
      const topic = `topic-${randomUUID()}`
      const sink = to(topic, {
        recordKey: "${payload.id}",
        recordHeaders: ["qos: at ${qos}", "none: ${payload.none}"],
        recordTimestamp: "${payload.at}"
      })
      await withRulesFor(sink, [{ name: "r", sql: all, template: `{"on": \${node}, "v": \${payload.v}}` }], async (
        broker,
        statuses
      ) => {
        await publishAtOnce(broker, [["t/1", `{"id": 7, "at": 1700000000123, "v": "x"}`]])
        await expect.poll(() => statuses()[0]?.reason, patience).toContain("does not exist")
        await broker.restart()
        await kafka.createTopic({ name: topic })
        await expect.poll(() => statuses()[0]?.written, patience).toBe(1)
      }, "sync")
      const [record] = await kafka.consume(topic)
      expect(record).toMatchObject({ key: Buffer.from("7"), timestamp: 1_700_000_000_123 })
      expect(JSON.parse(String(record?.value))).toEqual({ on: expect.stringMatching(/./), v: "x" })
      expect(record && headersOf(record).slice(3)).toEqual([["qos", "at 0"], ["none", null]])
    })

    it("a waiting result keeps its fields when the rule changes to SELECT *", async () => {
      const topic = `topic-${randomUUID()}`
      const rule = { name: "r", sql: `SELECT payload, qos FROM "t/#"` }
      await withRulesFor(to(topic), [rule], async (broker, statuses) => {
        await publishAtOnce(broker, [["t/1", "old"]])
        await expect.poll(() => statuses()[0]?.reason, patience).toContain("does not exist")
        const { extensions, services: { settings } } = broker.broker
        const rules = settings.message_rules.map((one) => ({ ...one, sql: all }))
        await Effect.runPromise(
          extensions.get(MessageRulesService)?.apply({ ...settings, message_rules: rules }) ?? Effect.void
        )
        await publishAtOnce(broker, [["t/1", "new"]])
        await kafka.createTopic({ name: topic })
        await expect.poll(() => statuses()[0]?.written, patience).toBe(2)
      })
      expect(await values(topic)).toEqual([`{"payload":"old","qos":0}`, "new"])
    })

    it("sends no request above a megabyte, for which Event Hubs would close the connection", async () => {
      const [topic, proxy] = [await kafka.createTopic({ partitions: 12 }), await FaultyProxy.to(kafka.port())]
      const rows = numbered(100, 100).map((row) => ({ ...row, pad: " ".repeat(15_000) }))
      expect(await writeOnce(to(topic, { brokers: proxy.brokers }), "${n}${pad}", ...rows)).toBeUndefined()
      expect(proxy.batches.length).toBe(2)
      await expectInOrder(topic, upTo(100))
    })

    it("picks the partition that Java's client picks", async () => {
      const [ours, java] = [await kafka.createTopic({ partitions: 11 }), await kafka.createTopic({ partitions: 11 })]
      const keys = [
        "",
        "ä€😀",
        "€".repeat(256),
        "€".repeat(257),
        ...upTo(200).flatMap((n) => [`d-${n}`, randomBytes(n % 23)])
      ]
      await kafka.produce(java, keys.map((key, n) => ({ key, value: String(n) })))
      await writeOnce(to(ours, { recordKey: "${key}" }), "${n}", ...keys.map((key, n) => ({ key, n })))
      const places = async (topic: string) =>
        (await kafka.consume(topic)).map((
          { key, partition, value }
        ) => [partition, key?.toString("hex"), String(value)])
      expect(await places(ours)).toEqual(await places(java))
    })

    it("keeps the records of a client together if their key is missing", async () => {
      const topic = await kafka.createTopic({ partitions: 4 })
      await writeOnce(to(topic, { recordKey: "${none}" }), "${clientid}", ...numbered(60, 20))
      const records = await kafka.consume(topic)
      expect(records.map(({ key }) => key)).toEqual(Array(60).fill(null))
      expect(new Set(records.map(({ partition, value }) => `${partition} ${value}`)).size).toBe(20)
      expect(new Set(records.map(({ partition }) => partition)).size).toBe(4)
    })

    it("compresses with each codec", async () => {
      const [topic, codecs] = [await kafka.createTopic(), compressions.filter(isAvailable)]
      const rows = numbered(300).map((row) => ({ ...row, text: "long ".repeat(100) }))
      for (const compression of codecs) expect(await writeOnce(to(topic, { compression }), "", ...rows)).toBeUndefined()
      expect(await values(topic)).toEqual(codecs.flatMap(() => rows.map((row) => JSON.stringify(row))))
    })
  })

  describe("retries", () => {
    it("keeps a key's order across clients, lost responses, moved leaders and back-offs, and doubles nothing", async () => {
      const [topic, proxy] = [await kafka.createTopic({ partitions: 12 }), await FaultyProxy.to(kafka.port())]
      const lost = Array<"lose response">(4).fill("lose response")
      proxy.faults.push(...lost, "pass", 6, 19, 19, 19, "lose request", "pass", 7, ...lost)
      const sink = to(topic, { brokers: proxy.brokers, recordKey: "${topic}", batchSize: 50 })
      await withRulesFor(sink, [{ name: "r", sql: all }], async (broker, statuses) => {
        for (let from = 0; from < 600; from += 30) {
          await publishAtOnce(broker, upTo(30).map((n) => [`t/${n % 13}`, String(from + n)]))
        }
        await expect.poll(() => statuses()[0], patience).toMatchObject({ written: 600, state: "running" })
        expect(statuses()[0]?.retried).toBeGreaterThan(1)
        expect(statuses()[0]?.lastError?.reason).toContain("sinks.s")
        expect(statuses()[0]?.writtenPerSecond).toBeGreaterThan(0)
      })
      expect(proxy.faults).toEqual([])
      expect(proxy.batches[3]).toEqual(proxy.batches[0])
      await expectInOrder(topic, upTo(600))
    })

    it("repeats an unacknowledged tail after a restart, with the same IDs", async () => {
      const [topic, proxy] = [await kafka.createTopic(), await FaultyProxy.to(kafka.port())]
      proxy.otherwise = "lose response"
      await withRulesFor(to(topic, { brokers: proxy.brokers }), [{ name: "r", sql: all }], async (broker, statuses) => {
        await publishAtOnce(broker, upTo(5).map((n) => ["t/1", String(n)]))
        await expect.poll(() => kafka.count(topic), patience).toBeGreaterThan(0)
        await broker.restart()
        proxy.otherwise = "pass"
        await expect.poll(() => statuses()[0]?.written, patience).toBe(5)
      }, "sync")
      const copies = (await kafka.consume(topic)).map((record) => `${record.value} ${headersOf(record)[0]}`)
      expect(copies.length).toBeGreaterThan(5)
      expect([...new Set(copies)].map((copy) => parseInt(copy))).toEqual(upTo(5))
    })

    it("reports the partitions that have succeeded beside one that fails", async () => {
      const [topic, proxy] = [await kafka.createTopic({ partitions: 3 }), await FaultyProxy.to(kafka.port())]
      proxy.otherwise = 19
      const rows = results(...numbered(30))
      await withSink(to(topic, { brokers: proxy.brokers }), "${n}", async (write) => {
        const failure = await write(rows)
        expect(failure).toMatchObject({ kind: "passing", message: expect.stringContaining("NOT_ENOUGH_REPLICAS") })
        await expectInOrder(topic, upTo(30, ...failure?.left ?? []))
        proxy.otherwise = "pass"
        expect(await write(rows.filter((_, n) => failure?.left?.has(n)))).toBeUndefined()
      })
      await expectInOrder(topic, upTo(30))
    })

    it.each(
      [
        ["lose response", 2, [0, 1, 2, 3, 4, 5, 6, 7]],
        ["lose response", 4, [0, 1, 2, 3, 4, 5, 6, 7]],
        ["lose request", 4, [4, 5, 6, 7]]
      ] as const
    )('after "%s" and %i expired results of four, later ones arrive once', async (fault, expired, found) => {
      const [topic, proxy] = [await kafka.createTopic(), await FaultyProxy.to(kafka.port())]
      const rows = results(...numbered(8))
      await withSink(to(topic, { brokers: proxy.brokers }), "${n}", async (write) => {
        proxy.otherwise = fault
        expect((await write(rows.slice(0, 4)))?.kind).toBe("passing")
        proxy.otherwise = "pass"
        expect(await write(rows.slice(expired))).toBeUndefined()
      })
      await expectInOrder(topic, found)
    })

    it.each([45, 47, 59])("gets a new producer ID after the error %i", async (code) => {
      const [topic, proxy] = [await kafka.createTopic({ partitions: 2 }), await FaultyProxy.to(kafka.port())]
      proxy.faults.push("pass", code)
      const rows = results(...numbered(30))
      await withSink(to(topic, { brokers: proxy.brokers }), "${n}", async (write) => {
        for (const from of [0, 10, 20]) expect(await write(rows.slice(from, from + 10))).toBeUndefined()
      })
      expect(new Set(proxy.batches.map((batch) => batch.readBigInt64BE(43))).size).toBe(2)
      await expectInOrder(topic, upTo(30))
    })

    it.each([2, 44])("sends the same batch again at once after the error %i", async (code) => {
      const [topic, proxy] = [await kafka.createTopic(), await FaultyProxy.to(kafka.port())]
      proxy.faults.push(code)
      expect(await writeOnce(to(topic, { brokers: proxy.brokers }), "${n}", ...numbered(1))).toBeUndefined()
      expect(proxy.batches[1]).toEqual(proxy.batches[0])
      await expectInOrder(topic, [0])
    })

    it("follows the retry rules of Java's client, with a few exceptions", async () => {
      const differing = Object.entries(await kafka.retriableCodes()).flatMap(([code, isRetriable]) => {
        const { codeName, kind } = failureOf(Number(code), "")
        return codeName.startsWith("error ") || isRetriable === (kind === "unavailable") ? [] : [Number(code)]
      })
      expect(differing.sort((one, other) => one - other)).toEqual([-1, 1, 3, 8, 44, 45, 47, 49, 59, 90])
    })

    it("uses new partitions after a minute", async () => {
      const topic = await kafka.createTopic()
      const rows = results(...numbered(40, 20))
      await withSink(to(topic), "${n}", async (write) => {
        await write(rows.slice(0, 20))
        await kafka.addPartitions(topic, 3)
        const now = performance.now.bind(performance)
        const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + 61_000)
        expect(await write(rows.slice(20)).finally(() => clock.mockRestore())).toBeUndefined()
      })
      expect(new Set((await kafka.consume(topic)).map(({ partition }) => partition)).size).toBe(3)
    })

    it("goes on when the topic is made again with fewer partitions", async () => {
      const topic = await kafka.createTopic({ partitions: 6 })
      await withRulesFor(to(topic, { recordKey: "${topic}" }), [{ name: "r", sql: all }], async (broker, statuses) => {
        const publish = () => publishAtOnce(broker, upTo(40).map((n) => [`t/${n % 13}`, String(n)]))
        await publish()
        await expect.poll(() => statuses()[0]?.written, patience).toBe(40)
        await kafka.deleteTopic(topic)
        await kafka.createTopic({ name: topic, partitions: 2 })
        await publish()
        await expect.poll(() => statuses()[0]?.written, patience).toBe(80)
      })
      await expectInOrder(topic, upTo(40))
    })
  })

  describe("refusals", () => {
    it("fits batches to the topic's limit, and refuses only the record that is too large", async () => {
      const topic = await kafka.createTopic({ partitions: 3, configs: { "max.message.bytes": 20_000 } })
      const rows = numbered(200).map((row, n) => ({ ...row, pad: " ".repeat(n === 77 ? 30_000 : 1_000) }))
      const failure = await writeOnce(to(topic), "${n}${pad}", ...rows)
      expect(reasonsOf(failure)).toEqual([[77, expect.stringContaining("MESSAGE_TOO_LARGE")]])
      await expectInOrder(topic, upTo(200, 77))
    })

    it("a dead letter keeps its key and headers for the retry", async () => {
      const topic = await kafka.createTopic({ configs: { "max.message.bytes": 1_000 } })
      const rule = { name: "r", sql: `SELECT payload FROM "t/#"`, template: "${payload}", bytes: "base64" } as const
      const [clientId, payload] = ["c".repeat(200), Buffer.alloc(2_000, 255)]
      await withRulesFor(to(topic), [rule], async (broker, statuses) => {
        const client = await broker.connect(5, { clientId })
        const message = { topic: "t/1", payload, qos: 0, dup: false, retain: false } as const
        client.send({ cmd: "publish", ...message, properties: { userProperties: { p: "q" } } })
        await expect.poll(() => statuses()[0]?.deadLetters, patience).toBe(1)
        await kafka.configure(topic, { "max.message.bytes": 10_000 })
        await broker.restart()
        await expect.poll(() => {
          broker.broker.extensions.get(MessageRulesService)?.retry("r")
          return statuses()[0]?.written
        }, patience).toBe(1)
      })
      const rows = (await kafka.consume(topic)).map((one) => [`${one.key}`, `${one.value}`, headersOf(one).at(-1)])
      expect(rows).toEqual([[clientId, payload.toString("base64"), ["p", "q"]]])
    })

    it("refuses only the records without a key on a compacted topic, unless none can have one", async () => {
      const topic = await kafka.createTopic({ partitions: 2, configs: { "cleanup.policy": "compact" } })
      const rows = numbered(20).map((row, n) => ({ ...row, key: n === 3 || n === 11 ? null : `${n}` }))
      const failure = await writeOnce(to(topic, { recordKey: "${key}" }), "${n}", ...rows)
      expect(reasonsOf(failure)).toEqual([3, 11].map((n) => [n, expect.stringContaining("INVALID_RECORD")]))
      const keyless = await writeOnce(to(topic, { recordKey: "" }), "${n}", ...rows)
      expect([verdictOf(keyless), keyless?.refused?.size]).toEqual(["doubtful", 20])
      await expectInOrder(topic, upTo(20, 3, 11))
    })

    it("without keys, a result for a compacted topic waits until another topic has taken one", async () => {
      const prefix = `topic-${randomUUID()}.`
      await kafka.createTopic({ name: `${prefix}compact`, configs: { "cleanup.policy": "compact" } })
      await kafka.createTopic({ name: `${prefix}good` })
      const sink = to(prefix + "${payload}", { recordKey: "" })
      await withRulesFor(sink, [{ name: "r", sql: all }], async (broker, statuses) => {
        await publishAtOnce(broker, [["t/1", "compact"]])
        await expect.poll(() => statuses()[0]?.reason, patience).toContain("Set record_key")
        expect(statuses()[0]?.deadLetters).toBe(0)
        await publishAtOnce(broker, [["t/1", "good"]])
        await expect.poll(() => statuses()[0], patience).toMatchObject({ written: 1, deadLetters: 1, state: "running" })
      })
    })

    it("refuses the wrong time of a device, and lets results wait if the broker's own time is wrong", async () => {
      const topic = await kafka.createTopic()
      const [now, ahead] = [Date.now(), Date.now() + 7_200_000]
      const times = [now, ahead, Math.floor(now / 1000), "noon", now + 0.5, null]
      const sink = to(topic, { recordTimestamp: "${at}" })
      const failure = await writeOnce(sink, "${n}", ...times.map((at, n) => ({ at, n })))
      expect(reasonsOf(failure)).toEqual([
        [1, expect.stringContaining("INVALID_TIMESTAMP")],
        ...[2, 3, 4].map((n) => [n, expect.stringContaining("milliseconds")])
      ])
      const stamped = [6, 7, 8].map((n) => ({ n, timestamp: ahead }))
      const waiting = await writeOnce(to(topic), "${n}", ...stamped)
      expect([waiting?.kind, waiting?.left?.size, waiting?.refused?.size]).toEqual(["setting", 3, 0])
      expect(waiting?.message).toContain("Check the clocks")
      expect(await writeOnce(to(topic, { recordTimestamp: "now" }), "${n}", ...stamped)).toBeUndefined()
      await expectInOrder(topic, [0, 5, 6, 7, 8])
    })

    it("dead-letters the results for a bad topic from placeholders, but only if another topic works", async () => {
      const prefix = `topic-${randomUUID()}.`
      const sites = ["unknown", "denied", "described", "a/b", null]
      await kafka.createTopic({ name: `${prefix}denied` })
      await kafka.allow("app", "describe", "topic", await kafka.createTopic({ name: `${prefix}described` }))
      await kafka.allow("app", "write", "topic", `${prefix}unknown`)
      await withSink(to(prefix + "${site}", asApp()), "${n}", async (write) => {
        const waiting = await write(results(...sites.slice(0, 3).map((site) => ({ site }))))
        expect([waiting?.kind, waiting?.left?.size, waiting?.refused?.size]).toEqual(["setting", 3, 0])
        expect(waiting?.message).toContain(`topic "${prefix}*"`)
        await kafka.allow("app", "write", "topic", await kafka.createTopic({ name: `${prefix}good` }))
        const alone = await write(results(...sites.map((site) => ({ site }))))
        const reasons = ["UNKNOWN_TOPIC", "AUTHORIZATION", "AUTHORIZATION", "is invalid", "is missing"]
        expect(reasonsOf(alone)).toEqual(reasons.map((text, n) => [n, expect.stringContaining(text)]))
        const mixed = await write(results(...["good", ...sites, "good"].map((site, n) => ({ site, n }))))
        expect([mixed?.kind, mixed?.refused?.size]).toEqual(["data", 5])
      })
      expect(await values(`${prefix}good`)).toEqual(["0", "6"])
    })
  })

  it("the dry run checks the login, the topic and the right to write, and writes nothing", async () => {
    const topic = await kafka.createTopic({ partitions: 2 })
    const tried = async (given: GivenSink) => {
      const { steps } = await Effect.runPromise(
        trySink({ ...sinkDefaults, name: "s", ...given }, { dataDir: "" }, undefined)
      )
      return `${steps.at(-1)?.ok} ${steps.at(-1)?.text}`
    }
    expect(await tried(to(`${topic}-not`))).toMatch(/^false .*does not exist/)
    expect(await tried(to(topic, { ...asApp(), password: Redacted.make("wrong") }))).toMatch(/^false .*credentials/)
    await kafka.allow("app", "describe", "topic", topic)
    expect(await tried(to(topic, asApp()))).toMatch(/^false .*ACLs deny/)
    await kafka.allow("app", "write", "topic", topic)
    const found = `true topic "${topic}" has 2 partitions, and the user may write to it`
    expect(await tried(to(topic, asApp()))).toBe(found)
    expect(await tried(to(topic.slice(0, -2) + "${end}", asApp()))).toBe(found)
    expect(await values(topic)).toEqual([])
  })
})
