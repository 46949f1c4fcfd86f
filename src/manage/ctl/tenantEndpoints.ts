// The endpoint with which the commands of the core learn whether there are tenants. A feature declares it.
import type { Effect } from "effect"
import { invariant } from "../../base/std/invariant.ts"

interface TenantEndpoints {
  list(request: { readonly query: { readonly limit: number } }): Effect.Effect<{ readonly total: number }, Failure>
}

type Failure = { readonly message: string }

export const tenantEndpoints = (
  { tenants }: { readonly users: object; readonly tenants?: TenantEndpoints }
): TenantEndpoints => {
  invariant(tenants !== undefined, "a feature has the endpoints of tenants")
  return tenants
}
