// The extra fields of an answer that comes from several nodes.
import { Schema } from "effect"

export const Missing = Schema.Struct({
  node: Schema.String,
  /** The reason why the node has not answered, in a few words. */
  reason: Schema.String
})
export type Missing = typeof Missing.Type

/** The nodes that have not answered in time. Only answers of several nodes have this field. */
export const missing = Schema.optional(Schema.Array(Missing))
