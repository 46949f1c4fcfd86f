// The records of access control. Up to 0.5.0, they hid new facts from releases that would have ignored them.
import * as Predicate from "effect/Predicate"
import { changingFields, type RecordMigration } from "./RecordMigration.ts"

/** A disabled or bound user, and that of a tenant, stood in `restricted`, beside a hash that no password has. */
export const currentUser = changingFields(({ restricted }) =>
  Predicate.isObject(restricted) && typeof restricted["disabled"] === "boolean"
    ? { ...restricted, disabled: restricted["disabled"] || undefined }
    : undefined
)

/** The API key or the account of a tenant had `tenant` and `tenant_role` instead of `role`. */
export const currentRole = changingFields((fields) => {
  const { role, tenant, tenant_role } = fields
  if (role !== undefined || tenant === undefined || tenant_role === undefined) return undefined
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      name === "tenant_role" ? [] : name === "tenant" ? [["role", tenant_role], [name, value]] : [[name, value]]
    )
  )
})

/** An access rule with claims stood in `claim_rule`. */
export const currentRule = changingFields(({ claim_rule, number, rule }) =>
  rule === undefined && claim_rule !== undefined ? { number, rule: claim_rule } : undefined
)

/** While there were tenants, the ban with this key was unreadable, so that 0.3.0 locked itself. It banned nobody. */
const tenantsBan = "tenants"

/** The key of that ban in the cluster's replica, and so of its timestamp. */
export const replicatedTenantsBan = `ban\0${tenantsBan}`

export const currentBan: RecordMigration = (row) => row.key === tenantsBan ? null : row

export const currentTimestamp: RecordMigration = (row) => row.key === replicatedTenantsBan ? null : row
