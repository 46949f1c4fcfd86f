// Converts the records that contain a message: delayed messages, and the outboxes of a cluster. Their publisher had the
// hidden values of rows.ts. Pure.
import { tryOr } from "../../../base/std/errors.ts"
import { splitAttempts } from "../../../mqtt/Attempts.ts"
import type { RecordRow } from "../../Engine.ts"
import { Fields, text } from "../../records/fields.ts"
import { RecordReader } from "../../records/RecordReader.ts"
import { RecordWriter } from "../../records/RecordWriter.ts"
import { messageFields, writeMessage } from "../../records/rows.ts"
import { currentMessage } from "./rows.ts"

/** The first byte of a delayed message (broker/publish/delayed/DelayedMessage.ts). */
export const DelayedLayout = { Former: 1, Current: 2 } as const

export const delayedFields = new Fields<{ readonly by?: string | undefined; readonly crossed?: string | undefined }>({
  by: [1, text],
  crossed: [2, text]
})

export const currentDelayed = (row: RecordRow): RecordRow =>
  tryOr(() => {
    const from = new RecordReader(row.value)
    if (from.uint8() !== DelayedLayout.Former) return row
    const dueAt = from.float64()
    const by = from.uint8() === 0 ? undefined : from.text()
    const [receivedAt, lifetime] = [from.float64(), from.float64()]
    const expiresAt = lifetime === Infinity ? 0 : receivedAt + lifetime
    const content = { receivedAt, expiresAt, publisher: from.text(), shape: from.uint32(), packet: from.data() }
    const to = new RecordWriter(row.value.length + 32)
    to.uint8(DelayedLayout.Current)
    to.float64(dueAt)
    writeMessage(to, currentMessage(content))
    delayedFields.append(to, { by, crossed: from.atEnd ? undefined : from.text() })
    return { ...row, value: to.finish() }
  }, row)

/** Where the publisher stands in the record of an outbox (cluster/forward/outboxRecords.ts). */
export const outboxPublisherAt = 23

/** Call it for a record that has its stamp. Only that of a job changes, and gets fields at its end. */
export const currentOutboxJob = (row: RecordRow): RecordRow =>
  tryOr(() => {
    const from = new RecordReader(row.value)
    const head = from.take(outboxPublisherAt)
    const job = splitAttempts(from.text())
    if (job === undefined) return row
    const to = new RecordWriter(row.value.length + 32)
    to.raw(head)
    to.text(job.publisher)
    to.raw(row.value.subarray(from.offset))
    messageFields.append(to, job)
    return { ...row, value: to.finish() }
  }, row)
