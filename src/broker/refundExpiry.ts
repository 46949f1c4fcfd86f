// Gives a message the lifetime back that a wrong date at the start has taken from it (base/otp/Downtimes.ts).
import type { Downtimes } from "../base/otp/Downtimes.ts"
import type { Message } from "../mqtt/Message.ts"

const refunds = new WeakMap<Message, number>()

/** It may be called any number of times. Returns the message. */
export const refundExpiry = (downtimes: Downtimes, message: Message): Message => {
  const refund = message.expiresAt === 0 ? 0 : downtimes.refundOf(message.receivedAt)
  if (refund === 0) return message
  message.postponeExpiry(refund - (refunds.get(message) ?? 0))
  refunds.set(message, refund)
  return message
}
