// The endpoints for bans. All nodes of a cluster have the same ones.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { changeOfOne, declared, group } from "../endpoint.ts"
import { Invalid, Refused } from "../errors.ts"
import { pageFields, pageQuery, paging, tenantQuery } from "../pages.ts"
import { aboutPreview, DryRun, preview, previewQuery } from "../preview/schemas.ts"

export const Ban = Schema.Struct({
  kind: Schema.Literals(["client_id", "user_name", "address"]),
  value: Schema.String,
  /** Only the ban of a tenant's client id has this field. A user name has its tenant in front. */
  tenant: Schema.optional(Schema.String),
  reason: Schema.String,
  /** The source of the ban: "ctl", "flapping", or a principal of the HTTP API such as "key ops". */
  by: Schema.String,
  since: Schema.Finite,
  /** Null for a ban without end. */
  until: Schema.NullOr(Schema.Finite)
})

const BansQuery = Schema.Struct({
  ...pageQuery,
  ...tenantQuery,
  sort: Schema.optional(Schema.Literals(["since", "value"]))
})

export const BansPage = Schema.Struct({ ...pageFields, bans: Schema.Array(Ban) })

export const NewBan = Schema.Struct({
  kind: Ban.fields.kind,
  value: Schema.String,
  /** The client id or the user name is that within this tenant. */
  tenant: Ban.fields.tenant,
  reason: Schema.String,
  /** Null for a ban without end. */
  milliseconds: Schema.NullOr(Schema.Finite)
})

export type Ban = typeof Ban.Type
export type BansPage = typeof BansPage.Type
export type NewBan = typeof NewBan.Type

export const BansApi = group("bans", {
  prefix: "/api/v1/bans",
  summary: "Bans",
  description: "Clients that may not connect."
}, [
  HttpApiEndpoint.get("list", "/", { query: BansQuery.fields, success: BansPage, error: Invalid }).pipe(declared({
    summary: "List the bans",
    description:
      `The oldest ban comes first by default. The name of a ban is its value. tenant selects the bans of its client ids and users. ${paging}`,
    combining: alone
  })),
  HttpApiEndpoint.post("add", "/", {
    query: previewQuery,
    payload: NewBan,
    success: [Schema.Struct({ ...Ban.fields, preview }), DryRun],
    error: Refused
  }).pipe(declared({
    summary: "Ban a client id, a user or an address",
    description:
      `Disconnects the clients that the ban concerns. A ban of the same value is replaced. milliseconds is null for a ban without end. ${aboutPreview}`,
    combining: alone
  })),
  HttpApiEndpoint.delete("remove", "/", {
    query: { kind: Ban.fields.kind, value: Schema.String, tenant: Ban.fields.tenant },
    ...changeOfOne
  })
    .pipe(declared({
      summary: "Remove a ban",
      description: "kind, value and tenant name the ban, as in the list.",
      combining: alone
    }))
])
