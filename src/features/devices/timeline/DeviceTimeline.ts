// The timeline of a device in the API. Times are in ms since 1970.
import { Schema } from "effect"
import { states } from "../state/causes.ts"

/** From 0 to 1. Maintenance and the time before the first record do not count. Null if no time counts. */
const Share = Schema.NullOr(Schema.Finite)

const Period = Schema.Struct({
  status: Schema.Literals(states),
  cause: Schema.NullOr(Schema.String),
  cause_text: Schema.NullOr(Schema.String),
  since: Schema.Finite,
  /** Null while it lasts. */
  until: Schema.NullOr(Schema.Finite)
})

export const DeviceTimeline = Schema.Struct({
  online_share: Share,
  /** 30 periods of 24 hours, oldest first. The last one ends now. */
  days: Schema.Array(Schema.Struct({ since: Schema.Finite, online_share: Share })),
  /** The latest comes first. Old short ones may be missing, but they count in the shares. */
  changes: Schema.Array(Period),
  /** The last ten failures that have lasted a second or still last. The latest comes first. */
  outages: Schema.Array(Period)
})
export type DeviceTimeline = typeof DeviceTimeline.Type
