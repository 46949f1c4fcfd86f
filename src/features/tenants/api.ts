// The endpoints for tenants. All nodes of a cluster have the same ones, and each disconnects its own clients.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../manage/combining.ts"
import { changeByName, declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../manage/errors.ts"
import { pageFields, pageQuery, paging } from "../../manage/pages.ts"
import { aboutPreview, DryRun, preview, previewQuery } from "../../manage/preview/schemas.ts"

export const ListedTenant = Schema.Struct({
  name: Schema.String,
  /** The clients of the operator see the tenant's topics below this prefix. */
  mountpoint: Schema.String,
  created_at: Schema.Finite,
  suspended: Schema.Boolean,
  /** Only the quotas that differ from the defaults. 0 means no quota. */
  quotas: Schema.Record(Schema.String, Schema.Finite)
})
export type ListedTenant = typeof ListedTenant.Type

const ShownTenant = Schema.Struct({
  ...ListedTenant.fields,
  /** The quotas from the settings. They apply where the tenant has none of its own. */
  default_quotas: ListedTenant.fields.quotas
})
export type ShownTenant = typeof ShownTenant.Type

const TenantsPage = Schema.Struct({ ...pageFields, tenants: Schema.Array(ListedTenant) })
export type TenantsPage = typeof TenantsPage.Type

/** Null restores the default of a quota. */
const QuotaChanges = Schema.Record(Schema.String, Schema.NullOr(Schema.Finite))
export type QuotaChanges = typeof QuotaChanges.Type

const TenantAccess = Schema.Struct({
  sources: Schema.Array(Schema.Struct({
    who: Schema.String,
    reaches: Schema.Array(Schema.String),
    why: Schema.String,
    missing_line: Schema.optional(Schema.String)
  }))
})
export type TenantAccess = typeof TenantAccess.Type

const TenantsQuery = Schema.Struct({ ...pageQuery, sort: Schema.optional(Schema.Literals(["name", "created_at"])) })

export const TenantsApi = group("tenants", {
  prefix: "/api/v1/tenants",
  summary: "Tenants",
  description: "Customers with their own topics, client ids, users and quotas."
}, [
  HttpApiEndpoint.get("list", "/", {
    query: TenantsQuery.fields,
    success: TenantsPage,
    error: Invalid
  }).pipe(declared({
    summary: "List the tenants",
    description: `The tenants are in the order of their names by default. ${paging}`,
    combining: alone
  })),
  HttpApiEndpoint.post("add", "/", {
    payload: Schema.Struct({ name: Schema.String, quotas: Schema.optional(QuotaChanges) })
      .annotate({ examples: [{ name: "acme", quotas: { connections: 100 } }] }),
    success: Schema.Struct({ ...ListedTenant.fields, warnings: Schema.Array(Schema.String) }),
    error: Refused
  }).pipe(declared({
    summary: "Add a tenant",
    description: "Its topics are below tenants/NAME/. warnings names other clients that can reach these topics.",
    combining: alone
  })),
  // No name of a tenant begins with "_".
  HttpApiEndpoint.get("access", "/_access", { success: TenantAccess }).pipe(declared({
    summary: "List who can see across tenants",
    description:
      "It lists the sources of logins on this node, and the operator's accounts and keys. reaches has names of tenants, * for any one, or (operator) for all at once. missing_line is the setting that would grant a source its access.",
    combining: alone
  })),
  HttpApiEndpoint.get("show", "/:name", { params: changeByName.params, success: ShownTenant, error: NotFound })
    .pipe(declared({
      summary: "Show a tenant",
      description: "quotas has only those that are set for this tenant. default_quotas apply to the others.",
      combining: alone
    })),
  HttpApiEndpoint.patch("change", "/:name", {
    params: changeByName.params,
    payload: Schema.Struct({ suspended: Schema.optional(Schema.Boolean), quotas: Schema.optional(QuotaChanges) })
      .annotate({ examples: [{ quotas: { connections: 100 } }] }),
    query: previewQuery,
    success: [Schema.Struct({ ...ListedTenant.fields, preview }), DryRun],
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Suspend or resume a tenant, or change its quotas",
    description:
      `A missing field or quota keeps its value. A quota of null gets its default, and 0 means no quota. A suspension disconnects and refuses the tenant's clients, and keeps its data. ${aboutPreview}`,
    combining: alone
  }))
])
