// The facts that messages have reported about a sensor or its gateway. Stores and other nodes get them as JSON.
// All times are in ms on the broker's clock, and 0 stands for never.
import { Schema } from "effect"
import { shiftedTimeline } from "../timeline/Timeline.ts"

export const Report = Schema.Struct({
  /** A hybrid logical clock. Of two reports about one sensor, the higher one wins. */
  order: Schema.Finite,
  /** The last change of any field. */
  at: Schema.Finite,
  first_at: Schema.Finite,
  message_at: Schema.Finite,
  is_online: Schema.Boolean,
  /** The last change to online, and the last one to offline. */
  online_at: Schema.Finite,
  offline_at: Schema.Finite,
  /** These four mean the same as in a `DeviceRecord`. */
  cause: Schema.optional(Schema.String),
  drops: Schema.optional(Schema.Finite),
  drops_since: Schema.optional(Schema.Finite),
  timeline: Schema.optional(Schema.String),
  /** The id of its gateway, and the name that it has there. */
  gateway: Schema.optional(Schema.String),
  name: Schema.optional(Schema.String),
  /** The last time field of a sensor, or the bdSeq of an edge node. */
  stamp: Schema.optional(Schema.String),
  /** The bdSeq in the will of the connection that has sent the last birth. */
  will_stamp: Schema.optional(Schema.String),
  /** True if the gateway is set not to report this sensor as offline. */
  is_unmonitored: Schema.optional(Schema.Boolean),
  /** Numbers the births of an edge node. A device has the number under which it was last heard. */
  birth: Schema.optional(Schema.Finite),
  /** The node to which a gateway is connected. A gateway behind a bridge has none. */
  node: Schema.optional(Schema.String),
  /** The options that are off in a gateway. */
  lacks: Schema.optional(Schema.Array(Schema.String))
})
export type Report = typeof Report.Type

/** Converts a report of another clock. `at` is its last change on this one. */
export const movedTo = (report: Report, at: number): Report => {
  const moved = (time: number) => time && Math.max(1, Math.round(time + at - report.at))
  const { drops_since = 0, first_at, message_at, offline_at, online_at, timeline = "" } = report
  return {
    ...report,
    at,
    drops_since: moved(drops_since),
    timeline: shiftedTimeline(timeline, at - report.at),
    first_at: moved(first_at),
    message_at: moved(message_at),
    online_at: moved(online_at),
    offline_at: moved(offline_at)
  }
}

/** In a takeover, the will and the new birth can share a millisecond. */
export const isLater = (one: Report, other: Report): boolean =>
  (one.order - other.order || Number(one.is_online) - Number(other.is_online)) > 0
