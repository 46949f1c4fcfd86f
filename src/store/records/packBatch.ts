// Packs a batch of changes into bytes. The event loop packs it, and an engine applies it; the SQLite engine does so in
// its own thread. A record has an operation, an exchange, the size of its body, two keys and the body. A stored body
// ends with room for a checksum.
// Invariant: the records are in the order in which they must be applied.
import type { Changes, MessageRow } from "../Engine.ts"
import { RecordReader } from "./RecordReader.ts"
import { RecordWriter } from "./RecordWriter.ts"
import { exchangeOf, writeDelivery, writeMessage, writeRecord, writeSession, writeSubscription } from "./rows.ts"

export const Operation = {
  EndSession: 1,
  PutSession: 2,
  EndSubscription: 3,
  PutSubscription: 4,
  PutMessage: 5,
  /** The row contains the message. */
  PutDelivery: 6,
  /** The message is a separate row. */
  PutSharedDelivery: 7,
  SetExchange: 8,
  EndDelivery: 9,
  PutAwaitingPubrel: 10,
  EndAwaitingPubrel: 11,
  PutRetained: 12,
  EndRetained: 13,
  PutRecord: 14,
  EndRecord: 15
} as const
export type Operation = (typeof Operation)[keyof typeof Operation]

/** Length of the checksum at the end of a stored body, in bytes. */
export const checksumSize = 4

export interface BatchItem {
  readonly operation: number
  /** The exchange of a delivery (rows.ts). 0 for other rows. */
  readonly exchange: number
  readonly a: number
  readonly b: number
  readonly body: Uint8Array
}

/** Consecutive operations of the same kind. */
export interface OperationRun {
  readonly operation: number
  readonly items: Array<BatchItem>
}

/** Larger messages are stored as separate rows, so that a page of the table holds many deliveries. */
const inlineMaximum = 1024
const noBody = () => {}
const noBytes = new Uint8Array(0)
const keyBytes = 16
/** Size of a record without its body. */
const headBytes = 9 + keyBytes

/** Writes the head of a record, and returns the position of its body. */
const begin = (to: RecordWriter, operation: Operation, a: number, b: number, exchange: number): number => {
  to.uint8(operation)
  to.uint32(exchange)
  to.uint32(0)
  to.float64(a)
  to.float64(b)
  return to.length
}

const end = (to: RecordWriter, bodyStart: number, stored: boolean): void => {
  if (stored) to.uint32(0)
  to.overwriteUint32(bodyStart - keyBytes - 4, to.length - bodyStart)
}

/**
 * Estimates the size of the packed batch. If the buffer had to grow while it is written, the copy would block the event
 * loop.
 */
const roomFor = ({ deliveries, deliveriesDone, deliveryStates, messages, retained }: Changes): number => {
  let room = 4096 + deliveries.length * 192 + (deliveriesDone.length + deliveryStates.length) * headBytes
  for (const { packet } of messages) room += packet.length
  for (const { message, topic } of retained) room += 256 + topic.length + (message?.packet.length ?? 0)
  return room
}

/** Returns a view of the start of its own buffer. */
export const packBatch = (changes: Changes, now: number): Uint8Array<ArrayBuffer> => {
  const to = new RecordWriter(roomFor(changes))
  const record = (operation: Operation, a: number, b: number, body: () => void, stored: boolean): void => {
    const start = begin(to, operation, a, b, 0)
    body()
    end(to, start, stored)
  }
  to.float64(now)
  to.float64(highestOf(changes.sessions, (row) => row.session))
  to.float64(highestOf(changes.messages, (row) => row.message))

  for (const session of changes.sessionsEnded) record(Operation.EndSession, session, 0, noBody, false)
  for (const row of changes.sessions) {
    record(Operation.PutSession, row.session, 0, () => writeSession(to, row), true)
  }
  for (const { session, topicFilter } of changes.unsubscriptions) {
    record(Operation.EndSubscription, session, 0, () => to.text(topicFilter), false)
  }
  for (const row of changes.subscriptions) {
    record(Operation.PutSubscription, row.session, 0, () => writeSubscription(to, row), true)
  }
  packDeliveries(changes, to)
  for (const row of changes.deliveryStates) {
    begin(to, Operation.SetExchange, row.session, row.sequence, exchangeOf(row))
  }
  for (const { sequence, session } of changes.deliveriesDone) {
    begin(to, Operation.EndDelivery, session, sequence, 0)
  }
  for (const { packetIdentifier, session, since } of changes.awaitingPubrel) {
    if (since === 0) record(Operation.EndAwaitingPubrel, session, packetIdentifier, noBody, false)
    else record(Operation.PutAwaitingPubrel, session, packetIdentifier, () => to.float64(since), true)
  }
  for (const { message, topic } of changes.retained) {
    if (message === null) record(Operation.EndRetained, 0, 0, () => to.text(topic), false)
    else {
      record(Operation.PutRetained, 0, 0, () => {
        to.text(topic)
        writeMessage(to, message)
      }, true)
    }
  }
  for (const row of changes.records) {
    const { value } = row
    if (value !== null) record(Operation.PutRecord, 0, 0, () => writeRecord(to, { ...row, value }), true)
    else {
      record(Operation.EndRecord, 0, 0, () => {
        to.text(row.kind)
        to.text(row.key)
      }, false)
    }
  }
  return to.written()
}

const packDeliveries = (changes: Changes, to: RecordWriter): void => {
  const inline = areAllInline(changes) ? changes.messages : packMessages(changes, to)
  changes.deliveries.forEach((row, index) => {
    const message = inline[index]
    const operation = message === undefined ? Operation.PutSharedDelivery : Operation.PutDelivery
    const start = begin(to, operation, row.session, row.sequence, exchangeOf(row))
    writeDelivery(to, row)
    if (message !== undefined) writeMessage(to, message)
    end(to, start, true)
  })
}

/** True if each delivery has its own small message, at the same index in `messages`. This usual case needs no maps. */
const areAllInline = ({ deliveries, messages }: Changes): boolean =>
  deliveries.length === messages.length &&
  messages.every(({ message, packet }, index) =>
    deliveries[index]?.message === message && packet.length <= inlineMaximum
  )

/** Packs the messages that need separate rows. Returns the other messages at the positions of their deliveries. */
const packMessages = ({ deliveries, messages }: Changes, to: RecordWriter): ReadonlyArray<MessageRow | undefined> => {
  const receivers = new Map<number, number>()
  for (const { message } of deliveries) receivers.set(message, (receivers.get(message) ?? 0) + 1)
  const inline = new Map<number, MessageRow>()
  for (const row of messages) {
    const count = receivers.get(row.message) ?? 0
    if (count === 1 && row.packet.length <= inlineMaximum) inline.set(row.message, row)
    else if (count > 0) {
      const start = begin(to, Operation.PutMessage, row.message, 0, 0)
      writeMessage(to, row)
      end(to, start, true)
    }
  }
  return deliveries.map(({ message }) => inline.get(message))
}

const highestOf = <Row>(rows: ReadonlyArray<Row>, number: (row: Row) => number): number => {
  let highest = 0
  for (const row of rows) if (number(row) > highest) highest = number(row)
  return highest
}

export const readBatch = (
  batch: Uint8Array
): {
  readonly now: number
  readonly session: number
  readonly message: number
  readonly runs: ReadonlyArray<OperationRun>
} => {
  const from = new RecordReader(batch)
  const now = from.float64()
  const session = from.float64()
  const message = from.float64()
  const runs: Array<OperationRun> = []
  let run: OperationRun | undefined
  while (!from.atEnd) {
    const operation = from.uint8()
    const exchange = from.uint32()
    const size = from.uint32()
    const item = {
      operation,
      exchange,
      a: from.float64(),
      b: from.float64(),
      body: size === 0 ? noBytes : from.take(size)
    }
    // Both kinds of deliveries are applied together, because they share one order.
    const kind = operation === Operation.PutSharedDelivery ? Operation.PutDelivery : operation
    if (run?.operation !== kind) {
      run = { operation: kind, items: [] }
      runs.push(run)
    }
    run.items.push(item)
  }
  return { now, session, message, runs }
}

/** The message to which a delivery of kind PutSharedDelivery refers. */
export const messageOf = ({ body, operation }: BatchItem): number | null => {
  if (operation !== Operation.PutSharedDelivery) return null
  const from = new RecordReader(body)
  from.offset = 1
  return from.float64()
}

/** The topic filter in the body of a subscription, or the topic in the body of a retained message. */
export const topicOf = ({ body, operation }: BatchItem): string => {
  const from = new RecordReader(body)
  if (operation === Operation.PutSubscription) from.offset = 5
  return from.text()
}

/** The kind and the key in the body of a record. */
export const recordKeyOf = ({ body }: BatchItem): readonly [kind: string, key: string] => {
  const from = new RecordReader(body)
  return [from.text(), from.text()]
}
