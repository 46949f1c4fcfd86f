// A grant declares what a source of logins may name: some tenants, any tenant, or the operator. Each source has one
// setting with such a list, and `mayName` decides for all of them. Pure.
import { textList } from "./settingCodecs.ts"
import { setting } from "./table.ts"
import { isTenantName } from "./tenantNames.ts"

export type Grant = ReadonlyArray<string>

/** No tenant can have one of these three names. */
export const anyTenant = "*"
/** A login without a tenant is the operator's, and reaches all tenants. */
export const operator = "(operator)"
/** A login without a tenant reaches none. */
export const outsideTenants = "(none)"

/** `name` is that of a tenant, `operator` or `outsideTenants`. */
export const mayName = (grant: Grant, name: string): boolean =>
  grant.includes(name) || (grant.includes(anyTenant) && name !== operator && name !== outsideTenants)

const undeclared: Grant = [anyTenant, outsideTenants]

/** A source names tenants only if a setting tells it how. So only the operator needs a declaration. */
export const orDefault = (declared: Grant): Grant => declared.length === 0 ? undeclared : declared

export const isDeclared = (grant: Grant): boolean => grant !== undeclared

/** In "acme=Acme CA", the entry holds only for the CA or the group behind the "=". */
export const splitEntry = (entry: string): { readonly name: string; readonly holder?: string } => {
  const at = entry.indexOf("=")
  return at < 0 ? { name: entry } : { name: entry.slice(0, at), holder: entry.slice(at + 1) }
}

export const grantTo = (entries: ReadonlyArray<string>, holders: ReadonlyArray<string>): Grant =>
  entries.map(splitEntry).filter(({ holder }) => holder === undefined || holders.includes(holder))
    .map(({ name }) => name)

/** The line of a settings file. */
export const grantLine = (key: string, entries: ReadonlyArray<string>): string =>
  `${key} = [${entries.map((entry) => JSON.stringify(entry)).join(", ")}]`

const isGrantable = (name: string): boolean =>
  isTenantName(name) || [anyTenant, operator, outsideTenants].includes(name)

const expected = `names of tenants, "${anyTenant}", "${operator}" or "${outsideTenants}"`

export const grantList = textList(expected, isGrantable)

export const caGrantList = textList(`${expected}, each alone or with "=" and a CA`, (entry) => {
  const { holder, name } = splitEntry(entry)
  return isGrantable(name) && holder !== ""
})

/** The field of an issuer or a back end. */
export const allowedTenants = setting("allowed_tenants", "Allowed tenants", grantList, [])`
  The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)",
  and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants).`
