// The fields that an answer of several nodes has beside those of one node.
import { Schema } from "effect"

export const Missing = Schema.Struct({
  node: Schema.String,
  /** The reason why the node has not answered, in a few words. */
  reason: Schema.String
})
export type Missing = typeof Missing.Type

/** The nodes that have not answered in time. Only answers of several nodes have this field. */
export const missing = Schema.optional(Schema.Array(Missing))
