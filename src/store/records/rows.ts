// Encodes each row of the store as bytes, in the same way for all engines. The key of a row is stored beside these
// bytes. A row has a fixed part, which never changes, and then tagged fields (fields.ts). A new fact is a new field.
import { Buffer } from "node:buffer"
import { attemptReason, type Attempts } from "../../mqtt/Attempts.ts"
import type {
  DeadLettersRow,
  DeliveryRow,
  DeliveryState,
  MessageFields,
  OwedRow,
  RecordRow,
  SessionRow,
  StoredContent,
  StoredDelivery,
  SubscriptionRow,
  WillRow
} from "../Engine.ts"
import type { MessageId } from "../messageId.ts"
import { boolean, bytes, Fields, number, orNull, text } from "./fields.ts"
import type { RecordReader } from "./RecordReader.ts"
import type { RecordWriter } from "./RecordWriter.ts"

/** The first byte of a session's row: the digit of the format that has introduced this layout. */
export const sessionMark = 0x34

const willFields = new Fields<WillRow>({
  packet: [1, bytes],
  delaySeconds: [2, number],
  dueAt: [3, number],
  by: [4, text]
})

const deadLettersFields = new Fields<DeadLettersRow>({
  receiver: [1, text],
  isGroup: [2, boolean],
  reason: [3, text],
  at: [4, number],
  isDoubtful: [5, boolean]
})

const sessionFields = new Fields<Omit<SessionRow, "clientId" | "connected" | "expiresAt" | "expiryMillis" | "session">>(
  {
    will: [1, orNull(willFields)],
    zone: [2, text],
    userName: [3, orNull(text)],
    token: [4, number],
    outdated: [5, boolean],
    owner: [6, text],
    reachesTenants: [7, boolean],
    userEpoch: [8, number],
    expirySetting: [9, orNull(number)],
    leftAt: [10, number],
    owed: [14, new Fields<OwedRow>({ since: [1, number], droppedSince: [2, number], deletions: [3, text] })],
    staleFrom: [15, number],
    deadLetters: [16, deadLettersFields]
  }
)

const writeSession = (to: RecordWriter, row: SessionRow): void => {
  to.uint8(sessionMark)
  to.uint8(row.connected ? 1 : 0)
  to.float64(row.expiryMillis)
  to.float64(row.expiresAt)
  to.shortText(row.clientId)
  sessionFields.append(to, row)
}

const readSession = (from: RecordReader, session: number): SessionRow => {
  if (from.uint8() !== sessionMark) throw new RangeError("not the row of a session")
  return sessionFields.readInto(from, {
    session,
    connected: from.uint8() === 1,
    expiryMillis: from.float64(),
    expiresAt: from.float64(),
    clientId: from.shortText(),
    will: null
  })
}

/** Where the topic filter stands in the row of a subscription. */
export const filterAt = 5

const subscriptionFields = new Fields<Pick<SubscriptionRow, "bookmark" | "owedQos">>({
  bookmark: [1, text],
  owedQos: [4, number]
})

export const writeSubscriptionHead = (to: RecordWriter, row: SubscriptionRow, moreFlags = 0): void => {
  const { isAutomatic, noLocal, qos, retainAsPublished, retainHandling } = row
  to.uint8(
    qos | (noLocal ? 4 : 0) | (retainAsPublished ? 8 : 0) | (retainHandling << 4) | (isAutomatic ? 128 : 0) | moreFlags
  )
  to.uint32(row.subscriptionIdentifier)
  to.text(row.topicFilter)
}

const qualities = [0, 1, 2, 0] as const

export const readSubscriptionHead = (from: RecordReader, session: number): SubscriptionRow => {
  const flags = from.uint8()
  const subscriptionIdentifier = from.uint32()
  return {
    session,
    topicFilter: from.text(),
    qos: qualities[flags & 3] ?? 0,
    noLocal: (flags & 4) !== 0,
    retainAsPublished: (flags & 8) !== 0,
    retainHandling: qualities[(flags >> 4) & 3] ?? 0,
    subscriptionIdentifier,
    ...((flags & 128) === 0 ? {} : { isAutomatic: true })
  }
}

const pubrelFields = new Fields<{ readonly digest: number }>({ digest: [1, number] })

export const messageFields = new Fields<MessageFields>({
  id: [1, new Fields<MessageId>({ node: [1, text], epoch: [2, number], sequence: [3, number] })],
  owner: [2, text],
  attempts: [
    3,
    new Fields<Attempts>({
      count: [1, number],
      reason: [2, { write: text.write, read: (from, size) => attemptReason(text.read(from, size)) }],
      mountLength: [3, number]
    })
  ],
  eventId: [4, text]
})

/** Most messages have no fields. So this bit beside `shape` says whether some follow the publisher. */
export const withFields = 1 << 12

export const hasFields = ({ attempts, eventId, id, owner }: MessageFields): boolean =>
  id !== undefined || owner !== undefined || attempts !== undefined || eventId !== undefined

export const writeMessage = (to: RecordWriter, row: StoredContent): void => {
  to.float64(row.receivedAt)
  to.float64(row.expiresAt)
  to.uint32(hasFields(row) ? row.shape | withFields : row.shape)
  to.text(row.publisher)
  if (hasFields(row)) messageFields.append(to, row)
  to.data(row.packet)
}

/** A packet of up to `viewBytes` is a view of the reader's bytes, so do not keep it. */
export const readMessage = (from: RecordReader, viewBytes = 0): StoredContent => {
  const receivedAt = from.float64()
  const expiresAt = from.float64()
  const shape = from.uint32()
  const publisher = from.text()
  const fields = (shape & withFields) === 0 ? undefined : messageFields.readInto(from, {})
  const view = from.take(from.uint32())
  const packet = view.length <= viewBytes ? view : new Uint8Array(view)
  return { packet, shape: shape & ~withFields, publisher, receivedAt, expiresAt, ...fields }
}

/** Writes the rows of a store. The folder of the upgrade has another one, for a cluster that is not upgraded yet. */
export interface RowWriters {
  session(to: RecordWriter, row: SessionRow): void
  subscription(to: RecordWriter, row: SubscriptionRow): void
  awaitingPubrel(to: RecordWriter, digest: number): void
  /** These two return the row that is to be written. */
  message<Row extends StoredContent>(row: Row): Row
  record(row: RecordRow): RecordRow
}

export const rowWriters: RowWriters = {
  session: writeSession,
  subscription: (to, row) => {
    writeSubscriptionHead(to, row)
    subscriptionFields.append(to, row)
  },
  awaitingPubrel: (to, digest) => pubrelFields.append(to, { digest: digest >>> 0 }),
  message: (row) => row,
  record: (row) => row
}

/** Reads the rows of a store. The migration has another one, for a store that it has not finished. */
export interface RowReaders {
  session(from: RecordReader, session: number): SessionRow
  /** `end` is the offset at which the row ends, if its format is not known. */
  subscription(from: RecordReader, session: number, end?: number): SubscriptionRow
  awaitingPubrel(from: RecordReader, end?: number): number
  /** These two get the row as it was read. Null: the record does not count. */
  message<Row extends StoredContent>(row: Row): Row
  record(row: RecordRow): RecordRow | null
}

export const rowReaders: RowReaders = {
  session: readSession,
  subscription: (from, session) => subscriptionFields.readInto(from, readSubscriptionHead(from, session)),
  awaitingPubrel: (from) => pubrelFields.readInto(from, { digest: 0 }).digest | 0,
  message: (row) => row,
  record: (row) => row
}

/** A delivery without its exchange, as it moves to another node. The store has deliveryRecords.ts. */
export const writeDelivery = (to: RecordWriter, row: DeliveryRow): void => {
  to.uint8((row.qos === 2 ? 1 : 0) | (row.retain ? 2 : 0))
  to.float64(row.message)
  to.text(row.topicFilter)
  to.uint16(row.subscriptionIdentifiers.length)
  for (const identifier of row.subscriptionIdentifiers) to.uint32(identifier)
}

/** Size of the parts whose length varies, without tagged fields. The limits of a queue count with it. */
export const deliveryBytes = ({ stored, subscriptionIdentifiers, topicFilter }: StoredDelivery): number =>
  stored.packet.length + Buffer.byteLength(stored.publisher) + Buffer.byteLength(topicFilter) +
  4 * subscriptionIdentifiers.length

/** State and packet identifier as one number. 0 means queued, without a packet identifier. */
export const exchangeOf = ({ packetIdentifier, state }: Pick<DeliveryRow, "packetIdentifier" | "state">): number =>
  packetIdentifier * 4 + state

const states: ReadonlyArray<DeliveryState> = [0, 1, 2, 3]

export const stateIn = (exchange: number): DeliveryState => states[exchange & 3] ?? 0

export const readDelivery = (
  from: RecordReader,
  session: number,
  sequence: number,
  exchange: number
): DeliveryRow => {
  const flags = from.uint8()
  const message = from.float64()
  const topicFilter = from.text()
  const count = from.uint16()
  const subscriptionIdentifiers: Array<number> = []
  for (let index = 0; index < count; index++) subscriptionIdentifiers.push(from.uint32())
  return {
    session,
    sequence,
    message,
    qos: (flags & 1) !== 0 ? 2 : 1,
    retain: (flags & 2) !== 0,
    topicFilter,
    subscriptionIdentifiers,
    state: stateIn(exchange),
    packetIdentifier: Math.floor(exchange / 4)
  }
}

export const writeRecord = (to: RecordWriter, { key, kind, value }: RecordRow): void => {
  to.text(kind)
  to.text(key)
  to.data(value)
}

export const readRecord = (from: RecordReader): RecordRow => ({
  kind: from.text(),
  key: from.text(),
  value: from.largeData()
})
