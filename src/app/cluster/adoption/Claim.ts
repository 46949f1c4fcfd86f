// What a node says about its store in a handshake. StoreGate.ts decides by it.
import { Option, Schema } from "effect"
import { readJson } from "../../../base/platform/json/readJson.ts"

const Position = Schema.Struct({ run: Schema.Finite, commit: Schema.Finite })

const Claim = Schema.Struct({
  /** `storeIdOf`, and two fields of `StoredMember`. */
  store: Schema.String,
  since: Schema.Finite,
  chosen: Schema.Finite,
  /** The last starts. Missing if the store cannot have a replica. */
  history: Schema.optional(Schema.Struct({ starts: Schema.Array(Position), commit: Schema.Finite })),
  /** True while this process has had no message from a client, and no link to another machine. */
  isUnused: Schema.Boolean,
  isWorker: Schema.Boolean,
  /** Only for a recovery broker. */
  host: Schema.optional(Schema.String)
})
export type Claim = typeof Claim.Type

/** A handshake has little room. */
export const maxStarts = 16

const decode = Schema.decodeUnknownOption(Claim)

/** Returns undefined for a node with a lower version of the protocol. */
export const claimOf = (text: string | undefined): Claim | undefined =>
  text ? Option.getOrUndefined(decode(readJson(text))) : undefined
