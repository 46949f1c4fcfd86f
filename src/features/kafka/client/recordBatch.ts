// Writes and reads Kafka's record batches (message format 2). Pure.
// Reading checks the CRC, and never decompresses more than a limit.
import * as zlib from "node:zlib"
import { errorCode, errorMessage } from "../../../base/std/errors.ts"
import { type KafkaFailed, kafkaFailed } from "./KafkaFailed.ts"
import { compressionsAlgorithms, crc32c } from "./wire.ts"

/** In the order of their numbers in a batch. */
export const compressions = ["none", "gzip", "snappy", "lz4", "zstd"] as const
export type Compression = typeof compressions[number]

/** Text is written as UTF-8. */
export type Bytes = Uint8Array | string

export interface NewRecord {
  readonly key: Bytes | null
  readonly value: Bytes | null
  readonly headers: ReadonlyArray<readonly [name: string, value: Bytes | null]>
  /** Whole milliseconds since 1970. */
  readonly timestamp: number
}

export interface BatchOptions {
  readonly producerId: bigint
  readonly producerEpoch: number
  readonly firstSequence: number
  readonly compression: Compression
}

/** The positions of the fields in a batch. */
const At = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  firstSequence: 53,
  count: 57,
  records: 61
} as const

export const batchHeadBytes = At.records

// --- writing ---------------------------------------------------------------------------------------------------------

const zigzag = (value: number): number => value < 0 ? -2 * value - 1 : 2 * value

const varintBytes = (value: number): number => {
  let bytes = 1
  for (let rest = zigzag(value); rest > 127; rest = Math.floor(rest / 128)) bytes++
  return bytes
}

const putVarint = (target: Buffer, start: number, value: number): number => {
  let at = start
  let rest = zigzag(value)
  for (; rest > 127; rest = Math.floor(rest / 128)) target[at++] = rest % 128 | 128
  target[at] = rest
  return at + 1
}

/** Up to this length, a loop is faster than a call of the runtime, and the length takes one byte. */
const shortText = 63

const putField = (target: Buffer, start: number, bytes: Bytes | null): number => {
  if (bytes === null) return putVarint(target, start, -1)
  if (typeof bytes !== "string") {
    const at = putVarint(target, start, bytes.length)
    target.set(bytes, at)
    return at + bytes.length
  }
  if (bytes.length <= shortText) {
    let [at, bits] = [putVarint(target, start, bytes.length), 0]
    for (let index = 0; index < bytes.length; index++) bits |= target[at++] = bytes.charCodeAt(index)
    if (bits < 128) return at
  }
  const at = putVarint(target, start, Buffer.byteLength(bytes))
  return at + target.write(bytes, at)
}

/** An upper bound, which does not read a short text. */
const fieldBytes = (bytes: Bytes | null): number => {
  if (typeof bytes !== "string") return 5 + (bytes?.length ?? 0)
  return bytes.length <= shortText ? 2 + 3 * bytes.length : 5 + Buffer.byteLength(bytes)
}

/** The most bytes that the record takes in a batch without compression. */
export const recordBytes = ({ headers, key, value }: NewRecord): number => {
  let bytes = 26 + fieldBytes(key) + fieldBytes(value)
  for (const header of headers) bytes += fieldBytes(header[0]) + fieldBytes(header[1])
  return bytes
}

/** The length before a record of 64 bytes to 8 KiB takes this many bytes. Other records are moved. */
const usualLengthBytes = 2

const putRecord = (target: Buffer, start: number, record: NewRecord, index: number, firstTimestamp: number): number => {
  const { headers, key, timestamp, value } = record
  const body = start + usualLengthBytes
  target[body] = 0
  let at = putVarint(target, putVarint(target, body + 1, timestamp - firstTimestamp), index)
  at = putVarint(target, putField(target, putField(target, at, key), value), headers.length)
  for (const header of headers) at = putField(target, putField(target, at, header[0]), header[1])
  const length = at - body
  if (varintBytes(length) !== usualLengthBytes) target.copyWithin(start + varintBytes(length), body, at)
  return putVarint(target, start, length) + length
}

/** Node.js has zstd from 22.15. */
export const isAvailable = (compression: Compression): boolean =>
  compression !== "zstd" || typeof zlib.zstdCompressSync === "function"

/** Needs at least one record, and a compression that `isAvailable`. */
export const encodeBatch = (records: ReadonlyArray<NewRecord>, options: BatchOptions): Buffer => {
  const firstTimestamp = records[0]?.timestamp ?? 0
  let batch = Buffer.allocUnsafe(records.reduce((sum, record) => sum + recordBytes(record), At.records as number))
  let at: number = At.records
  let maxTimestamp = firstTimestamp
  records.forEach((record, index) => {
    maxTimestamp = Math.max(maxTimestamp, record.timestamp)
    at = putRecord(batch, at, record, index, firstTimestamp)
  })
  batch = batch.subarray(0, at)
  if (options.compression !== "none") {
    const compressed = compressionsAlgorithms[options.compression].compressSync(batch.subarray(At.records))
    batch = Buffer.concat([batch.subarray(0, At.records), compressed])
  }
  batch.writeBigInt64BE(0n, 0)
  batch.writeInt32BE(batch.length - At.leaderEpoch, At.length)
  batch.writeInt32BE(-1, At.leaderEpoch)
  batch[At.magic] = 2
  batch.writeInt16BE(compressions.indexOf(options.compression), At.attributes)
  batch.writeInt32BE(records.length - 1, At.lastOffsetDelta)
  batch.writeBigInt64BE(BigInt(firstTimestamp), At.firstTimestamp)
  batch.writeBigInt64BE(BigInt(maxTimestamp), At.maxTimestamp)
  batch.writeBigInt64BE(options.producerId, At.producerId)
  batch.writeInt16BE(options.producerEpoch, At.producerEpoch)
  batch.writeInt32BE(options.firstSequence, At.firstSequence)
  batch.writeInt32BE(records.length, At.count)
  batch.writeUInt32BE(crc32c(batch.subarray(At.attributes)), At.crc)
  return batch
}

// --- reading ---------------------------------------------------------------------------------------------------------

export interface FetchedBatch {
  readonly firstOffset: bigint
  /** Compaction may have removed the record with this offset. */
  readonly lastOffset: bigint
  readonly producerId: bigint
  readonly isTransactional: boolean
  /** Its one record ends a transaction: see `isAbortMarker`. */
  readonly isControl: boolean
  readonly bytes: Buffer
}

export interface FetchedRecord {
  readonly offset: bigint
  /** The time of the append, if the topic has LogAppendTime. */
  readonly timestamp: number
  /** The buffers share the memory of the response. Copy what you keep. */
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: ReadonlyArray<readonly [name: Buffer, value: Buffer | null]>
}

/** Returns the whole batches of a fetched partition. Kafka may cut off the last one. */
export const batchesIn = (records: Buffer): ReadonlyArray<FetchedBatch> => {
  const batches: Array<FetchedBatch> = []
  for (let at = 0; at + At.magic < records.length;) {
    const end = at + At.leaderEpoch + Math.max(5, records.readInt32BE(at + At.length))
    if (end > records.length) break
    const bytes = records.subarray(at, end)
    const firstOffset = bytes.readBigInt64BE(0)
    // An older format has its last offset in the first field. `recordsOf` refuses it.
    const isKnown = bytes[At.magic] === 2 && bytes.length >= At.records
    const attributes = isKnown ? bytes.readInt16BE(At.attributes) : 0
    batches.push({
      firstOffset,
      lastOffset: isKnown ? firstOffset + BigInt(bytes.readInt32BE(At.lastOffsetDelta)) : firstOffset,
      producerId: isKnown ? bytes.readBigInt64BE(At.producerId) : -1n,
      isTransactional: (attributes & 0x10) !== 0,
      isControl: (attributes & 0x20) !== 0,
      bytes
    })
    at = end
  }
  return batches
}

/** For the record of a control batch. */
export const isAbortMarker = ({ key }: FetchedRecord): boolean =>
  key !== null && key.length >= 4 && key.readInt16BE(2) === 0

class Cursor {
  at = 0
  readonly bytes: Buffer

  constructor(bytes: Buffer) {
    this.bytes = bytes
  }

  unsigned(): number {
    for (let value = 0, factor = 1; factor < 2 ** 70; factor *= 128) {
      const byte = this.bytes[this.at++]
      if (byte === undefined) break
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
    throw new RangeError("a number is cut off")
  }

  varint(): number {
    const value = this.unsigned()
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  field(): Buffer | null {
    const length = this.varint()
    if (length < 0) return null
    if (this.at + length > this.bytes.length) throw new RangeError("a field is cut off")
    return this.bytes.subarray(this.at, this.at += length)
  }
}

/** Java's client writes snappy in blocks, behind this mark and two version numbers. */
const snappyMark = Buffer.from("\x82SNAPPY\0", "latin1")

/** Each block begins with its decompressed size. */
const snappyBytes = (data: Buffer): number => {
  if (!data.subarray(0, snappyMark.length).equals(snappyMark)) return new Cursor(data).unsigned()
  let sum = 0
  for (let at = 16; at < data.length; at += 4 + data.readUInt32BE(at)) {
    sum += new Cursor(data.subarray(at + 4)).unsigned()
  }
  return sum
}

/** Adds up the literals and matches of one LZ4 block. A match may reach `history` bytes back into earlier blocks. */
const lz4BlockBytes = (block: Buffer, history: number): number => {
  let [sum, at] = [0, 0]
  const extended = (nibble: number): number => {
    let length = nibble
    for (let more = nibble === 15 ? 255 : 0; more === 255; length += more) more = block.readUInt8(at++)
    return length
  }
  while (at < block.length) {
    const token = block.readUInt8(at++)
    const literals = extended(token >> 4)
    sum += literals
    at += literals
    if (at >= block.length) break
    // Such a match would copy bytes that no literal has written.
    const distance = block.readUInt16LE(at)
    if (distance === 0 || distance > history + sum) throw new RangeError("an LZ4 match begins outside the data")
    at += 2
    sum += extended(token & 15) + 4
  }
  return sum
}

/** A batch has one LZ4 frame. */
const lz4Bytes = (data: Buffer): number => {
  const flags = data.readUInt8(4)
  let at = 7 + (flags & 8 ? 8 : 0) + (flags & 1 ? 4 : 0)
  let sum = 0
  for (let head = data.readUInt32LE(at); head !== 0; head = data.readUInt32LE(at)) {
    const length = head & 0x7fffffff
    sum += head === length ? lz4BlockBytes(data.subarray(at + 4, at + 4 + length), flags & 32 ? 0 : sum) : length
    at += 4 + length + (flags & 16 ? 4 : 0)
  }
  if (at + 4 + (flags & 4 ? 4 : 0) !== data.length) throw new RangeError("bytes follow the LZ4 frame")
  return sum
}

/** Returns undefined if the result would be larger than `maxBytes`. */
const decompressed = (compression: Compression, data: Buffer, maxBytes: number): Buffer | undefined => {
  if (compression === "none") return data
  if (compression === "snappy" || compression === "lz4") {
    const bytes = compression === "lz4" ? lz4Bytes(data) : snappyBytes(data)
    return bytes > maxBytes ? undefined : compressionsAlgorithms[compression].decompressSync(data)
  }
  try {
    return (compression === "gzip" ? zlib.gunzipSync : zlib.zstdDecompressSync)(data, { maxOutputLength: maxBytes })
  } catch (error) {
    if (errorCode(error) === "ERR_BUFFER_TOO_LARGE") return undefined
    throw error
  }
}

const readRecords = ({ bytes, firstOffset }: FetchedBatch, content: Buffer): ReadonlyArray<FetchedRecord> => {
  const hasAppendTime = (bytes.readInt16BE(At.attributes) & 8) !== 0
  const baseTime = Number(bytes.readBigInt64BE(hasAppendTime ? At.maxTimestamp : At.firstTimestamp))
  const cursor = new Cursor(content)
  const records: Array<FetchedRecord> = []
  for (let left = bytes.readInt32BE(At.count); left > 0; left--) {
    const end = cursor.varint() + cursor.at++
    const delay = cursor.varint()
    const offset = firstOffset + BigInt(cursor.varint())
    const [key, value] = [cursor.field(), cursor.field()]
    const headers: Array<readonly [Buffer, Buffer | null]> = []
    for (let count = cursor.varint(); count > 0; count--) {
      headers.push([cursor.field() ?? Buffer.alloc(0), cursor.field()])
    }
    if (cursor.at !== end) throw new RangeError("a record has a wrong length")
    records.push({ offset, timestamp: hasAppendTime ? baseTime : baseTime + delay, key, value, headers })
  }
  return records
}

/**
 * Fails with "data" if the batch can never be read, and with "setting" if the runtime lacks its compression.
 * A wrong CRC is "unavailable": another fetch or another replica may have the right bytes.
 */
export const recordsOf = (batch: FetchedBatch, maxBytes: number): ReadonlyArray<FetchedRecord> | KafkaFailed => {
  const { bytes } = batch
  const subject = `the batch at offset ${batch.firstOffset}`
  if (bytes[At.magic] !== 2 || bytes.length < At.records) {
    return kafkaFailed("data", `${subject} has a message format from before Kafka 0.11`)
  }
  if (crc32c(bytes.subarray(At.attributes)) !== bytes.readUInt32BE(At.crc)) {
    return kafkaFailed("unavailable", `${subject} is corrupt: its CRC is wrong`)
  }
  const compression = compressions[bytes.readInt16BE(At.attributes) & 7]
  if (compression === undefined) return kafkaFailed("data", `${subject} has an unknown compression`)
  if (!isAvailable(compression)) {
    return kafkaFailed("setting", `${subject} uses zstd, which needs Node.js 22.15 or later`)
  }
  try {
    const content = decompressed(compression, bytes.subarray(At.records), maxBytes)
    if (content === undefined) {
      return kafkaFailed("data", `${subject} has more than ${maxBytes} bytes when decompressed`)
    }
    return readRecords(batch, content)
  } catch (error) {
    return kafkaFailed("data", `${subject} is malformed: ${errorMessage(error)}`)
  }
}
