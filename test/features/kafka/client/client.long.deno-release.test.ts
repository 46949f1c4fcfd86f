// The Kafka client against one real node. Java's client checks what we write, and writes what we read.
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import type { KafkaClient } from "../../../../src/features/kafka/client/KafkaClient.ts"
import { KafkaCode, KafkaFailed } from "../../../../src/features/kafka/client/KafkaFailed.ts"
import {
  batchesIn,
  type Compression,
  compressions,
  encodeBatch,
  isAbortMarker,
  isAvailable,
  type NewRecord,
  recordsOf
} from "../../../../src/features/kafka/client/recordBatch.ts"
import * as wire from "../../../../src/features/kafka/client/wire.ts"
import { Kafka, kafkaStartMillis, missingKafka } from "../../../support/Kafka.ts"
import { fresh, openTestClient, patience, run } from "./openTestClient.ts"

const binary = Buffer.from([0, 255, 128, 10])
const samples = [
  { key: "ä", value: binary, headers: [["a", "1"], ["a", binary], ["none", null]], timestamp: 1_700_000_000_000 },
  { key: null, value: "", headers: [], timestamp: 5 },
  { key: "", value: null, headers: [], timestamp: 1_700_000_000_001 },
  { key: binary, value: "long ".repeat(40_000), headers: [["", ""]], timestamp: 1_700_000_000_002 }
] satisfies Array<NewRecord>

const hex = (bytes: string | Uint8Array | null) => bytes === null ? null : Buffer.from(bytes).toString("hex")
type Comparable = Omit<NewRecord, "headers"> & { headers: ReadonlyArray<readonly [string | Buffer, NewRecord["key"]]> }
const compared = ({ headers, key, timestamp, value }: Comparable) =>
  [timestamp, hex(key), hex(value), headers.map((header) => header.map(hex))] as const

const batchOf = (records: ReadonlyArray<NewRecord>, compression: Compression = "none") =>
  encodeBatch(records, { producerId: -1n, producerEpoch: -1, firstSequence: -1, compression })

const fetchOf = (name: string, maxWaitMillis = 0) =>
  wire.fetchRecords({
    maxWaitMillis,
    maxBytes: 1e6,
    partitionMaxBytes: 1e6,
    topics: [{ name, partitions: [{ index: 0, offset: 0n }] }]
  })

const fetched = async (client: KafkaClient, request: ReturnType<typeof fetchOf>) => {
  const partition = (await run(client.request(1, request, patience))).topics[0]?.partitions[0]
  const batches = batchesIn(partition?.records ?? Buffer.alloc(0))
  const records = batches.flatMap((batch) => {
    const read = recordsOf(batch, 1e6)
    if (read instanceof KafkaFailed) throw read
    return read
  })
  return { partition, batches, records }
}

describe.skipIf(missingKafka !== undefined)("the Kafka client", () => {
  let kafka: Kafka
  beforeAll(async () => void (kafka = await Kafka.shared()), kafkaStartMillis)
  afterAll(() => kafka?.stop())

  const connected = async (settings = {}) => {
    const client = openTestClient({ brokers: kafka.brokers(), ...settings })
    await run(client.metadata([], fresh))
    return client
  }

  it.each(compressions.filter(isAvailable))(
    "exchanges records with Java's client, compression %s",
    async (compression) => {
      const [client, ours, theirs] = await Promise.all([connected(), kafka.createTopic(), kafka.createTopic()])
      const batch = batchOf(samples, compression)
      await run(
        client.request(1, wire.produce([{ name: ours, partitions: [{ index: 0, batch }] }], patience), patience)
      )
      expect((await kafka.consume(ours)).map(compared)).toEqual(samples.map(compared))
      await kafka.produce(theirs, samples, { compression })
      const { batches, records } = await fetched(client, fetchOf(theirs))
      expect(records.map(compared)).toEqual(samples.map(compared))
      if (compression === "none") return
      expect(batches.map((one) => recordsOf(one, 200_000)).at(-1)).toMatchObject({
        kind: "data",
        message: expect.stringContaining("more than 200000 bytes")
      })
    }
  )

  it("caches metadata, and creates no topic", async () => {
    const [client, topic] = await Promise.all([connected(), kafka.createTopic({ partitions: 2 })])
    const { clusterId, topics } = await run(client.metadata([topic, "absent", "a/b"], fresh))
    expect(clusterId).not.toBe("")
    expect([...topics]).toMatchObject([
      ["a/b", { code: KafkaCode.InvalidTopic }],
      [topic, { leaders: [1, 1] }],
      ["absent", { kind: "setting", codeName: "UNKNOWN_TOPIC_OR_PARTITION" }]
    ])
    await kafka.addPartitions(topic, 3)
    const leaders = async (maxAgeMillis: number) =>
      (await run(client.metadata([topic], { ...fresh, maxAgeMillis }))).topics.get(topic)
    expect(await leaders(Infinity)).toMatchObject({ leaders: [1, 1] })
    expect(await leaders(0)).toMatchObject({ leaders: [1, 1, 1] })
    await expect(kafka.describe("absent")).rejects.toThrow("UnknownTopic")
  })

  it("returns the code of each partition of a response that is partly refused", async () => {
    const name = await kafka.createTopic({ partitions: 2, configs: { "max.message.bytes": 1_000 } })
    const partitions = [{ index: 0, batch: batchOf(samples) }, { index: 1, batch: batchOf(samples.slice(0, 1)) }]
    const { responses } = await run(
      (await connected()).request(1, wire.produce([{ name, partitions }], patience), patience)
    )
    const codes = responses[0]?.partitionResponses.map(({ errorCode, index }) => [index, errorCode]).sort()
    expect(codes).toEqual([[0, KafkaCode.MessageTooLarge], [1, 0]])
  })

  it("shows aborted transactions, their markers, and the time of the append", async () => {
    const topic = await kafka.createTopic({ configs: { "message.timestamp.type": "LogAppendTime" } })
    await kafka.produce(topic, [{ value: "no", timestamp: 5 }], { transaction: "abort" })
    await kafka.produce(topic, [{ value: "yes", timestamp: 5 }], { transaction: "commit" })
    const client = await connected()
    await expect.poll(async () => (await fetched(client, fetchOf(topic))).records.length, { timeout: patience }).toBe(4)
    const { batches, partition, records } = await fetched(client, fetchOf(topic))
    expect(partition?.abortedTransactions).toEqual([{ producerId: batches[0]?.producerId, firstOffset: 0n }])
    expect(batches.map(({ isControl }) => isControl)).toEqual([false, true, false, true])
    expect(records.map(isAbortMarker)).toEqual([false, true, false, false])
    expect(records[0]?.timestamp).toBeGreaterThan(1e12)
  })

  it("serves other requests while a fetch waits", async () => {
    const [client, name] = await Promise.all([connected(), kafka.createTopic()])
    const waiting = fetched(client, fetchOf(name, patience - 5_000))
    await run(client.metadata([name], fresh))
    await run(
      client.request(
        1,
        wire.produce([{ name, partitions: [{ index: 0, batch: batchOf(samples) }] }], patience),
        patience
      )
    )
    expect((await waiting).records).toHaveLength(samples.length)
  })

  it.each([0, 1, 2])("speaks each version of each request, choice %i", async (choice) => {
    const [client, name] = await Promise.all([connected(), kafka.createTopic()])
    const only = <A>(request: wire.KafkaRequest<A>) => ({
      ...request,
      versions: request.versions.slice(-1 - choice).slice(0, 1)
    })
    const ask = <A>(request: wire.KafkaRequest<A>) => run(client.request(1, only(request), patience))
    expect((await ask(wire.metadata([name], false))).topics).toMatchObject([{ name, partitions: [{ leaderId: 1 }] }])
    await expect.poll(() => ask(wire.initProducerId(null, 0)), { timeout: patience }).toMatchObject({ errorCode: 0 })
    const { producerEpoch, producerId } = await ask(wire.initProducerId(null, 0))
    const batch = encodeBatch(samples, { producerId, producerEpoch, firstSequence: 0, compression: "none" })
    for (let copy = 0; copy < 2; copy++) {
      const { responses } = await ask(wire.produce([{ name, partitions: [{ index: 0, batch }] }], patience))
      expect(responses).toMatchObject([{ partitionResponses: [{ errorCode: 0, baseOffset: 0n }] }])
    }
    expect((await fetched(client, only(fetchOf(name)))).records.map(compared)).toEqual(samples.map(compared))
    const end = wire.listOffsets(-1, 1, [{
      name,
      partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1n }]
    }])
    expect((await ask(end)).topics).toMatchObject([{ partitions: [{ offset: 4n }] }])
    await expect.poll(() => run(client.coordinator(name, patience)), { timeout: patience }).toBe(1)
    expect((await ask(wire.findCoordinator(0, [name]))).coordinators).toMatchObject([{ nodeId: 1 }])
    const partitions = [{ partitionIndex: 0, committedOffset: 3n, committedLeaderEpoch: -1, committedMetadata: "" }]
    await expect.poll(() => ask(wire.offsetCommit(name, -1, "", null, [{ name, partitions }])), { timeout: patience })
      .toMatchObject({ topics: [{ partitions: [{ errorCode: 0 }] }] })
    expect(await kafka.committed(name, name)).toEqual({ 0: 3 })
    expect(await ask(wire.offsetFetch([{ groupId: name, topics: [{ name, partitionIndexes: [0] }] }], false)))
      .toMatchObject({ topics: [{ partitions: [{ committedOffset: 3n }] }] })
  })
})
