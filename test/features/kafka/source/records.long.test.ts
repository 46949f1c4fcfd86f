// The parts of the Kafka source that need no server: topics and templates, unusual batches, and the plan of offsets.
import { Effect, Fiber, Result, Schema } from "effect"
import { assert, describe, it, vi } from "vitest"
import type { KafkaRecord } from "../../../../src/features/kafka/source/batches.ts"
import { checkSource } from "../../../../src/features/kafka/source/checkSource.ts"
import { Fetcher, type FetcherParts, Partition } from "../../../../src/features/kafka/source/Fetcher.ts"
import { planOffsets, signature, type Situation } from "../../../../src/features/kafka/source/planOffsets.ts"
import type { SourceRecord } from "../../../../src/features/kafka/source/RecordPublisher.ts"
import { fetchBytesOf } from "../../../../src/features/kafka/source/TopicRequests.ts"
import {
  kafkaSourceDefaults,
  kafkaSources,
  type KafkaSourceSettings
} from "../../../../src/features/kafka/settings/kafkaSources.ts"
import { type Compression, encodeBatch } from "../../../../src/features/kafka/client/recordBatch.ts"
import { crc32c } from "../../../../src/features/kafka/client/wire.ts"
import { InputError } from "../../../../src/base/std/InputError.ts"
import { eventually } from "../../../support/eventually.ts"
import { startInnerBrokerWithoutStore } from "../../../support/innerBroker.ts"
import { publishRecords } from "./publishRecords.ts"

const checked = (more: Partial<KafkaSourceSettings>) =>
  checkSource({
    ...kafkaSourceDefaults,
    name: "s",
    brokers: ["k:9092"],
    topic: "t",
    publishTopic: "in/${key}",
    ...more
  })

const mapped = (more: Partial<KafkaSourceSettings>, record: Partial<KafkaRecord>) =>
  Result.getOrThrow(checked(more)).mapping.map(
    { key: Buffer.from("k"), value: Buffer.from("v"), headers: [], timestamp: 5, ...record },
    { partition: 1, offset: 2 }
  )

describe("the topic of a record", () => {
  const topicOf = (publishTopic: string, publishFilter: string, key: string) => {
    const result = mapped({ publishTopic, publishFilter }, { key: Buffer.from(key, "latin1") })
    return result instanceof InputError ? undefined : result.topic
  }

  it.each([
    ["in/${key}", "", "a//b/", "in/a//b/"],
    ["in/${key}", "", "$state", "in/$state"],
    ["in/${key.id}/set", "", `{"id": 7}`, "in/7/set"],
    ["${key}", "a/#", "a/b", "a/b"],
    ["tenants/${key}/in", "", "acme", "tenants/acme/in"]
  ])("%s with the filter '%s' and the key %j is %s", (template, filter, key, topic) => {
    assert.strictEqual(topicOf(template, filter, key), topic)
  })

  it.each([
    ...["", "+", "a/#", "a\0", "\xff", "x".repeat(65_535)].map((key) => ["in/${key}", "", key]),
    ["in/${key.id}", "", `{"id": "\\ud800"}`],
    ["in/${key}/set", "", "a/b"],
    ["${key}", "a/#", "ab/c"],
    ...["$SYS/brokers", "$delayed/1/a", "$share/g/a", "tenants/acme/a"].map((key) => ["${key}", "#", key]),
    ["tenants/acme/${key}", "", "$SYS/clients"]
  ])("%# is refused: %s with the filter '%s'", (template = "", filter = "", key = "") => {
    assert.isUndefined(topicOf(template, filter, key))
  })
})

it.each<[Partial<KafkaSourceSettings>, string]>([
  [{ publishTopic: "${key}/a" }, "publish_topic"],
  [{ publishTopic: "in${key}" }, "publish_topic"],
  [{ publishTopic: "$delayed/5/${key}" }, "publish_topic"],
  [{ publishTopic: "in/#" }, "publish_topic"],
  [{ publishTopic: "${key}", publishFilter: "$SYS/#" }, "publish_filter"],
  [{ publishFilter: "out/#" }, "publish_filter"],
  [{ publishPayload: "${payload}" }, "publish_payload"],
  [{ topic: "" }, "topic"],
  [{ ca: "ca.crt" }, "ca"]
])("a source with %j has an error at %s", (more, key) => {
  assert.deepEqual(Result.getOrThrow(Result.flip(checked(more))).map((error) => error.key), [`kafka_sources.s.${key}`])
})

it("a start needs a real time with its zone", () => {
  const { codec } = kafkaSources.fields["start"] ?? assert.fail()
  const isValid = (start: string) => Result.isSuccess(Schema.decodeUnknownResult(codec.schema())(start))
  assert.isTrue(["end", "2026-05-01T08:00Z", "2026-05-01T00:00:00.5+02:00"].every(isValid))
  assert.isFalse(
    ["latest", "2026-05-01", "2026-05-01T08:00:00", "2026-02-30T08:00Z", "2026-13-01T08:00Z"].some(isValid)
  )
})

it("templates fill payload, QoS and RETAIN, and a tombstone stays empty", () => {
  const more = { publishPayload: "${value.a} ${partition}", publishQoS: "${headers.q}", publishRetain: "${value.r}" }
  const value = Buffer.from(`{"a": 12345678901234567890, "r": true}`)
  const headers = (qos: string) => [[Buffer.from("q"), Buffer.from(qos)] as const]
  const payload = Buffer.from("12345678901234567890 1")
  assert.deepInclude(mapped(more, { value, headers: headers("2") }), { payload, qos: 2, retain: true })
  assert.deepInclude(mapped(more, { value: null }), { payload: Buffer.alloc(0), qos: 1, retain: false })
  assert.instanceOf(mapped(more, { value, headers: headers("3") }), InputError)
  assert.instanceOf(mapped(more, { value: Buffer.from("{}") }), InputError)
  const binary = Buffer.of(255, 0)
  assert.deepInclude(mapped({ publishPayload: "${key}${value}" }, { value: binary }), {
    payload: Buffer.of(107, 255, 0)
  })
})

it("leaves out a header for a property that is invalid or repeated", () => {
  const headers = Object.entries({
    "mqtt-response-topic": ["a/#", "", "a\n", null, "first", "second"],
    "mqtt-correlation-data": [null, "x".repeat(65_536), "", "second"],
    "mqtt-content-type": ["\0", "first", "second"]
  }).flatMap(([name, all]) => all.map((one) => [Buffer.from(name), one === null ? null : Buffer.from(one)] as const))
  assert.deepInclude(mapped({}, { headers }), {
    properties: { responseTopic: "first", correlationData: Buffer.alloc(0), contentType: "first" },
    leftOut: 10
  })
})

describe("a fetcher", () => {
  const batch = (
    offset: number,
    values: ReadonlyArray<string>,
    { compression = "none" as Compression, key = null as string | null, span = 0 } = {}
  ) => {
    const records = values.map((value) => ({ key, value, headers: [], timestamp: 0 }))
    const bytes = encodeBatch(records, { producerId: -1n, producerEpoch: -1, firstSequence: -1, compression })
    bytes.writeBigInt64BE(BigInt(offset))
    // Compaction keeps the last offset of a batch.
    if (span > 0) bytes.writeInt32BE(span - 1, 23)
    bytes.writeUInt32BE(crc32c(bytes.subarray(21)), 17)
    return { bytes, end: offset + (span || values.length) }
  }

  let longestSlice = 0

  /** Each fetch has two batches from the offset on, and the beginning of a third. */
  const read = async (
    from: number,
    log: ReadonlyArray<ReturnType<typeof batch>>,
    damage?: (records: Buffer) => void
  ) => {
    const partition = new Partition(0, from)
    const end = log.at(-1)?.end ?? 0
    const seen: Array<string> = []
    longestSlice = 0
    const fetch = () => {
      const parts = log.filter((one) => one.end > partition.offset).slice(0, 3)
      const records = Buffer.concat(parts.map(({ bytes }, index) => index < 2 ? bytes : bytes.subarray(0, 30)))
      damage?.(records)
      const fetched = { index: 0, errorCode: 0, lastStableOffset: BigInt(end), abortedTransactions: [], records }
      return parts.length === 0 ? Effect.never : Effect.succeed([fetched])
    }
    const publish = (entries: ReadonlyArray<SourceRecord>) =>
      Effect.sync(() => {
        longestSlice = Math.max(longestSlice, entries.length)
        for (const { offset, onDone, record } of entries) {
          if (record !== undefined) seen.push(`${offset} ${record instanceof InputError ? "dead" : record.value}`)
          onDone(false)
        }
      })
    const parts = {
      requests: { fetch },
      publisher: { publish },
      whenOpen: Effect.void,
      onProgress() {},
      onError() {},
      onMissed: () => seen.push("missed")
    }
    const fiber = Effect.runFork(new Fetcher(parts as unknown as FetcherParts, 1, [partition]).run)
    await eventually("all is read", () => partition.offset === end)
    await Effect.runPromise(Fiber.interrupt(fiber))
    return seen
  }

  it("begins within a batch, passes the gaps of compaction, and fetches a cut batch again", async () => {
    const log = [batch(0, ["a", "b"], { span: 5 }), batch(9, ["c"]), batch(10, ["d"], { span: 3 })]
    assert.deepEqual(await read(1, log), ["1 b", "9 c", "10 d"])
  })

  it("fetches a batch again that the network has damaged", async () => {
    let faults = 2
    const seen = await read(0, [batch(0, ["a"])], (records) => void (faults-- > 0 && records.fill(1, 62, 64)))
    assert.deepEqual(seen, ["0 a"])
  })

  it("makes one dead letter of a corrupt batch, and does not trust its last offset", async () => {
    const corrupt = batch(1, ["b", "c"])
    corrupt.bytes.writeInt32BE(1_000, 23)
    assert.deepEqual(await read(0, [batch(0, ["a"]), corrupt, batch(3, ["d"])]), ["0 a", "1 dead", "3 d"])
  })

  it("makes a dead letter of a batch that decompresses above the limit", async () => {
    const huge = batch(0, ["x".repeat(33 * 1024 * 1024)], { compression: "gzip" })
    assert.deepEqual(await read(0, [huge, batch(1, ["a"])]), ["0 dead", "1 a"])
  })

  it("counts more than the values against the bytes of a slice", async () => {
    const large = { compression: "gzip", key: "k".repeat(1024 * 1024) } as const
    assert.lengthOf(await read(0, [batch(0, ["a", "b"], large), batch(2, ["c", "d"], large)]), 4)
    assert.isAtMost(longestSlice, 2)
  })
})

describe("the memory of a source", () => {
  it("does not grow with the number of leaders", () => {
    assert.deepEqual([1, 3, 4, 64].map((leaders) => leaders * fetchBytesOf(leaders) / 2 ** 20), [4, 12, 12, 12])
  })

  it("keeps no fetch for a dead letter, and has its garbage collected", async ({ onTestFinished }) => {
    const at = await startInnerBrokerWithoutStore((same) => same)
    onTestFinished(() => at.stop())
    const check = vi.spyOn(at.broker.services.memory.collector ?? assert.fail(), "check")
    const fetched = Buffer.alloc(4 * 1024 * 1024, 255)
    const [letter] = await publishRecords(at.broker, [{ key: null, value: fetched.subarray(0, 2) }])
    assert.deepEqual(letter?.record?.value, Buffer.of(255, 255))
    assert.strictEqual(letter?.record?.value?.buffer.byteLength, 2)
    assert.isNotEmpty(check.mock.calls)
  })
})

describe("the plan of offsets", () => {
  const known = { topicId: "id", offsets: [7], isLive: true }
  const plan = (offset: number, metadata: string, more: Partial<Situation> = {}) =>
    planOffsets({
      topicId: "id",
      run: "me",
      known,
      committed: [{ offset, metadata }],
      sent: [[5]],
      hadMembers: false,
      ...more
    })

  it("keeps its position beside another broker with the same group", () => {
    assert.deepInclude(plan(9, signature("id", "other")), { offsets: [7], hasRival: true })
  })

  it("knows its own commit on a server that drops the text", () => {
    assert.deepInclude(plan(5, ""), { offsets: [7], reset: 0 })
  })

  it("ignores an offset that was committed for a former topic of the same name", () => {
    assert.deepInclude(plan(5, signature("id", "me"), { topicId: "new" }), { offsets: [0], isTopicNew: true })
  })
})
