// Stores of the formats 1 and 2 have a row for each delivery and no log. Each engine shows such a row as a chunk with
// one delivery. So the LogStore can read these stores, and migrate them.
import { sumOf } from "../../../base/std/collections.ts"
import type { StoredHighest } from "../../Engine.ts"
import { RecordReader } from "../../records/RecordReader.ts"
import { RecordWriter } from "../../records/RecordWriter.ts"
import { readDelivery, readMessage } from "../../records/rows.ts"
import { Checkpoint } from "../../log/Checkpoint.ts"
import { seal } from "../../log/checksums.ts"
import { writeDeliveryRecord, writeMessageRecord } from "../../log/deliveryRecords.ts"
import { defaultLimits } from "../../log/limits.ts"
import { Queues } from "../../log/Queues.ts"
import { lastSequence, type OnDamage, type QueueTables, type Step, type Tables } from "../../log/Tables.ts"
import { Tail } from "../../log/Tail.ts"
import { progressMillis } from "../progress.ts"

/** The size in bytes of the fixed parts of a row of `message`, and with those of a row of `delivery`. */
const fixedMessageBytes = 28
export const fixedDeliveryBytes = 15 + fixedMessageBytes

/** A row of the table `delivery`. `message` is null if the body contains the message. */
interface OldDelivery {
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

const migratedAtOnce = 20_000

export interface Migration<Wait> {
  readonly from: QueueTables<Wait>
  readonly to: Tables<Wait>
  readonly onDamage: OnDamage
  /** Called at the start, and then every two seconds. */
  readonly onProgress: (part: number) => void
}

/** Copies all deliveries into chunks. The caller makes one transaction of this. */
export function* migrateQueues<Wait>({ from, onDamage, onProgress, to }: Migration<Wait>): Step<Wait> {
  const highest: StoredHighest = yield* to.readHighest()
  const old = new Queues(from, new Tail(highest), onDamage)
  const sessions = yield* from.readSums(0, lastSequence)
  const total = sumOf(sessions, ({ deliveries }) => deliveries)
  const tail = new Tail(highest)
  let [done, written, reportedAt] = [0, 0, performance.now()]
  onProgress(done / total)
  function* write(): Step<Wait> {
    const checkpoint = new Checkpoint(to, old, tail, defaultLimits, 0)
    while (!(yield* checkpoint.step(defaultLimits.stepBytes)));
    written = done
    if (performance.now() - reportedAt < progressMillis) return
    reportedAt = performance.now()
    onProgress(done / total)
  }
  for (const { session } of sessions) {
    yield* old.walk(session, (deliveries) => {
      for (const { record } of deliveries) tail.queueOf(session).add(record, undefined)
      done += deliveries.length
      return done - written < migratedAtOnce ? undefined : write()
    })
  }
  yield* write()
}
