// The words for dropped messages. The detail of an alert about drops completes the sentence "…, because".
import { counted } from "../base/std/text.ts"

export const dropReasons = {
  queue_full: "the queue of a subscriber was full",
  congested: "a subscriber read too slowly",
  mailbox_full: "a session could not keep up",
  too_large: "a subscriber takes only smaller packets",
  forward_qos0: "another node was slow or away",
  forward_full: "the outbox for another node was full",
  forward_dead: "another node was dead",
  forward_removed: "another node was removed",
  forward_replaced: "another node returned without their sessions",
  forward_too_long: "the link to another node takes only smaller ones"
} as const

export const describeDrops = (count: number, reason: string): string =>
  `The broker has dropped ${counted(count, "message")}, because ${reason}.`

/** For causes that stand in a line of the log. */
export const describeLosses = (count: number, cause: string): string =>
  `The broker has lost ${counted(count, "message")}. The last cause: ${cause}`
