// The record, in which the store keeps each change. A row of the log and a chunk of a queue are records one after the
// other. A record has its size, an operation, two numbers, a body and a CRC-32 of all that.
// Invariant: a record keeps its bytes and its checksum when it moves from the log into a chunk.
import type { RecordReader } from "../records/RecordReader.ts"
import type { RecordWriter } from "../records/RecordWriter.ts"

/** The comments name the two numbers. Rows of the tables are written in the order of these values. */
export const Operation = {
  /** The highest session and message. The body has the time. It begins each batch. */
  Batch: 0,
  /** The session, as in the next three. */
  EndSession: 1,
  PutSession: 2,
  EndSubscription: 3,
  PutSubscription: 4,
  /** The number of a message that deliveries refer to. */
  PutMessage: 5,
  /** Session and sequence. The record contains the message. */
  PutDelivery: 6,
  /** Session and sequence. The message is a separate record. */
  PutSharedDelivery: 7,
  /** The session and the first of some consecutive sequences, as in the next one. */
  SetExchanges: 8,
  EndDeliveries: 9,
  /** Session and packet identifier, as in the next one. */
  PutAwaitingPubrel: 10,
  EndAwaitingPubrel: 11,
  PutRetained: 12,
  EndRetained: 13,
  PutRecord: 14,
  EndRecord: 15,
  /** The same commit has written this record into its table (`splitBatch` in LogStore.ts). */
  RecordInTable: 16
} as const
export type Operation = (typeof Operation)[keyof typeof Operation]

export const checksumSize = 4

/** The size takes two bytes if the record is surely shorter than this, and otherwise four. Its lowest bit says which. */
const shortRecordBytes = 32_000

/** Writes the head of a record whose body has at most `bodyBytes`. Pass the result to `endRecord`. */
export const beginRecord = (to: RecordWriter, operation: Operation, a: number, b: number, bodyBytes = Infinity) => {
  const start = to.length
  const isLong = bodyBytes > shortRecordBytes
  if (isLong) to.uint32(0)
  else to.uint16(0)
  to.uint8(operation)
  to.varint(a)
  to.varint(b)
  return start * 2 + (isLong ? 1 : 0)
}

/** Leaves room for the checksum, which `seal` computes. */
export const endRecord = (to: RecordWriter, begun: number): void => {
  to.uint32(0)
  const start = Math.floor(begun / 2)
  if (begun % 2 === 1) to.overwriteUint32(start, (to.length - start) * 2 + 1)
  else to.overwriteUint16(start, (to.length - start) * 2)
}

const shortestRecord = 5 + checksumSize

/** Returns where the record at `start` ends, or 0 if its size is impossible. */
export const endOf = (from: RecordReader, start: number): number => {
  const { bytes } = from
  if (start + shortestRecord > bytes.length) return 0
  from.offset = start
  const size = ((bytes[start] ?? 0) & 1) === 0 ? from.uint16() >>> 1 : from.uint32() >>> 1
  return size < shortestRecord || start + size > bytes.length ? 0 : start + size
}

/** A record within the bytes of its batch or chunk, which it keeps in memory. */
export class LogRecord {
  readonly operation: number
  readonly a: number
  readonly b: number
  readonly start: number
  readonly end: number
  private readonly from: RecordReader
  private readonly bodyStart: number

  /** `from` stands behind the size. */
  constructor(from: RecordReader, start: number, end: number) {
    this.operation = from.uint8()
    this.a = from.varint()
    this.b = from.varint()
    this.start = start
    this.end = end
    this.from = from
    this.bodyStart = from.offset
  }

  get size(): number {
    return this.end - this.start
  }

  get bytes(): Uint8Array {
    return this.from.bytes.subarray(this.start, this.end)
  }

  get body(): Uint8Array {
    return this.from.bytes.subarray(this.bodyStart, this.end - checksumSize)
  }

  /** The body, and the four bytes behind it. */
  get bodyWithChecksum(): Uint8Array {
    return this.from.bytes.subarray(this.bodyStart, this.end)
  }

  /** Returns a reader at the start of the body. Neighbouring records share it, so use it at once. */
  read(): RecordReader {
    this.from.offset = this.bodyStart
    return this.from
  }
}

/** Reads the record at the reader's offset. Its checksum must have been checked. */
export const nextRecord = (from: RecordReader): LogRecord => {
  const start = from.offset
  const end = endOf(from, start)
  if (end === 0) throw new RangeError("a record ends too early")
  return new LogRecord(from, start, end)
}
