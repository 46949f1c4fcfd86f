// The events by which an observer (Observers.ts) follows each message that has a receipt, from its publisher to its
// receivers. A message without a receipt costs one comparison.
// Invariant: an event is told in the turn that records its change, so one batch of the store has both.
import type { Message } from "../mqtt/Message.ts"

/** The reasons why a receiver loses a message. */
export const lossReasons = [
  "expired",
  "queue_full",
  "mailbox_full",
  "store_full",
  "congested",
  "offline_qos0",
  "too_large",
  "denied",
  "session_ended",
  "deleted",
  "refused",
  "withdrawn",
  "dead_letter",
  "filtered",
  "forward_full",
  "forward_dead",
  "forward_too_long"
] as const

export type LossReason = (typeof lossReasons)[number]

/**
 * "sent" is for QoS 0. "moved": the holder has given its copy up, because the message goes on elsewhere. "replaced": a
 * newer message of its topic waits in its place. "cancelled": its sender has taken it back. These two are no losses.
 */
export type DeliveryEvent = "in_flight" | "acknowledged" | "sent" | "moved" | "replaced" | "cancelled" | LossReason

/** A session, or a part of the queue of a shared group. */
export interface Holder {
  readonly clientId: string
}

/** A route, or a stored delivery. */
export interface Via {
  readonly topicFilter: string
}

export interface DeliveryTracker {
  /** The holder has taken a copy of the message. */
  queued(holder: Holder, message: Message, via: Via, isStored: boolean): void
  note(holder: Holder, message: Message, via: Via, event: DeliveryEvent, reasonCode?: number): void
  /** True if the holder has a message with a receipt. Otherwise its stored messages need not be decoded. */
  follows(holder: Holder): boolean
  /** The event has happened to all messages of the holder. */
  ended(holder: Holder, event: "moved" | "session_ended"): void
  /** The message leaves for these shared groups on another node. Without groups, it is for the sessions there. */
  forwarded(message: Message, node: string, groups: ReadonlyArray<string>, loss?: LossReason): void
  /** The sessions of this node have got a message from another node. */
  arrived(message: Message): void
}

/** The holder loses a message before it has queued it. */
export const trackRefusal = (
  observers: { readonly [Name in "note" | "queued"]: DeliveryTracker[Name] | null },
  holder: Holder,
  message: Message,
  via: Via,
  reason: LossReason
): void => {
  if (message.receiptId === undefined) return
  observers.queued?.(holder, message, via, false)
  observers.note?.(holder, message, via, reason)
}
