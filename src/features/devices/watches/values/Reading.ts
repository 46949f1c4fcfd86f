// A watch on values keeps one reading for each topic, from its last readable message. Stores and other nodes get it as JSON.
import { Schema } from "effect"

export const Reading = Schema.Struct({
  /** A hybrid logical clock, or 0 for a retained message. Of two readings of one topic, the higher one wins. */
  order: Schema.Finite,
  /** Missing while the value is fine. */
  breach: Schema.optional(Schema.Struct({
    /** How long the condition had held at the time of the reading, in ms. So it fits the clock of each node. */
    millis: Schema.Finite,
    /** As in "payload.temp is 9.5". */
    values: Schema.String,
    /** The key of the client that has published the message. */
    publisher: Schema.String
  }))
})
export type Reading = typeof Reading.Type
