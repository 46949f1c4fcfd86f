// The records of queued messages. They are short, because the store writes each of them to the log and to a chunk.
// So a flag says whether tagged fields (records/fields.ts) follow the topic filter, and one whether some follow the
// publisher.
import { Buffer } from "node:buffer"
import type { DeliveryRow, MessageRow, StoredDelivery } from "../Engine.ts"
import { skipFields } from "../records/fields.ts"
import type { RecordReader } from "../records/RecordReader.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { exchangeOf, hasFields, messageFields, stateIn, withFields } from "../records/rows.ts"
import { beginRecord, checksumSize, endRecord, type LogRecord, Operation } from "./LogRecord.ts"

const Flag = { QoS2: 1, Retain: 2, Identifiers: 4, Fields: 8 } as const
const noIdentifiers: ReadonlyArray<number> = []

/** The most bytes that the numbers of a delivery and of a message take. */
const numberBytes = 64

/** An id has the name of a node, and the other fields have a few numbers. */
const maxBytesOf = ({ id, owner, packet, publisher }: MessageRow): number =>
  2 * numberBytes + packet.length + 3 * (publisher.length + (id?.node.length ?? 0) + (owner?.length ?? 0))

/** The packet is the rest of the record. */
const writeContent = (to: RecordWriter, row: MessageRow): void => {
  const { expiresAt, packet, publisher, receivedAt, shape } = row
  const isTagged = hasFields(row)
  to.float64(receivedAt)
  to.varint((isTagged ? shape | withFields : shape) * 2 + (expiresAt === 0 ? 0 : 1))
  if (expiresAt !== 0) to.float64(expiresAt)
  to.shortText(publisher)
  if (isTagged) messageFields.append(to, row)
  to.raw(packet)
}

/** A packet of up to `viewBytes` is a view of the record's bytes, so do not keep it. */
const readContent = (from: RecordReader, end: number, message: number, viewBytes: number): MessageRow => {
  const receivedAt = from.float64()
  const flags = from.varint()
  const expiresAt = (flags & 1) === 0 ? 0 : from.float64()
  const publisher = from.shortText()
  const fields = (flags >>> 1 & withFields) === 0 ? undefined : messageFields.readInto(from, {})
  const view = from.take(end - checksumSize - from.offset)
  const packet = view.length <= viewBytes ? view : new Uint8Array(view)
  const row = { message, packet, shape: flags >>> 1 & ~withFields, publisher, receivedAt, expiresAt }
  return fields === undefined ? row : Object.assign(row, fields)
}

/** The part of `deliveryBytes` (records/rows.ts) that the message causes. */
export const messageBytes = ({ packet, publisher }: MessageRow): number => packet.length + Buffer.byteLength(publisher)

export const writeMessageRecord = (to: RecordWriter, row: MessageRow): void => {
  const begun = beginRecord(to, Operation.PutMessage, row.message, 0, maxBytesOf(row))
  writeContent(to, row)
  endRecord(to, begun)
}

export const messageIn = (record: LogRecord, viewBytes = 0): MessageRow =>
  readContent(record.read(), record.end, record.a, viewBytes)

/** `message` is the message that the record contains, or the `messageBytes` of a shared one. */
export const writeDeliveryRecord = (to: RecordWriter, row: DeliveryRow, message: MessageRow | number): void => {
  const { subscriptionIdentifiers: identifiers, topicFilter } = row
  const isShared = typeof message === "number"
  const begun = beginRecord(
    to,
    isShared ? Operation.PutSharedDelivery : Operation.PutDelivery,
    row.session,
    row.sequence,
    topicFilter.length * 3 + identifiers.length * 5 + (isShared ? numberBytes : maxBytesOf(message))
  )
  to.varint(exchangeOf(row))
  to.varint(row.message)
  to.uint8(
    (row.qos === 2 ? Flag.QoS2 : 0) | (row.retain ? Flag.Retain : 0) | (identifiers.length > 0 ? Flag.Identifiers : 0)
  )
  if (identifiers.length > 0) {
    to.varint(identifiers.length)
    for (const identifier of identifiers) to.varint(identifier)
  }
  to.shortText(topicFilter)
  if (isShared) to.varint(message)
  else writeContent(to, message)
  endRecord(to, begun)
}

export const isShared = ({ operation }: LogRecord): boolean => operation === Operation.PutSharedDelivery

export const messageNumberOf = (record: LogRecord): number => {
  const from = record.read()
  from.varint()
  return from.varint()
}

/** The `deliveryBytes` of a delivery, without decoding its texts. */
export const pendingBytesOf = (record: LogRecord): number => {
  const from = record.read()
  from.varint()
  from.varint()
  const flags = from.uint8()
  const identifiers = (flags & Flag.Identifiers) === 0 ? 0 : from.varint()
  for (let index = 0; index < identifiers; index++) from.varint()
  const own = 4 * identifiers + from.skipShortText()
  if ((flags & Flag.Fields) !== 0) skipFields(from)
  if (isShared(record)) return own + from.varint()
  from.offset += 8
  const contentFlags = from.varint()
  if ((contentFlags & 1) !== 0) from.offset += 8
  const publisher = from.skipShortText()
  if ((contentFlags >>> 1 & withFields) !== 0) skipFields(from)
  return own + publisher + record.end - checksumSize - from.offset
}

/** `stored` is the message of a shared delivery. `newExchange` replaces the exchange in the record, unless it is -1. */
export const deliveryIn = (
  record: LogRecord,
  stored: MessageRow | undefined,
  newExchange = -1,
  viewBytes = 0
): StoredDelivery => {
  const from = record.read()
  const oldExchange = from.varint()
  const exchange = newExchange < 0 ? oldExchange : newExchange
  const message = from.varint()
  const flags = from.uint8()
  const subscriptionIdentifiers = (flags & Flag.Identifiers) === 0
    ? noIdentifiers
    : Array.from({ length: from.varint() }, () => from.varint())
  const topicFilter = from.shortText()
  if ((flags & Flag.Fields) !== 0) skipFields(from)
  return {
    session: record.a,
    sequence: record.b,
    message,
    qos: (flags & Flag.QoS2) === 0 ? 1 : 2,
    retain: (flags & Flag.Retain) !== 0,
    topicFilter,
    subscriptionIdentifiers,
    state: stateIn(exchange),
    packetIdentifier: exchange >>> 2,
    stored: stored ?? readContent(from, record.end, message, viewBytes)
  }
}

/** Returns the bytes of this delivery with another exchange, and without a checksum yet. */
export const withExchange = (record: LogRecord, exchange: number): Uint8Array => {
  const to = new RecordWriter(record.size + 8)
  const operation = isShared(record) ? Operation.PutSharedDelivery : Operation.PutDelivery
  const begun = beginRecord(to, operation, record.a, record.b, record.size)
  const from = record.read()
  from.varint()
  to.varint(exchange)
  to.raw(from.take(record.end - checksumSize - from.offset))
  endRecord(to, begun)
  return to.written()
}
