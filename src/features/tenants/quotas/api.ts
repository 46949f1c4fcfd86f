// The endpoint that shows the quotas of one tenant, and how much of them it uses.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, joinByName, merged, missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { NotFound } from "../../../manage/errors.ts"
import { tenantQuery } from "../../../manage/pages.ts"

const QuotaUse = Schema.Struct({
  name: Schema.String,
  /** Null if the tenant has no such quota. */
  limit: Schema.NullOr(Schema.Finite),
  /** In the whole cluster. A rate is that of the last second, or null without a quota. */
  used: Schema.NullOr(Schema.Finite),
  /** The used part of the quota, on the node or worker where it is highest. 1 is all of it. */
  quota_used: Schema.Finite
})
export type QuotaUse = typeof QuotaUse.Type

const QuotasInUse = Schema.Struct({ tenant: Schema.String, quotas: Schema.Array(QuotaUse), missing })
export type QuotasInUse = typeof QuotasInUse.Type

/** Each node has the whole amount of these. */
const replicated = new Set(["retained_messages", "retained_bytes", "users", "record_bytes"])

const joinUse = (one: QuotaUse, other: QuotaUse): QuotaUse => {
  const { limit, name } = one
  const fullest = other.quota_used > one.quota_used ? other : one
  if (replicated.has(name)) return fullest
  if (one.used === null || other.used === null) return one.used === null ? other : one
  const used = one.used + other.used
  const isOfCluster = name === "connections" || name === "sessions"
  return isOfCluster ? { ...one, used, quota_used: used / (limit ?? Infinity) } : { ...fullest, used }
}

const mergeUse = (all: All<QuotasInUse>): QuotasInUse => ({
  tenant: all[0].tenant,
  quotas: joinByName(all.flatMap(({ quotas }) => quotas), joinUse)
})

export const QuotasApi = group("quotas", {
  prefix: "/api/v1/quotas",
  summary: "Quotas",
  description: "The quotas of a tenant, and their use."
}, [
  HttpApiEndpoint.get("show", "/", { query: tenantQuery, success: QuotasInUse, error: NotFound })
    .pipe(declared({
      summary: "Show the quotas of a tenant and their use",
      description:
        "The operator has to name the tenant. used covers the whole cluster. Most quotas hold on each node, so quota_used is the used part on the node or worker where it is highest.",
      forTenants: "A tenant gets only its own quotas.",
      combining: merged<QuotasInUse>("members", mergeUse)
    }))
])
