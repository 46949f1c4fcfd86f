// Finds the name and the role of a person in the claims of the provider, by the settings of `[sso]`. Pure.
import { Predicate } from "effect"
import type { AccountRole } from "../../access/accounts/accountRoles.ts"
import { claimAt, type Claims } from "../../access/tokens/claims.ts"
import { grantTo, mayName, operator } from "../../config/grants.ts"
import { type SsoSettings, tenantMapping } from "./settings/sso.ts"

export type PersonMapping = Pick<
  SsoSettings,
  | "administrators"
  | "allowedTenants"
  | "claimName"
  | "claimRoles"
  | "tenantAdministrators"
  | "tenantViewers"
  | "viewers"
>

export interface Rights {
  /** Undefined if no mapping matches. Such a person gets nothing. */
  readonly role: AccountRole | undefined
  /** The name of the tenant to which the role is limited. */
  readonly tenant?: string
  /** The groups are those of several tenants, so the person has no role. */
  readonly isAmbiguous?: true
  /** The role holds only on a broker that has never had a tenant. `grantedRole` applies that. */
  readonly lacksGrant?: true
}

export interface Person extends Rights {
  /** For logs and pages. It need not be unique: only "sub" is. */
  readonly name: string
  /** All values of the claims `sso.claim_roles`. */
  readonly groups: ReadonlyArray<string>
}

const maxNameLength = 128

/** The name in the log, in the audit log, and for the shares of limits. */
export const personPrincipalName = (name: string): string => `person ${name}`

/** `sso.viewers` often names a role that everybody has. The loss of a tenant's group must not open the other tenants. */
export const rightsOf = (mapping: PersonMapping, groups: ReadonlyArray<string>): Rights => {
  if (mapping.administrators.some((one) => groups.includes(one))) return { role: "administrator" }
  const viewing = mapping.viewers.filter((one) => groups.includes(one))
  if (mayName(grantTo(mapping.allowedTenants, viewing), operator)) return { role: "viewer" }
  const tenantsIn = (list: ReadonlyArray<string>) =>
    list.map(tenantMapping).filter(({ group }) => groups.includes(group)).map(({ tenant }) => tenant)
  const managed = tenantsIn(mapping.tenantAdministrators)
  const [tenant, another] = new Set([...managed, ...tenantsIn(mapping.tenantViewers)])
  if (another !== undefined) return { role: undefined, isAmbiguous: true }
  if (tenant !== undefined) return { role: managed.length > 0 ? "administrator" : "viewer", tenant }
  return viewing.length > 0 ? { role: "viewer", lacksGrant: true } : { role: undefined }
}

export const grantedRole = ({ lacksGrant, role }: Rights, hasTenants: boolean): AccountRole | undefined =>
  lacksGrant && hasTenants ? undefined : role

export const noGrant = "no group names a tenant, and a viewer of all tenants needs a group in sso.allowed_tenants"

/** Returns only the groups that a mapping names. */
export const mappedGroups = (mapping: PersonMapping, groups: ReadonlyArray<string>): ReadonlyArray<string> => {
  const ofTenants = [...mapping.tenantAdministrators, ...mapping.tenantViewers].map((one) => tenantMapping(one).group)
  return [...mapping.administrators, ...mapping.viewers, ...ofTenants].filter((one) => groups.includes(one))
}

export const severalTenants = "the groups are those of several tenants, and a login has only one"

const textsAt = (claims: Claims, name: string): ReadonlyArray<string> =>
  [claimAt(claims, name)].flat().filter(Predicate.isString).filter((text) => text !== "")

/** `tokens` are the claims of verified tokens of one person. The first one with a name gives it. */
export const personOf = (mapping: PersonMapping, ...tokens: ReadonlyArray<Claims>): Person => {
  // At some providers anybody can enter any email address. Not each token with the address says so.
  const isUnverified = tokens.some((claims) => String(claims["email_verified"]) === "false")
  const valuesOf = (names: ReadonlyArray<string>) =>
    names.filter((name) => !(isUnverified && /^\/?email$/.test(name))).flatMap((name) =>
      tokens.flatMap((claims) => textsAt(claims, name))
    )
  const [name = ""] = valuesOf([mapping.claimName, "preferred_username", "email", "sub"])
  const groups = [...new Set(valuesOf(mapping.claimRoles))]
  return {
    name: name.slice(0, maxNameLength).toWellFormed().replace(/\p{C}/gu, "?"),
    groups,
    ...rightsOf(mapping, groups)
  }
}
