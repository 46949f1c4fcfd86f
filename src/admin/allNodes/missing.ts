// The fields that an answer of several nodes has beside those of one node.
import { Schema } from "effect"

export const Missing = Schema.Struct({
  node: Schema.String,
  /** Why the node has not answered, in a few words for people. */
  reason: Schema.String
})
export type Missing = typeof Missing.Type

/** The nodes that have not answered in time. Only in answers of several nodes. */
export const missing = Schema.optional(Schema.Array(Missing))
