// Keeps the queued messages that have expired in a downtime in doubt (base/otp/Downtimes.ts). Their queue has to go on,
// so each becomes a record, which takes no memory. If the clock is corrected, they join the end of their queue again.
// Invariant: one batch ends a delivery and writes its record, or the other way round.
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { RecordReader } from "../../../store/records/RecordReader.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"
import { readMessage, writeMessage } from "../../../store/records/rows.ts"
import { contentOf, messageOf } from "../../../store/storedMessage.ts"
import { refundExpiry } from "../../refundExpiry.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { SessionServices } from "../SessionServices.ts"

export const heldKind = "held_message"

interface Holder {
  /** The id of the session, or the key of the group. */
  readonly clientId: string
  readonly isSubQueue?: true
  readonly client?: Pick<ClientConnection, "translation"> | null
}

/** True if only a downtime in doubt has ended the life of the message. `maxAgeMillis` is that of its receiver. */
export const isInDoubt = (
  { scheduler: { clock: { downtimes }, now } }: SessionServices,
  message: Message,
  maxAgeMillis: number
): boolean => {
  const { expiresAt, receivedAt } = refundExpiry(downtimes, message)
  const deadline = Math.min(expiresAt || Infinity, receivedAt + maxAgeMillis + downtimes.refundOf(receivedAt))
  return deadline <= now && now < downtimes.keptUntil(receivedAt, deadline)
}

export const hasExpired = ({ scheduler }: Pick<SessionServices, "scheduler">, message: Message): boolean =>
  message.isExpired(scheduler.now) && refundExpiry(scheduler.clock.downtimes, message).isExpired(scheduler.now)

/** Returns true if the message is kept. The caller then has to end its delivery. */
export const holdExpired = (
  services: SessionServices,
  holder: Holder,
  message: Message,
  record: DurableDelivery | null
): boolean => {
  const downtime = services.scheduler.clock.downtimes.all[0]
  if (record === null || downtime === undefined) return false
  const maxAgeMillis = holder.client?.translation?.maxAgeOf?.(message) ?? Infinity
  if (!isInDoubt(services, message, maxAgeMillis)) return false
  const { qos, retain, sequence, session, subscriptionIdentifiers = [], topicFilter } = record
  const content = contentOf(message)
  const writer = new RecordWriter(content.packet.length + 512)
  writer.text(holder.clientId)
  writer.text(topicFilter)
  for (const value of [holder.isSubQueue === true ? 0 : session, qos, Number(retain)]) writer.varint(value)
  writer.varint(maxAgeMillis === Infinity ? 0 : maxAgeMillis)
  for (const value of [subscriptionIdentifiers.length, ...subscriptionIdentifiers]) writer.varint(value)
  writeMessage(writer, content)
  // A queue that is empty at a start may use its sequence numbers again.
  const key = [Math.floor(downtime.endedAt), session, sequence].map((part) => String(part).padStart(16, "0")).join(" ")
  services.journal.putRecordLazily(heldKind, key, writer.finish())
  return true
}

export const decodeHeld = ({ topics }: SessionServices, value: Uint8Array) => {
  const reader = new RecordReader(value)
  const [clientId, topicFilter, number] = [reader.text(), reader.text(), reader.varint()]
  const [qos, retain] = [reader.varint() === 1 ? 1 : 2, reader.varint() === 1] as const
  const maxAgeMillis = reader.varint() || Infinity
  const subscriptionIdentifiers = Array.from({ length: reader.varint() }, () => reader.varint())
  const message = messageOf(readMessage(reader), topics)
  return { clientId, maxAgeMillis, message, number, row: { qos, retain, topicFilter, subscriptionIdentifiers } }
}
