// Stores of the formats 1 and 2 have a row for each delivery and no log. Each engine shows such a row as a chunk with
// one delivery. So the LogStore can read these stores, migrate them, and adopt them without changing their format.
import { sumOf } from "../../base/std/collections.ts"
import type { StoredHighest } from "../Engine.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import {
  exchangeOf,
  fixedMessageBytes,
  readDelivery,
  readMessage,
  writeDelivery,
  writeMessage
} from "../records/rows.ts"
import { Checkpoint } from "./Checkpoint.ts"
import { seal } from "./checksums.ts"
import { deliveryIn, isShared, messageIn, writeDeliveryRecord, writeMessageRecord } from "./deliveryRecords.ts"
import { defaultLimits } from "./limits.ts"
import type { LogRecord } from "./LogRecord.ts"
import { Queues } from "./Queues.ts"
import { lastSequence, type OnDamage, type QueueTables, type Step, type Tables } from "./Tables.ts"
import { Tail } from "./Tail.ts"

/** A row of the table `delivery`. `message` is null if the body contains the message. */
export interface OldDelivery {
  readonly session: number
  readonly sequence: number
  readonly message: number | null
  readonly exchange: number
  readonly body: Uint8Array
}

/** `messageSize` is the size of the body of the shared message, or 0 if that is missing. */
export const chunkOf = (
  { body, exchange, message, sequence, session }: OldDelivery,
  messageSize: number
): Uint8Array => {
  const from = new RecordReader(body)
  const row = readDelivery(from, session, sequence, exchange)
  const to = new RecordWriter(body.length + 32)
  writeDeliveryRecord(
    to,
    row,
    message === null
      ? { message: row.message, ...readMessage(from, Infinity) }
      : Math.max(0, messageSize - fixedMessageBytes)
  )
  return seal(to.written())
}

/** `body` is a row of the table `message`. */
export const messageRecordOf = (message: number, body: Uint8Array): Uint8Array => {
  const to = new RecordWriter(body.length + 32)
  writeMessageRecord(to, { message, ...readMessage(new RecordReader(body), Infinity) })
  return seal(to.written())
}

const noMessage = { message: 0, packet: new Uint8Array(0), shape: 0, publisher: "", receivedAt: 0, expiresAt: 0 }

export const oldDeliveryOf = (record: LogRecord): OldDelivery => {
  const row = deliveryIn(record, isShared(record) ? noMessage : undefined)
  const to = new RecordWriter()
  writeDelivery(to, row)
  if (!isShared(record)) writeMessage(to, row.stored)
  const { message, sequence, session } = row
  return {
    session,
    sequence,
    message: isShared(record) ? message : null,
    exchange: exchangeOf(row),
    body: to.written()
  }
}

export const oldMessageOf = (record: LogRecord): Uint8Array => {
  const to = new RecordWriter(record.size + 32)
  writeMessage(to, messageIn(record, Infinity))
  return to.written()
}

const migratedAtOnce = 20_000
const progressMillis = 2_000

export interface Migration<Wait> {
  readonly from: QueueTables<Wait>
  readonly to: Tables<Wait>
  readonly onDamage: OnDamage
  /** Called at the start, and then every two seconds. */
  readonly onProgress: (progress: { readonly done: number; readonly total: number }) => void
}

/** Copies all deliveries into chunks. The caller makes one transaction of this. Returns their number. */
export function* migrateQueues<Wait>({ from, onDamage, onProgress, to }: Migration<Wait>): Step<Wait, number> {
  const highest: StoredHighest = yield* to.readHighest()
  const old = new Queues(from, new Tail(highest), onDamage)
  const sessions = yield* from.readSums(0, lastSequence)
  const total = sumOf(sessions, ({ deliveries }) => deliveries)
  const tail = new Tail(highest)
  let [done, written, reportedAt] = [0, 0, performance.now()]
  onProgress({ done, total })
  function* write(): Step<Wait> {
    const checkpoint = new Checkpoint(to, old, tail, defaultLimits, 0)
    while (!(yield* checkpoint.step(defaultLimits.stepBytes)));
    written = done
    if (performance.now() - reportedAt < progressMillis) return
    reportedAt = performance.now()
    onProgress({ done, total })
  }
  for (const { session } of sessions) {
    yield* old.walk(session, (deliveries) => {
      for (const { record } of deliveries) tail.queueOf(session).add(record, undefined)
      done += deliveries.length
      return done - written < migratedAtOnce ? undefined : write()
    })
  }
  yield* write()
  return done
}
