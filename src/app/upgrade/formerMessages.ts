// Gives the records that contain a message the layout that 0.5.0 reads. store/migration/format3/messageRecords.ts
// reverses this. Pure.
import { BodyReader, BodyWriter } from "../../cluster/frameBody.ts"
import type { FrameTranslation } from "../../cluster/links/Link.ts"
import { joinAttempts } from "../../mqtt/Attempts.ts"
import type { MessageFields, RecordRow, StoredContent } from "../../store/Engine.ts"
import {
  currentDelayed,
  delayedFields,
  DelayedLayout,
  outboxPublisherAt
} from "../../store/migration/format3/messageRecords.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { hasFields, messageFields, readMessage } from "../../store/records/rows.ts"

/** A message has an id or an owner, never both. */
export const formerMessage = <Row extends StoredContent>(row: Row): Row => {
  if (!hasFields(row)) return row
  const { attempts, id, owner } = row
  const rest = id !== undefined ? `\0${id.node}\0${id.epoch}\0${id.sequence}` : owner === undefined ? "" : `\0${owner}`
  const publisher = joinAttempts(row.publisher, attempts) + rest
  return { ...row, publisher, attempts: undefined, eventId: undefined, id: undefined, owner: undefined }
}

export const formerDelayed = (row: RecordRow): RecordRow => {
  const from = new RecordReader(row.value)
  if (from.uint8() !== DelayedLayout.Current) return row
  const dueAt = from.float64()
  const { expiresAt, packet, publisher, receivedAt, shape } = formerMessage(readMessage(from, Infinity))
  const { by, crossed } = delayedFields.readInto<{ by?: string; crossed?: string }>(from, {})
  const to = new RecordWriter(row.value.length + 32)
  to.uint8(DelayedLayout.Former)
  to.float64(dueAt)
  to.uint8(by === undefined ? 0 : 1)
  if (by !== undefined) to.text(by)
  to.float64(receivedAt)
  to.float64(expiresAt === 0 ? Infinity : expiresAt - receivedAt)
  to.text(publisher)
  to.uint32(shape)
  to.data(packet)
  if (crossed !== undefined) to.text(crossed)
  return { ...row, value: to.finish() }
}

/** The frame has an id and a time, and then the id and the record of each message. */
const convertChunk = (body: Uint8Array, convert: (row: RecordRow) => RecordRow): Buffer => {
  const from = new BodyReader(Buffer.from(body.buffer, body.byteOffset, body.length))
  const to = new BodyWriter(body.length).text(from.text()).float64(from.float64())
  while (!from.atEnd) {
    const key = from.text()
    to.text(key).data(convert({ kind: "delayed", key, value: from.data() }).value)
  }
  return Buffer.from(to.written())
}

export const delayedChunk: FrameTranslation = {
  outgoing: (body) => convertChunk(body, formerDelayed),
  incoming: (body) => convertChunk(body, currentDelayed)
}

const unknownRecipients = 0xffff
const stampBytes = 8

export const formerOutbox = (row: RecordRow): RecordRow => {
  const from = new RecordReader(row.value)
  const head = from.take(outboxPublisherAt)
  const publisher = from.text()
  const restAt = from.offset
  for (let groups = from.uint16(); groups > 0; groups--) from.text()
  const recipients = from.uint16()
  for (let left = recipients === unknownRecipients ? 0 : recipients; left > 0; left--) from.text()
  from.take(from.uint32() + stampBytes)
  if (from.atEnd) return row
  const rest = row.value.subarray(restAt, from.offset)
  const to = new RecordWriter(row.value.length + 32)
  to.raw(head)
  to.text(joinAttempts(publisher, messageFields.readInto<MessageFields>(from, {}).attempts))
  to.raw(rest)
  return { ...row, value: to.finish() }
}
