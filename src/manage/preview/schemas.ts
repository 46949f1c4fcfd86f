// The preview of a change, as all endpoints that change or delete something return it. Preview.ts makes one.
import { Schema } from "effect"
import { HttpApiSchema } from "effect/http-api"
import { Missing } from "../combining.ts"
import { NotFound, Refused } from "../errors.ts"

export const Cost = Schema.Struct({
  /**
   * "silences": access rules withhold the messages of a subscription. "deletes": at once, and exactly this many.
   * "may_delete": at most this many, later or under a condition. "keeps": they become a kept queue.
   */
  effect: Schema.Literals(["disconnects", "silences", "deletes", "may_delete", "keeps"]),
  of: Schema.Literals([
    "clients",
    "subscriptions",
    "sessions",
    "queued_messages",
    "history_messages",
    "retained_messages",
    "delayed_messages",
    "dead_letters",
    "files",
    "days"
  ]),
  count: Schema.Int,
  bytes: Schema.optional(Schema.Finite),
  /** The rest of the sentence, such as "of stream sensors". The costs of several nodes add up if it is the same. */
  detail: Schema.String
}).annotate({ identifier: "Cost" })
export type Cost = typeof Cost.Type

export const Preview = Schema.Struct({
  costs: Schema.Array(Schema.Struct({ ...Cost.fields, text: Schema.String })),
  /** The sums of the costs. The last two count messages of all kinds. */
  disconnects: Schema.Int,
  silences: Schema.Int,
  deletes: Schema.Int,
  may_delete: Schema.Int,
  /** Sentences that say how the change locks administrators out. */
  lock_outs: Schema.Array(Schema.String),
  /** The nodes whose costs are not counted. */
  missing: Schema.Array(Missing),
  /** True if a person should be asked, because the change deletes data or locks somebody out. */
  needs_confirmation: Schema.Boolean,
  /** With this value, the change is refused if it would delete materially more than this preview says. */
  confirm: Schema.String,
  /** Only for a deletion. With this value, it spares all that has come after this preview. */
  as_of: Schema.optional(Schema.String)
}).annotate({ identifier: "Preview" })
export type Preview = typeof Preview.Type

/** A node that cannot count the costs responds without it. */
export const preview = Schema.optional(Preview)

export const DryRun = Schema.Struct({ dry_run: Schema.Literal(true), preview: Preview })
export type DryRun = typeof DryRun.Type

const dry_run = Schema.optional(Schema.Literals(["true", "false"]))

/** The parameters of a change with a preview. */
export const previewQuery = { dry_run, confirm: Schema.optional(Schema.String) }
export type PreviewQuery = Schema.Struct.Type<typeof previewQuery>

/** The parameters of a deletion of messages. */
export const deletionQuery = { dry_run, as_of: Schema.optional(Schema.String) }
export type DeletionQuery = Schema.Struct.Type<typeof deletionQuery>

/**
 * For a change whose response has no body. The header `previewHeader` then has the preview. `DryRun` comes first,
 * because any value fits the schema of no content.
 */
export const previewedChange = {
  query: previewQuery,
  success: [DryRun, HttpApiSchema.NoContent],
  error: [NotFound, Refused]
} as const

export const aboutPreview =
  "dry_run=true only returns the preview. With its value of confirm, the change is refused if it has come to cost more."
export const aboutDeletion =
  "dry_run=true only counts. With the value as_of of its preview, the deletion spares all that has come since."
