// The endpoints for the store of a running node: the size of each kind of state, and the losses by damage.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { merged, missing, sumByName } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"

const ListedLoss = Schema.Struct({
  node: Schema.String,
  found_at: Schema.Finite,
  /** The kinds of state that it may affect. */
  kinds: Schema.Array(Schema.String),
  /** A client id, a topic or the key of a record. Null if the damage hides it. */
  subject: Schema.NullOr(Schema.String),
  /** The location in the store. */
  table: Schema.String,
  key: Schema.Array(Schema.String)
})

export const StoreStatus = Schema.Struct({
  /** The approximate size of each kind of state. */
  bytes: Schema.Record(Schema.String, Schema.Finite),
  /** True if the node refuses all clients, because security records are lost. */
  locked: Schema.Boolean,
  losses_total: Schema.Int,
  /** The oldest 1,000 of each worker. */
  losses: Schema.Array(ListedLoss),
  missing
})
export type StoreStatus = typeof StoreStatus.Type

const Accepted = Schema.Struct({ accepted: Schema.Int, missing })

export const StoreApi = group("store", {
  prefix: "/api/v1/store",
  summary: "Store",
  description: "What the store of this node holds, and what damage has cost."
}, [
  HttpApiEndpoint.get("status", "/", { success: StoreStatus, error: Refused }).pipe(declared({
    summary: "Show the size of each kind of state, and the losses",
    description: "A loss is listed until an administrator accepts it, also after a restart.",
    combining: merged<StoreStatus>("workers", (all) => ({
      bytes: sumByName(all.map(({ bytes }) => bytes)),
      locked: all.some(({ locked }) => locked),
      losses_total: sumOf(all, (one) => one.losses_total),
      losses: all.flatMap(({ losses }) => losses)
    }))
  })),
  HttpApiEndpoint.delete("acceptLosses", "/losses", { success: Accepted, error: Refused }).pipe(declared({
    summary: "Accept the losses of this node",
    description: "The node forgets its losses. If it has lost security records, it admits clients again.",
    combining: merged<typeof Accepted.Type>("workers", (all) => ({ accepted: sumOf(all, (one) => one.accepted) }))
  }))
])
