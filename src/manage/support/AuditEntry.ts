// An entry of the audit log, as the store and the API have it.
import { Schema } from "effect"

/** For each node or worker. Above it, the oldest entry goes. */
export const maxAuditEntries = 1_000

export const AuditEntry = Schema.Struct({
  /** The node that has made the change. */
  node: Schema.String,
  at: Schema.Finite,
  /**
   * Orders the entries of several nodes: the time of the cluster in ms, which a wrong system clock does not set back.
   */
  order: Schema.optional(Schema.Finite),
  /** The principal, such as "ctl" or "key backend". */
  by: Schema.String,
  /** The tenant of that principal. */
  tenant: Schema.optional(Schema.String),
  action: Schema.String,
  fields: Schema.Record(Schema.String, Schema.String)
})
export type AuditEntry = typeof AuditEntry.Type
