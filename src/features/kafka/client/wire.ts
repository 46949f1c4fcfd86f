// The only file that imports @platformatic/kafka (ADR 0010). The library encodes requests and parses responses. Here
// each request gets one function for all its versions.
// scripts/release/kafkaWireOnly.ts bundles only the requests that this file names.
// It uses low versions of the requests, without tagged fields, because more servers support them.
import {
  apiVersionsV1,
  compressionsAlgorithms,
  crc32c,
  fetchV11,
  fetchV6,
  findCoordinatorV1,
  findCoordinatorV2,
  initProducerIdV0,
  initProducerIdV1,
  listOffsetsV2,
  listOffsetsV5,
  metadataV12,
  metadataV4,
  metadataV8,
  offsetCommitV3,
  offsetCommitV7,
  offsetFetchV3,
  offsetFetchV5,
  produceV3,
  produceV7,
  produceV8,
  protocolErrors,
  protocolErrorsCodesById,
  Reader,
  ResponseError,
  saslAuthenticateV0,
  saslAuthenticateV1,
  saslHandshakeV1,
  Writer
} from "@platformatic/kafka"

export { compressionsAlgorithms, crc32c, protocolErrors, protocolErrorsCodesById }

export interface RequestVersion<Response> {
  readonly version: number
  readonly encode: () => Buffer
  /** Returns the response also if it has error codes. Throws if it is malformed. */
  readonly parse: (body: Buffer) => Response
}

export interface KafkaRequest<Response> {
  readonly name: string
  readonly key: number
  /** The newest first. */
  readonly versions: ReadonlyArray<RequestVersion<Response>>
  /** Kafka serves the requests of a connection one by one, so those that it may hold back have their own. */
  readonly lane: "produce" | "fetch" | "control"
}

/**
 * From these versions on, a node responds at once to a client above its quota, and the client has to wait (KIP-219).
 * In earlier ones the node has delayed the response by the throttle time.
 */
const firstThrottledVersions: ReadonlyMap<number, number> = new Map([
  [produceV8.api.key, 6],
  [fetchV11.api.key, 8],
  [listOffsetsV5.api.key, 3],
  [metadataV8.api.key, 6],
  [offsetCommitV7.api.key, 4],
  [offsetFetchV5.api.key, 4],
  [findCoordinatorV2.api.key, 2],
  [apiVersionsV1.api.key, 2],
  [initProducerIdV1.api.key, 1]
])

export const shouldClientThrottle = (key: number, version: number): boolean =>
  version >= (firstThrottledVersions.get(key) ?? 0)

interface Api<Parts extends Array<unknown>, Response> {
  readonly api: { readonly key: number; readonly version: number }
  readonly createRequest: (...parts: Parts) => Writer
  readonly parseResponse: (correlationId: number, key: number, version: number, reader: Reader) => Response
}

/** The library throws a response that has any error code. */
const parserOf = <Response>({ api, parseResponse }: Omit<Api<never, Response>, "createRequest">) => (body: Buffer) => {
  try {
    return parseResponse(0, api.key, api.version, Reader.from(body))
  } catch (error) {
    if (error instanceof ResponseError) return error["response"] as Response
    throw error
  }
}

const control = <Parts extends Array<unknown>, Response>(
  name: string,
  newest: Api<Parts, Response>,
  older?: NoInfer<Api<Parts, Response>>
) =>
(...parts: Parts): KafkaRequest<Response> => ({
  name,
  key: newest.api.key,
  lane: "control",
  versions: (older === undefined ? [newest] : [newest, older]).map((one) => ({
    version: one.api.version,
    encode: () => one.createRequest(...parts).buffer,
    parse: parserOf(one)
  }))
})

export const apiVersions = control("ApiVersions", apiVersionsV1)
export const saslHandshake = control("SaslHandshake", saslHandshakeV1)
export const saslAuthenticate = control("SaslAuthenticate", saslAuthenticateV1, saslAuthenticateV0)
export const metadata = control<metadataV4.MetadataRequest, metadataV4.MetadataResponse>(
  "Metadata",
  metadataV8,
  metadataV4
)
export const findCoordinator = control("FindCoordinator", findCoordinatorV2, findCoordinatorV1)
/** `initProducerId(null, 0)` is for an idempotent producer without transactions. */
export const initProducerId = control("InitProducerId", initProducerIdV1, initProducerIdV0)
export const listOffsets = control("ListOffsets", listOffsetsV5, listOffsetsV2)
export const offsetCommit = control("OffsetCommit", offsetCommitV7, offsetCommitV3)
export const offsetFetch = control("OffsetFetch", offsetFetchV5, offsetFetchV3)

/** Only newer versions of Metadata have the IDs of topics. Both headers then end with an empty list of tagged fields. */
export const topicIds = (topics: ReadonlyArray<string>): KafkaRequest<metadataV12.MetadataResponse> => {
  const encode = () => Buffer.concat([Buffer.of(0), metadataV12.createRequest([...topics], false).buffer])
  const parse = (body: Buffer) => parserOf(metadataV12)(body.subarray(1))
  return { name: "Metadata", key: metadataV12.api.key, lane: "control", versions: [{ version: 12, encode, parse }] }
}

// --- Produce and Fetch carry record batches as bytes, which recordBatch.ts writes and reads --------------------------

export interface ProduceTopic {
  readonly name: string
  /** One batch of `encodeBatch` for each partition. */
  readonly partitions: ReadonlyArray<{ readonly index: number; readonly batch: Buffer }>
}

export type ProduceResponse = produceV8.ProduceResponse

/** Always with acks=all. Kafka waits at most `timeoutMillis` for the replicas. */
export const produce = (topics: ReadonlyArray<ProduceTopic>, timeoutMillis: number): KafkaRequest<ProduceResponse> => {
  const encode = () => {
    const writer = Writer.create().appendString(null, false).appendInt16(-1).appendInt32(timeoutMillis)
    writer.appendInt32(topics.length)
    for (const { name, partitions } of topics) {
      writer.appendString(name, false).appendInt32(partitions.length)
      for (const { batch, index } of partitions) writer.appendInt32(index).appendBytes(batch, false)
    }
    return writer.buffer
  }
  const versions = [produceV8, produceV7, produceV3].map((one) => ({
    version: one.api.version,
    encode,
    parse: parserOf<ProduceResponse>(one)
  }))
  return { name: "Produce", key: produceV8.api.key, lane: "produce", versions }
}

export interface FetchWish {
  readonly maxWaitMillis: number
  /** Kafka returns the first batch even if it is larger than these two limits. */
  readonly maxBytes: number
  readonly partitionMaxBytes: number
  readonly topics: ReadonlyArray<{
    readonly name: string
    readonly partitions: ReadonlyArray<{ readonly index: number; readonly offset: bigint }>
  }>
}

export interface FetchedPartition {
  readonly index: number
  readonly errorCode: number
  readonly highWatermark: bigint
  readonly lastStableOffset: bigint
  readonly logStartOffset: bigint
  readonly abortedTransactions: ReadonlyArray<{ readonly producerId: bigint; readonly firstOffset: bigint }>
  /** For `batchesIn`. */
  readonly records: Buffer
}

export interface FetchResponse {
  readonly throttleTimeMs: number
  readonly errorCode: number
  readonly topics: ReadonlyArray<{ readonly name: string; readonly partitions: ReadonlyArray<FetchedPartition> }>
}

/** The library's parser would decompress all batches at once, without a limit, and fail as a whole for one of them. */
const parseFetch = (version: 6 | 11, body: Buffer): FetchResponse => {
  const reader = Reader.from(body)
  const list = <A>(read: () => A): Array<A> => reader.readArray(read, false, false)
  const throttleTimeMs = reader.readInt32()
  const errorCode = version === 6 ? 0 : reader.readInt16()
  if (version === 11) reader.readInt32() // the fetch session
  const partition = (): FetchedPartition => {
    const head = {
      index: reader.readInt32(),
      errorCode: reader.readInt16(),
      highWatermark: reader.readInt64(),
      lastStableOffset: reader.readInt64(),
      logStartOffset: reader.readInt64(),
      abortedTransactions: list(() => ({ producerId: reader.readInt64(), firstOffset: reader.readInt64() }))
    }
    if (version === 11) reader.readInt32() // the preferred replica
    const length = Math.max(0, reader.readInt32())
    if (length > reader.remaining) throw new RangeError("the records end after the response")
    reader.skip(length)
    return { ...head, records: body.subarray(reader.position - length, reader.position) }
  }
  return {
    throttleTimeMs,
    errorCode,
    topics: list(() => ({ name: reader.readString(false), partitions: list(partition) }))
  }
}

/** Always with the isolation level read_committed, and without a fetch session. */
export const fetchRecords = (wish: FetchWish): KafkaRequest<FetchResponse> => {
  const topics = wish.topics.map(({ name, partitions }) => ({
    topicId: name,
    partitions: partitions.map(({ index, offset }) => ({
      partition: index,
      currentLeaderEpoch: -1,
      fetchOffset: offset,
      lastFetchedEpoch: -1,
      logStartOffset: -1n,
      partitionMaxBytes: wish.partitionMaxBytes
    }))
  }))
  const versions = ([[11, fetchV11], [6, fetchV6]] as const).map(([version, { createRequest }]) => ({
    version,
    encode: () => createRequest(wish.maxWaitMillis, 1, wish.maxBytes, 1, 0, -1, topics, [], "").buffer,
    parse: (body: Buffer) => parseFetch(version, body)
  }))
  return { name: "Fetch", key: fetchV11.api.key, lane: "fetch", versions }
}
