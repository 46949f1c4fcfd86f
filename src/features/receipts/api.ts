// The endpoints that publish messages with receipts, read receipts, and cancel or resend a message.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { alone, missing } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import {
  MessageDenied,
  MessageInvalid,
  NewMessage,
  NotStored,
  PublishedMessage,
  publishers,
  TooFast
} from "../../manage/messages/api.ts"
import { pageFields, pageQuery, paging, tenantQuery } from "../../manage/pages.ts"
import { Forbidden } from "../../manage/Principal.ts"
import { maxWaitSeconds } from "./maxWaitSeconds.ts"
import { outcomes, statuses } from "./outcomeNames.ts"

const Outcome = Schema.Literals(outcomes)
export type Outcome = typeof Outcome.Type

const Status = Schema.Literals(statuses)
export type Status = typeof Status.Type

const ReceiverView = Schema.Struct({
  kind: Schema.Literals(["client", "group", "bridge", "rule", "node", "plugin"]),
  name: Schema.String,
  tenant: Schema.optional(Schema.String),
  outcome: Outcome,
  /** Why the outcome is "lost" or "unknown". */
  reason: Schema.optional(Schema.String),
  /** The code with which the receiver has refused the message, and its name. */
  reason_code: Schema.optional(Schema.Int),
  reason_name: Schema.optional(Schema.String),
  /** The time from the publishing to the outcome. */
  after_millis: Schema.optional(Schema.Int),
  offline_since: Schema.optional(Schema.String)
})
export type ReceiverView = typeof ReceiverView.Type

const fields = {
  id: Schema.String,
  topic: Schema.String,
  published_at: Schema.String,
  status: Status,
  /** True if no receiver waits any more. */
  is_final: Schema.Boolean,
  /** The number of receivers with each outcome, and with each reason. */
  counts: Schema.Record(Outcome, Schema.Int),
  reasons: Schema.Record(Schema.String, Schema.Int),
  /** Up to 100 receivers, failures first. A role that may not list clients gets only the one that it has named. */
  receivers: Schema.optional(Schema.Array(ReceiverView))
}

export const ReceiptView = Schema.Struct(fields)
export type ReceiptView = typeof ReceiptView.Type

/** A receiver has lost the message, or nobody is subscribed. */
export class NotDelivered extends Schema.TaggedError<NotDelivered>()("NotDelivered", {
  message: Schema.String,
  ...fields
}, { httpApiStatus: 424 }) {}

/** The node that has the receipt does not respond. */
export class ReceiptUnavailable extends Schema.TaggedError<ReceiptUnavailable>()("ReceiptUnavailable", {
  message: Schema.String
}, { httpApiStatus: 504 }) {}

export const httpStatusOf: Readonly<Record<Status, number>> = {
  acknowledged: 200,
  waiting: 202,
  unconfirmed: 203,
  replaced: 203,
  cancelled: 203,
  lost: 424,
  no_subscribers: 424
}

/** The entries have the order of the messages. A message that the broker has refused has no receipt. */
const ReceiptBatch = Schema.Struct({
  receipts: Schema.Array(
    Schema.Union([ReceiptView, Schema.Struct({ ...PublishedMessage.fields, message: Schema.String })])
  )
})

const ReceiptsPage = Schema.Struct({ next: Schema.NullOr(Schema.String), missing, receipts: Schema.Array(ReceiptView) })
export type ReceiptsPage = typeof ReceiptsPage.Type

const ReceiversPage = Schema.Struct({ ...pageFields, receivers: Schema.Array(ReceiverView) })
export type ReceiversPage = typeof ReceiversPage.Type

const Changed = Schema.Struct({
  /** The number of receivers for which the message was cancelled or sent again. */
  changed: Schema.Int,
  /** The number of those that still wait after a cancellation, or that have still lost the message after a resend. */
  left: Schema.Int,
  receipt: ReceiptView
})
export type Changed = typeof Changed.Type

const withStatuses = <S extends Schema.Top>(schema: S, all: ReadonlyArray<number>) =>
  all.map((status) => schema.pipe(HttpApiSchema.status(status)))

const params = { id: Schema.String }
const receiver = Schema.optional(Schema.String)

const query = {
  /** In seconds. */
  wait: Schema.optional(Schema.FiniteFromString.check(Schema.isBetween({ minimum: 0, maximum: maxWaitSeconds }))),
  receiver
}

const aboutStatuses =
  `The status is 200 if all receivers have acknowledged the message, 202 if some still wait, 203 if an acknowledgement cannot come, as with QoS 0, and 424 if one has lost it or nobody is subscribed. With wait=SECONDS, at most ${maxWaitSeconds}, the response waits until no receiver waits. With receiver=NAME, only this receiver decides; an MQTT user may not name one.`

const waits = { seconds: maxWaitSeconds, for: "the receivers" }

const readers = ["administrator", "viewer", "publisher", "user"] as const
const ownReceipts = "A tenant reaches only the receipts of its own messages."

const change = {
  params,
  query: { receiver },
  success: withStatuses(Changed, [200, 202]),
  error: [NotFound, Invalid, Refused, ReceiptUnavailable]
}
const aboutChange = { roles: publishers, forTenants: ownReceipts, waits, combining: alone }
const bySender = "Its sender and administrators may do that. receiver=NAME limits it to one receiver."

export const ReceiptsApi = group("receipts", {
  prefix: "/api/v1/receipts",
  summary: "Receipts",
  description: "Tells a publisher whether its message has arrived."
}, [
  HttpApiEndpoint.post("publish", "/", {
    query,
    payload: Schema.Union([NewMessage, Schema.Array(NewMessage)]),
    success: withStatuses(Schema.Union([ReceiptView, ReceiptBatch]), [200, 202, 203]),
    error: [NotDelivered, Invalid, MessageInvalid, MessageDenied, TooFast, NotStored, ReceiptUnavailable]
  }).pipe(declared({
    summary: "Publish one message or a list with receipts",
    description:
      `Publishes like POST /api/v1/publish, but with QoS 1 by default, and responds with the receipt. ${aboutStatuses} A list gets receipts, without the names of receivers, and the status of the worst of them.`,
    roles: publishers,
    forTenants: "Topics get the mount point of the tenant, and the receipt follows only the tenant's receivers.",
    unaudited: "messages are traffic, and would displace the changes",
    waits,
    combining: alone
  })),
  HttpApiEndpoint.get("list", "/", {
    query: {
      ...tenantQuery,
      /** A topic filter. */
      topic: Schema.optional(Schema.String),
      receiver,
      status: Schema.optional(Status),
      /** An age such as 1h, an ISO time, or a Unix time. */
      since: Schema.optional(Schema.String),
      until: Schema.optional(Schema.String),
      /** The default is 100 and the maximum is 1,000. */
      limit: pageQuery.limit,
      after: pageQuery.after
    },
    success: ReceiptsPage,
    error: [Invalid, NotFound, ReceiptUnavailable]
  }).pipe(declared({
    summary: "List receipts",
    description:
      "The latest come first. With receiver=NAME, that receiver decides the status, and each receipt has its outcome. Publishers and users get only their own receipts. next in the response is the value of after for the next page.",
    roles: readers,
    forTenants: ownReceipts,
    waits: { seconds: 20, for: "the list" },
    combining: alone
  })),
  HttpApiEndpoint.get("show", "/:id", {
    params,
    query,
    success: withStatuses(ReceiptView, [200, 202, 203]),
    error: [NotDelivered, NotFound, Invalid, ReceiptUnavailable]
  }).pipe(declared({
    summary: "Show a receipt",
    description: `Publishers and users read only their own receipts, and get counts without names. ${aboutStatuses}`,
    roles: readers,
    forTenants: ownReceipts,
    waits,
    combining: alone
  })),
  HttpApiEndpoint.get("receivers", "/:id/receivers", {
    params,
    query: { ...pageQuery, outcome: Schema.optional(Outcome) },
    success: ReceiversPage,
    error: [NotFound, Invalid, ReceiptUnavailable]
  }).pipe(declared({
    summary: "List the receivers of a receipt",
    description: `outcome selects those with one outcome. ${paging}`,
    forTenants: ownReceipts,
    waits: { seconds: 20, for: "the list" },
    combining: alone
  })),
  HttpApiEndpoint.post("cancel", "/:id/cancel", change).pipe(declared({
    summary: "Cancel a message for the receivers that still wait",
    description:
      `Deletes the message from their queues. ${bySender} The status is 202 if a receiver still waits, because the message is in flight to it, or its node is absent.`,
    ...aboutChange
  })),
  HttpApiEndpoint.post("resend", "/:id/resend", { ...change, error: [...change.error, Forbidden] }).pipe(declared({
    summary: "Send a message again to the receivers that have lost it",
    description:
      `The same receipt follows it, and its expiry begins again. ${bySender} The status is 202 if a receiver is left out, as one that is no longer subscribed.`,
    ...aboutChange
  }))
])
