// Packs a batch of changes into the records of one row of the log, on the event loop. The records are in the order in
// which they must be applied. A message comes before its deliveries.
import { increment } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { Changes, CopiedFrom, MessageRow } from "../Engine.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { exchangeOf, filterAt, type RowWriters, rowWriters, writeMessage, writeRecord } from "../records/rows.ts"
import { recordsIn } from "./checksums.ts"
import { messageBytes, writeDeliveryRecord, writeMessageRecord } from "./deliveryRecords.ts"
import { beginRecord, endRecord, type LogRecord, Operation } from "./LogRecord.ts"
import type { Writes } from "./Tables.ts"

/** A larger message gets a row of its own even for one session, because chunks are rewritten when they shrink. */
const inlineMaximum = 4096
const noBody = () => {}

/** Estimates the size of the packed batch. If the buffer had to grow, the copy would block the event loop. */
const roomFor = ({ deliveries, deliveriesDone, deliveryStates, messages, records, retained }: Changes): number => {
  let room = 256 + deliveries.length * 24 + Math.min(4096, (deliveriesDone.length + deliveryStates.length) * 20)
  for (const { topicFilter } of deliveries) room += topicFilter.length
  for (const { id, packet, publisher } of messages) {
    room += 24 + publisher.length + packet.length + (id === undefined ? 0 : 24 + id.node.length)
  }
  for (const { message, topic } of retained) {
    room += 48 + topic.length
    if (message !== null) room += message.publisher.length + (message.owner?.length ?? 0) + message.packet.length
  }
  for (const { key, kind, value } of records) room += 32 + 3 * (kind.length + key.length) + (value?.length ?? 0)
  return room
}

/** Returns a view of the start of its own buffer. The records have no checksums yet. */
export const packBatch = (
  changes: Changes,
  now: number,
  write: RowWriters = rowWriters,
  from?: CopiedFrom
): Uint8Array<ArrayBuffer> => {
  const to = new RecordWriter(roomFor(changes))
  const record = (operation: Operation, a: number, b: number, body: () => void): void => {
    const begun = beginRecord(to, operation, a, b)
    body()
    endRecord(to, begun)
  }
  const highestSession = changes.sessions.reduce(
    (highest, row) => Math.max(highest, row.session),
    from?.highest.session ?? 0
  )
  const highestMessage = changes.messages.reduce(
    (highest, row) => Math.max(highest, row.message),
    from?.highest.message ?? 0
  )
  record(Operation.Batch, highestSession, highestMessage, () => to.float64(now))

  for (const session of changes.sessionsEnded) record(Operation.EndSession, session, 0, noBody)
  for (const row of changes.sessions) record(Operation.PutSession, row.session, 0, () => write.session(to, row))
  for (const { session, topicFilter } of changes.unsubscriptions) {
    record(Operation.EndSubscription, session, 0, () => to.text(topicFilter))
  }
  for (const row of changes.subscriptions) {
    record(Operation.PutSubscription, row.session, 0, () => write.subscription(to, row))
  }
  const written = write === rowWriters ? changes : { ...changes, messages: changes.messages.map(write.message) }
  packDeliveries(written, to, from?.sharesMessages !== true)
  packRuns(Operation.SetExchanges, changes.deliveryStates, exchangeOf, to)
  packRuns(Operation.EndDeliveries, changes.deliveriesDone, undefined, to)
  for (const { digest, packetIdentifier, session } of changes.awaitingPubrel) {
    if (digest === null) record(Operation.EndAwaitingPubrel, session, packetIdentifier, noBody)
    else record(Operation.PutAwaitingPubrel, session, packetIdentifier, () => write.awaitingPubrel(to, digest))
  }
  for (const { message, topic } of changes.retained) {
    const begun = beginRecord(to, message === null ? Operation.EndRetained : Operation.PutRetained, 0, 0)
    to.text(topic)
    if (message !== null) writeMessage(to, write.message(message))
    endRecord(to, begun)
  }
  for (const { key, kind, value } of changes.records) {
    if (value !== null) record(Operation.PutRecord, 0, 0, () => writeRecord(to, write.record({ kind, key, value })))
    else {
      record(Operation.EndRecord, 0, 0, () => {
        to.text(kind)
        to.text(key)
      })
    }
  }
  return to.written()
}

/** Packs changes of the tables other than the queue, for a write that does not go through the log. */
export const tableRows = (changes: Changes): Writes["rows"] => {
  const [_batch, ...records] = recordsIn(packBatch(changes, 0))
  return [...Map.groupBy(records, ({ operation }) => operation)]
}

const packDeliveries = (changes: Changes, to: RecordWriter, mayInline: boolean): void => {
  const messages = mayInline && areAllInline(changes) ? changes.messages : packSharedMessages(changes, to, mayInline)
  changes.deliveries.forEach((row, index) => {
    const message = messages[index]
    invariant(message !== undefined, "a batch has the message of each of its deliveries")
    writeDeliveryRecord(to, row, message)
  })
}

/** True if each delivery has its own small message, at the same index in `messages`. This usual case needs no maps. */
const areAllInline = ({ deliveries, messages }: Changes): boolean =>
  deliveries.length === messages.length &&
  messages.every(({ message, packet }, index) =>
    deliveries[index]?.message === message && packet.length <= inlineMaximum
  )

/** Returns for each delivery its own message, or the size of the shared one. */
const packSharedMessages = ({ deliveries, messages }: Changes, to: RecordWriter, mayInline: boolean) => {
  const receivers = new Map<number, number>()
  for (const { message } of deliveries) increment(receivers, message)
  const packed = new Map<number, MessageRow | number>()
  for (const row of messages) {
    const count = receivers.get(row.message) ?? 0
    if (mayInline && count === 1 && row.packet.length <= inlineMaximum) packed.set(row.message, row)
    else if (count > 0) {
      writeMessageRecord(to, row)
      packed.set(row.message, messageBytes(row))
    }
  }
  return deliveries.map(({ message }) => packed.get(message))
}

/** From one delivery of a run to the next, the packet identifier in the exchange grows by one. */
export const exchangeStep = 4

/** Consecutive deliveries of a session share one record, so the progress of a client costs a few bytes. */
const packRuns = <Row extends { readonly session: number; readonly sequence: number }>(
  operation: Operation,
  rows: ReadonlyArray<Row>,
  exchange: ((row: Row) => number) | undefined,
  to: RecordWriter
): void => {
  for (let start = 0, first = rows[0]; first !== undefined; first = rows[start]) {
    const firstExchange = exchange?.(first) ?? 0
    let count = 1
    for (let next = rows[start + 1]; next !== undefined; next = rows[start + ++count]) {
      if (next.session !== first.session || next.sequence !== first.sequence + count) break
      if (exchange !== undefined && exchange(next) !== firstExchange + count * exchangeStep) break
    }
    const begun = beginRecord(to, operation, first.session, first.sequence, 0)
    to.varint(count)
    if (exchange !== undefined) to.varint(firstExchange)
    endRecord(to, begun)
    start += count
  }
}

/** The topic filter in the record of a subscription, or the topic in that of a retained message. */
export const topicOf = (record: LogRecord): string => {
  const from = record.read()
  if (record.operation === Operation.PutSubscription) from.offset += filterAt
  return from.text()
}

export const recordKeyOf = (record: LogRecord): readonly [kind: string, key: string] => {
  const from = record.read()
  return [from.text(), from.text()]
}
