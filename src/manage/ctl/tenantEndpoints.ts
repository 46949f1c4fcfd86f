// The two endpoints with which the commands of the core check `--tenant`. A feature declares them.
import type { Effect } from "effect"
import { invariant } from "../../base/std/invariant.ts"

interface TenantEndpoints {
  list(request: { readonly query: { readonly limit: number } }): Effect.Effect<{ readonly total: number }, Failure>
  show(request: { readonly params: { readonly name: string } }): Effect.Effect<unknown, Failure>
}

type Failure = { readonly message: string }

export const tenantEndpoints = (
  { tenants }: { readonly users: object; readonly tenants?: TenantEndpoints }
): TenantEndpoints => {
  invariant(tenants !== undefined, "a feature has the endpoints of tenants")
  return tenants
}
