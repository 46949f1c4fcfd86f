// The part of the management API for bans. Api.ts includes it.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup, HttpApiSchema } from "effect/http-api"
import { about } from "./about.ts"
import { Invalid, NotFound, Refused } from "../manage/faults.ts"
import { pageFields, pageQuery, paging } from "../manage/pages.ts"

export const Ban = Schema.Struct({
  kind: Schema.Literals(["client_id", "user_name", "address"]),
  value: Schema.String,
  reason: Schema.String,
  /** The source of the ban: "ctl", "flapping", or a caller of the HTTP API such as "key ops". */
  by: Schema.String,
  since: Schema.Finite,
  /** Null for a ban without end. */
  until: Schema.NullOr(Schema.Finite)
})

export const banSorts = ["since", "value"] as const
const BansQuery = Schema.Struct({ ...pageQuery, sort: Schema.optional(Schema.Literals(banSorts)) })

export const BansPage = Schema.Struct({ ...pageFields, bans: Schema.Array(Ban) })

export const NewBan = Schema.Struct({
  kind: Ban.fields.kind,
  value: Schema.String,
  reason: Schema.String,
  /** Null for a ban without end. */
  milliseconds: Schema.NullOr(Schema.Finite)
})

export type Ban = typeof Ban.Type
export type BansQuery = typeof BansQuery.Type
export type BansPage = typeof BansPage.Type
export type NewBan = typeof NewBan.Type

export class BansApi extends HttpApiGroup.make("bans").add(
  HttpApiEndpoint.get("list", "/", { query: BansQuery.fields, success: BansPage, error: Invalid }).annotateMerge(
    about("List the bans", `The oldest ban comes first by default. The name of a ban is its value. ${paging}`)
  ),
  HttpApiEndpoint.post("add", "/", { payload: NewBan, success: Ban, error: Refused }).annotateMerge(
    about(
      "Ban a client id, a user or an address",
      "Disconnects the clients that the ban concerns. A ban of the same value is replaced. milliseconds is null for a ban without end."
    )
  ),
  HttpApiEndpoint.delete("remove", "/", {
    query: { kind: Ban.fields.kind, value: Schema.String },
    success: HttpApiSchema.NoContent,
    error: [NotFound, Refused]
  }).annotateMerge(about("Remove a ban", "kind and value name the ban, as in the list."))
).prefix("/api/v1/bans").annotateMerge(about("Bans", "Clients that may not connect.")) {}
