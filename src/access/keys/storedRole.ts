// The role and the tenant in the record of a key or an account.
// A tenant's record has no field "role". So a release without tenants cannot read it, and never makes it an operator.
import { Schema } from "effect"
import { isTenantKey, type TenantKey } from "../../config/tenantNames.ts"

export const roleFields = <const Roles extends ReadonlyArray<string>>(roles: Roles) => ({
  role: Schema.optional(Schema.Literals(roles)),
  tenant: Schema.optional(Schema.String),
  tenant_role: Schema.optional(Schema.Literals(roles))
})

export const storedRole = <Role>(role: Role, tenant: TenantKey | undefined) =>
  tenant === undefined ? { role } : { tenant, tenant_role: role }

interface Stored<Role> {
  readonly role?: Role | undefined
  readonly tenant?: string | undefined
  readonly tenant_role?: Role | undefined
}

/** Returns undefined if the fields do not fit each other. */
export const readRole = <Role>(
  { role, tenant, tenant_role }: Stored<Role>
): { readonly role: Role; readonly tenant?: TenantKey } | undefined => {
  if (tenant === undefined) return role === undefined ? undefined : { role }
  return tenant_role !== undefined && isTenantKey(tenant) ? { role: tenant_role, tenant } : undefined
}
