// The endpoints of dead letters. Each entry is on one node.
import { Schema, Struct } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { holder, mergedPages } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { nodeField, pageFields, pageQuery, paging, tenantOfRow, tenantQuery } from "../../manage/pages.ts"
import { aboutDeletion, deletionQuery, preview } from "../../manage/preview/schemas.ts"
import { QueuedMessage } from "../../manage/queues/api.ts"
import { stayCauses } from "./stayCauses.ts"

export const ListedEntry = Schema.Struct({
  /** It changes when the letters move to another node. */
  id: Schema.String,
  kind: Schema.Literals(["client", "group", "bridge", "message_rule", "kafka_source"]),
  /** A client id, the filter of a shared group, or the name of a bridge, a message rule or a Kafka source. */
  receiver: Schema.String,
  ...tenantOfRow,
  user_name: Schema.NullOr(Schema.String),
  /** Such as "clean_start" or "too_large". */
  reason: Schema.String,
  messages: Schema.Int,
  bytes: Schema.Finite,
  /** When the first letter was given up, and when it is deleted. */
  since: Schema.Finite,
  kept_until: Schema.NullOr(Schema.Finite),
  ...nodeField
})

export const EntryPage = Schema.Struct({ ...pageFields, dead_letters: Schema.Array(ListedEntry) })

export const EntryFilter = Schema.Struct({
  ...tenantQuery,
  receiver: Schema.optional(Schema.String),
  reason: Schema.optional(Schema.String),
  /** Only entries that have got letters in this span. Each is an age such as 1h, an ISO time or a Unix time. */
  since: Schema.optional(Schema.String),
  until: Schema.optional(Schema.String)
})

export const ShownLetter = Schema.Struct({
  ...Struct.omit(QueuedMessage.fields, ["in_flight"]),
  retain: Schema.Boolean,
  /** True if it has QoS 2, and the receiver may have got it. */
  in_doubt: Schema.Boolean,
  /** An expired letter is never sent. */
  is_expired: Schema.Boolean,
  /** Why a sink or a Kafka source has refused it. Then the payload is the result or the record as JSON. */
  error: Schema.optional(Schema.String)
})

/** The value of `after` for the next request. Null at the end. */
const next = Schema.NullOr(Schema.String)

export const LetterPage = Schema.Struct({
  entry: ListedEntry,
  messages: Schema.Array(ShownLetter),
  next
})

export const Resent = Schema.Struct({
  dry_run: Schema.Boolean,
  /** The letters that this request has queued for their receiver, or would queue. */
  resent: Schema.Int,
  stayed: Schema.Record(Schema.Literals(stayCauses), Schema.Int),
  /** True if the receiver's queue takes no more at the moment. */
  is_busy: Schema.Boolean,
  /** Sentences about what the receiver will notice. */
  notes: Schema.Array(Schema.String),
  next
})

export const Discarded = Schema.Struct({ dry_run: Schema.Boolean, messages: Schema.Int, preview, next })

const selection = {
  /** A topic filter. */
  filter: Schema.optional(Schema.String),
  /** The ids of messages, with commas between them. */
  messages: Schema.optional(Schema.String),
  after: Schema.optional(Schema.String)
}

const flag = Schema.optional(Schema.Literals(["true", "false"]))

export const ReadQuery = Schema.Struct({
  ...selection,
  /** The default is 100. */
  limit: Schema.optional(Schema.FiniteFromString.check(Schema.isBetween({ minimum: 1, maximum: 1_000 }))),
  whole: flag
})
export const ResendQuery = Schema.Struct({ ...selection, dry_run: flag, in_doubt: flag })
export const DiscardQuery = Schema.Struct({ ...selection, ...deletionQuery })

export type ListedEntry = typeof ListedEntry.Type
export type EntryPage = typeof EntryPage.Type
export type EntryFilter = typeof EntryFilter.Type
export type ShownLetter = typeof ShownLetter.Type
export type LetterPage = typeof LetterPage.Type
export type Resent = typeof Resent.Type
export type Discarded = typeof Discarded.Type
export type ReadQuery = typeof ReadQuery.Type
export type ResendQuery = typeof ResendQuery.Type
export type DiscardQuery = typeof DiscardQuery.Type

const ofEntry = { params: { id: Schema.String }, error: [Invalid, NotFound, Refused] } as const
const forTenants = "Only the letters of the tenant's clients and groups."
const aboutSelection =
  "filter is a topic filter, and messages has ids with commas between them. A long entry needs several requests: repeat the request with after=NEXT until next is null."

export const DeadLettersApi = group("deadLetters", {
  prefix: "/api/v1/dead-letters",
  summary: "Dead letters",
  description: "The stored messages that the broker has given up, and that you can send again."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: {
      ...pageQuery,
      ...EntryFilter.fields,
      sort: Schema.optional(Schema.Literals(["since", "receiver", "messages"]))
    },
    success: EntryPage,
    error: [Invalid, NotFound]
  }).pipe(declared({
    summary: "List the dead letters",
    description:
      `An entry has the letters of one receiver, user, reason and day on one node. The oldest comes first by default. since and until are ages such as 1h, or ISO times. The name of an entry is its receiver. ${paging}`,
    forTenants,
    isListOfCluster: true,
    combining: mergedPages
  })),
  HttpApiEndpoint.get("messages", "/:id", { ...ofEntry, query: ReadQuery.fields, success: LetterPage }).pipe(declared({
    summary: "Show the dead letters of an entry",
    description:
      `Returns the messages in their order, with their properties. Payloads end after 1 MiB, unless whole=true. A page may be shorter than limit, or empty. ${aboutSelection}`,
    roles: ["administrator"],
    forTenants,
    isListOfCluster: true,
    combining: holder
  })),
  HttpApiEndpoint.post("resend", "/:id/resend", { ...ofEntry, query: ResendQuery.fields, success: Resent }).pipe(
    declared({
      summary: "Send dead letters again",
      description:
        `Queues the letters for the receiver and user that have missed them, behind newer messages. stayed counts those that cannot be sent. A letter with QoS 2 that may have arrived needs in_doubt=true, and so does one that may follow a newer message on a topic of queue.latest_only. With is_busy, wait a moment before the next request. dry_run=true only counts. ${aboutSelection}`,
      forTenants,
      isListOfCluster: true,
      combining: holder
    })
  ),
  HttpApiEndpoint.delete("discard", "/:id", { ...ofEntry, query: DiscardQuery.fields, success: Discarded }).pipe(
    declared({
      summary: "Discard dead letters",
      description: `Deletes the letters of the entry, or the selected ones. ${aboutSelection} ${aboutDeletion}`,
      forTenants,
      isListOfCluster: true,
      combining: holder
    })
  )
])
