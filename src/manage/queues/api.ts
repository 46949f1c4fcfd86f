// The endpoints for the messages in the queue of a session or a shared group.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { type All, alone, holder, joinByName, merged, missing } from "../combining.ts"
import { changeOfOne, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"
import { MessageProperties } from "../messages/api.ts"
import { tenantOfRow, tenantQuery } from "../pages.ts"
import { aboutPreview, deletionQuery, preview, previewQuery } from "../preview/schemas.ts"
import { jointPreview } from "../preview/Preview.ts"
import { shownPayloadFields } from "../retained/api.ts"

export const QueuedMessage = Schema.Struct({
  /** It is valid until the message moves to another queue or node. */
  id: Schema.String,
  topic: Schema.String,
  qos: Schema.Int,
  /** True if the message was sent, and the client has not acknowledged it. */
  in_flight: Schema.Boolean,
  /** Empty for a message of the broker or an administrator. */
  publisher: Schema.String,
  ...tenantOfRow,
  received_at: Schema.Finite,
  /** Null if the message never expires. */
  expires_at: Schema.NullOr(Schema.Finite),
  payload_bytes: Schema.Int,
  ...shownPayloadFields,
  properties: Schema.optional(MessageProperties)
})

/** The value of `after` for the next request. Null at the end of the queue. */
const next = Schema.NullOr(Schema.String)

export const QueuePage = Schema.Struct({
  /** All messages of the queue, whatever the filter is. */
  total: Schema.Int,
  messages: Schema.Array(QueuedMessage),
  next,
  missing
})

export const QueueDeletion = Schema.Struct({
  dry_run: Schema.Boolean,
  /** The messages that this request has deleted, or would delete. */
  messages: Schema.Int,
  /** The matching messages that stay, because they are on their way to a connected client. */
  in_flight: Schema.Int,
  preview,
  next,
  missing
})

const range = {
  ...tenantQuery,
  /** A topic filter. */
  filter: Schema.optional(Schema.String),
  after: Schema.optional(Schema.String)
}

export const QueueQuery = Schema.Struct({
  ...range,
  /** The default is 100. */
  limit: Schema.optional(Schema.FiniteFromString.check(Schema.isBetween({ minimum: 1, maximum: 1_000 })))
})

export const QueueDeletionQuery = Schema.Struct({
  ...range,
  id: Schema.optional(Schema.String),
  all: Schema.optional(Schema.Literal("true")),
  /** Required, so that a misspelled name deletes nothing. */
  dry_run: Schema.Literals(["true", "false"]),
  as_of: deletionQuery.as_of
})

export const KeptQueue = Schema.Struct({
  /** Such as "bridge:cloud". Further queues of the same owner have a suffix. */
  name: Schema.String,
  kind: Schema.Literals(["bridge", "message_rule"]),
  /** The name of the bridge or message rule that was removed. */
  owner: Schema.String,
  /** Where the messages were meant to go. Empty if that is not known. */
  target: Schema.String,
  messages: Schema.Int,
  bytes: Schema.Finite,
  /** True if another bridge or message rule has that name now. */
  can_resume: Schema.Boolean
})

export const KeptQueueList = Schema.Struct({ queues: Schema.Array(KeptQueue), missing })

export const DiscardedQueue = Schema.Struct({ messages: Schema.Int, preview, missing })

export type KeptQueue = typeof KeptQueue.Type
export type KeptQueueList = typeof KeptQueueList.Type
export type DiscardedQueue = typeof DiscardedQueue.Type
export type QueuedMessage = typeof QueuedMessage.Type
export type QueuePage = typeof QueuePage.Type
export type QueueDeletion = typeof QueueDeletion.Type
export type QueueQuery = typeof QueueQuery.Type
export type QueueDeletionQuery = typeof QueueDeletionQuery.Type

/** Each node that has not reached its end adds its own cursor. */
const jointCursor = (all: All<{ readonly next: string | null }>): string | null =>
  all.flatMap(({ next }) => next ?? []).join(".") || null

const error = [Invalid, NotFound, Refused] as const
const ofSession = { params: { clientId: Schema.String }, error }
const ofGroup = { params: { group: Schema.String }, error }
const ofKept = { params: { name: Schema.String } }
const reading = { query: QueueQuery.fields, success: QueuePage }
const deleting = { query: QueueDeletionQuery.fields, success: QueueDeletion }
const roles = ["administrator"] as const
const exampleQuery = { filter: "commands/#", dry_run: "true" }

const aboutReading =
  "Returns the messages with their payloads, the oldest first, also those on disk. filter is a topic filter. limit is 100 by default and at most 1,000. A page may be shorter, or empty. next is the value of after for the next page, and null at the end."
const aboutDeleting =
  "Needs one of id, filter and all=true. dry_run=true only counts, and dry_run=false deletes. The response comes when the deletion is on disk. A long queue needs several requests: repeat the request with after=NEXT until next is null. With the value as_of of the first preview, a request spares all messages that have come since."
const aboutGroup = "The group is a filter such as $share/workers/jobs. Each node has its own part of the queue."

export const QueuesApi = group("queues", {
  prefix: "/api/v1/queues",
  summary: "Queues",
  description: "The messages that wait for a session or a shared group, and those of removed bridges and message rules."
}, [
  HttpApiEndpoint.get("ofSession", "/sessions/:clientId", { ...ofSession, ...reading }).pipe(declared({
    summary: "Show the queue of a session",
    description: aboutReading,
    roles,
    forTenants: "Only the tenant's sessions.",
    combining: holder
  })),
  HttpApiEndpoint.delete("deleteOfSession", "/sessions/:clientId", { ...ofSession, ...deleting }).pipe(declared({
    summary: "Delete messages from the queue of a session",
    description: `${aboutDeleting} Messages in flight stay if the client is connected.`,
    exampleQuery,
    forTenants: "Only the tenant's sessions.",
    combining: holder
  })),
  HttpApiEndpoint.get("ofGroup", "/groups/:group", { ...ofGroup, ...reading }).pipe(declared({
    summary: "Show the queue of a shared group",
    description: `${aboutGroup} ${aboutReading} limit applies to each node.`,
    roles,
    forTenants: "Only groups with a member of the tenant.",
    combining: merged<QueuePage>("members", (all) => ({
      total: sumOf(all, ({ total }) => total),
      messages: all.flatMap(({ messages }) => messages).sort((one, other) => one.received_at - other.received_at),
      next: jointCursor(all)
    }))
  })),
  HttpApiEndpoint.delete("deleteOfGroup", "/groups/:group", { ...ofGroup, ...deleting }).pipe(declared({
    summary: "Delete messages from the queue of a shared group",
    description: `${aboutGroup} ${aboutDeleting} A message that a member has taken is in the queue of its session.`,
    exampleQuery,
    forTenants: "Only groups whose members all belong to the tenant.",
    combining: merged<QueueDeletion>("members", (all, byNode) => ({
      preview: jointPreview(byNode),
      dry_run: all[0].dry_run,
      messages: sumOf(all, ({ messages }) => messages),
      in_flight: sumOf(all, ({ in_flight }) => in_flight),
      next: jointCursor(all)
    }))
  })),
  HttpApiEndpoint.get("kept", "/kept", { success: KeptQueueList }).pipe(declared({
    summary: "List the kept queues",
    description:
      "A kept queue has the messages that waited when a bridge or a message rule was removed. It stays until it is resumed or discarded.",
    combining: merged<KeptQueueList>("members", (all) => ({
      queues: joinByName(
        all.flatMap(({ queues }) => queues),
        (one, other) => ({ ...one, messages: one.messages + other.messages, bytes: one.bytes + other.bytes })
      )
    }))
  })),
  HttpApiEndpoint.post("resume", "/kept/:name/resume", { ...ofKept, ...changeOfOne }).pipe(declared({
    summary: "Resume a kept queue",
    description:
      "The bridge or message rule that has the name of the removed one sends the messages to its own target.",
    combining: alone
  })),
  HttpApiEndpoint.delete("discard", "/kept/:name", { ...ofKept, query: previewQuery, success: DiscardedQueue, error })
    .pipe(declared({
      summary: "Discard a kept queue",
      description:
        `Deletes its messages, and returns their number. That is 0 if there is no such queue. ${aboutPreview}`,
      combining: merged<DiscardedQueue>("members", (all, byNode) => ({
        messages: sumOf(all, ({ messages }) => messages),
        preview: jointPreview(byNode)
      }))
    }))
])
