// The words for the outcomes of a receipt. `emqttd ctl` and the dashboard share them, so it imports only types.
import type { LossReason } from "../../metrics/DeliveryTracker.ts"
import type { ReceiptView, ReceiverView, Status } from "./api.ts"

export const statusTexts: Readonly<Record<Status, string>> = {
  acknowledged: "all receivers have acknowledged the message",
  waiting: "a receiver has not acknowledged the message yet",
  unconfirmed: "a receiver may have the message, but no acknowledgement can come",
  replaced: "a newer message has replaced it in the queue of a receiver",
  cancelled: "the message was cancelled for a receiver",
  lost: "a receiver has lost the message",
  no_subscribers: "nobody is subscribed"
}

type UnknownReason =
  | "on_its_way"
  | "node_absent"
  | "restart"
  | "unreported"
  | "cancelled_in_flight"
  | "too_many"
  | "retention"

export const reasonTexts: Readonly<Record<LossReason | UnknownReason, string>> = {
  expired: "the message expired",
  queue_full: "the queue was full",
  mailbox_full: "the session could not keep up",
  store_full: "the store was short of space",
  congested: "QoS 0, and the client read too slowly",
  offline_qos0: "QoS 0, and the client was offline",
  too_large: "the client takes only smaller packets",
  denied: "an access rule denied it",
  session_ended: "the session ended",
  deleted: "an operator deleted it",
  refused: "the receiver refused it",
  withdrawn: "the store failed",
  dead_letter: "it became a dead letter",
  filtered: "a plugin, bridge or message rule dropped it",
  forward_full: "the outbox for another node was full",
  forward_dead: "another node was dead",
  forward_too_long: "the link to another node takes only smaller messages",
  on_its_way: "it is on its way to another node",
  node_absent: "another node may have it, but has not reported it",
  restart: "the message was only in memory when the broker crashed",
  unreported: "it has left for another node, which has never reported it",
  cancelled_in_flight: "it was cancelled after it had been sent, so it may have arrived",
  too_many: "too many receipts were waiting",
  retention: "the retention of the receipt has ended"
}

const reasonText = (reason: string): string => (reasonTexts as Readonly<Record<string, string>>)[reason] ?? reason

/** `show` writes a duration in ms, and a time. */
export const outcomeText = (
  { after_millis, offline_since, outcome, reason, reason_code, reason_name }: ReceiverView,
  show: { readonly span: (millis: number) => string; readonly time: (time: string) => string }
): string => {
  const code = reason_code === undefined ? "" : ` with 0x${reason_code.toString(16)} ${reason_name}`
  if (reason !== undefined) return `${outcome}: ${reasonText(reason)}${code}`
  if (outcome === "acknowledged") return `acknowledged after ${show.span(after_millis ?? 0)}`
  if (outcome === "replaced") return "replaced by a newer message"
  if (outcome === "sent") return "sent with QoS 0, which has no acknowledgement"
  return outcome.replace("_", " ") + (offline_since === undefined ? "" : `: offline since ${show.time(offline_since)}`)
}

export const receiverText = ({ kind, name, tenant }: ReceiverView): string => {
  if (kind === "node") return `subscribers on ${name || "another node"}`
  if (kind === "plugin") return "all subscribers"
  if (kind === "bridge" || kind === "rule") return `${kind === "rule" ? "message rule" : kind} ${name}`
  return tenant === undefined ? name : `${name} (tenant ${tenant})`
}

/** As in "998 acknowledged, 2 lost (2: the queue was full)". */
export const countsText = ({ counts, reasons }: ReceiptView): string => {
  const outcomes = Object.entries(counts).flatMap(([name, count]) =>
    count > 0 ? `${count} ${name.replace("_", " ")}` : []
  )
  const causes = Object.entries(reasons).map(([reason, count]) => `${count}: ${reasonText(reason)}`)
  return outcomes.join(", ") + (causes.length === 0 ? "" : ` (${causes.join("; ")})`)
}
