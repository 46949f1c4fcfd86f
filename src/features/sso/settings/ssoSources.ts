// Lists the groups of the provider with the tenants that they reach. Pure.
import type { ListedSource } from "../../../access/tenants/listSources.ts"
import { grantLine, grantTo, mayName, operator } from "../../../config/grants.ts"
import { type SsoSettings, tenantMapping } from "./sso.ts"

export const ssoSources = (sso: SsoSettings): ReadonlyArray<ListedSource> => {
  const row = (group: string, name: string, why: string) => ({ who: `sso group ${group}`, reaches: [name], why })
  const mapped = (list: ReadonlyArray<string>, why: string) =>
    list.map(tenantMapping).map(({ group, tenant }) => row(group, tenant, why))
  return sso.issuer === "" ? [] : [
    ...sso.administrators.map((group) => row(group, operator, "sso.administrators")),
    ...sso.viewers.map((group) =>
      mayName(grantTo(sso.allowedTenants, [group]), operator) ? row(group, operator, "sso.allowed_tenants") : {
        who: `sso group ${group}`,
        reaches: [],
        why: "sso.viewers gives it no role, because each member would see all tenants. Remove it if it has customers",
        missing_line: grantLine("sso.allowed_tenants", [...sso.allowedTenants, `${operator}=${group}`])
      }
    ),
    ...mapped(sso.tenantAdministrators, "sso.tenant_administrators"),
    ...mapped(sso.tenantViewers, "sso.tenant_viewers")
  ]
}
