// The mark of a store whose database has gone back in time (postgres/Progress.ts). It is a record, so whoever opens the
// store next finds it: the node itself, or a member that adopts it. app/store/reportRewinds.ts makes an alert of it.
import { Option, Schema } from "effect"
import { randomBytes } from "node:crypto"
import type { RecordRow } from "./Engine.ts"

export const rewindKind = "store_rewind"

/** The lost commits were made between these two calendar times, in ms. `from` is 0 if it is not known. */
export const Rewind = Schema.Struct({
  from: Schema.Finite,
  until: Schema.Finite,
  /** True if a failover could have lost commits, and the broker that made them has ended before it could check. */
  isUnchecked: Schema.optionalKey(Schema.Boolean)
})
export type Rewind = typeof Rewind.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(Rewind))

/** Each mark has a key of its own, so the deletion of an earlier one cannot hide it. */
export const writeRewind = (rewind: Rewind): RecordRow => ({
  kind: rewindKind,
  key: randomBytes(8).toString("hex"),
  value: Buffer.from(JSON.stringify(rewind))
})

/** A mark that cannot be read still says that commits are lost. */
export const readRewind = ({ value }: RecordRow): Rewind =>
  Option.getOrElse(decode(Buffer.from(value).toString()), () => ({ from: 0, until: Date.now() }))
