// Counts the failed deliveries of a job (mqtt/Attempts.ts). Pure.
import type { Attempts } from "../../../mqtt/Attempts.ts"
import { Message, originWithAttempts } from "../../../mqtt/Message.ts"

export const hasFailed = ({ attempts }: Message): boolean => attempts !== undefined

/** Returns the job with one more failed attempt. It shares the bytes, which other sessions may have too. */
export const failedOnce = (job: Message, reason: Attempts["reason"], mountpoint: string): Message => {
  const { buffer, end, expiresAt, payloadLength, receivedAt, shape, start, topic, topicName } = job
  const count = (job.attempts?.count ?? 0) + 1
  const mountLength = topic.startsWith(mountpoint) ? mountpoint.length : -1
  const origin = originWithAttempts(job.origin, { count, reason, mountLength })
  const failed = new Message(topicName, origin, buffer, start, end, payloadLength, shape, receivedAt, expiresAt)
  if (job.mark !== undefined) failed.mark = job.mark
  if (job.receiptId !== undefined) failed.receiptId = job.receiptId
  failed.eventId = job.eventId
  return failed
}
