// What an adoption recovers from one copy of a member's store.
import { Schema } from "effect"

export const Recoverable = Schema.Struct({
  member: Schema.String,
  /** The `name` of its adoption. */
  store: Schema.String,
  /** The member that has the copy, and runs the recovery broker. */
  host: Schema.String,
  /** The sessions of clients. */
  sessions: Schema.Int,
  /** The messages in the queues of sessions, shared groups, bridges and message rules. */
  queued_messages: Schema.Int,
  /** In ms since 1970. */
  last_commit: Schema.Finite,
  /** "behind": the member has made later commits. "unproven": it may have. */
  currency: Schema.Literals(["current", "unproven", "behind"])
})
export type Recoverable = typeof Recoverable.Type
