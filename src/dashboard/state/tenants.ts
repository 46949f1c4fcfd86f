// Names a tenant's client in requests and links.
import { isOpen, withQuery } from "./api.ts"
import { go } from "./route.ts"

/** Without a tenant, the ID names a client of the operator, or of the tenant that is logged in. */
export interface ClientName {
  readonly id: string
  readonly tenant?: string | undefined
}

export const inTenant = (path: string, tenant: string | undefined): string =>
  tenant === undefined ? path : withQuery(path, { tenant })

export const tenantFlag = (tenant: string | undefined): ReadonlyArray<string> =>
  tenant === undefined ? [] : [`--tenant=${tenant}`]

export const goToClient = ({ id, tenant }: ClientName): void => go("clients", id, tenant ? { tenant } : {})

/** No tenant's name has a slash, so this tells all clients apart. */
export const clientKey = ({ id, tenant = "" }: ClientName): string => `${tenant}/${id}`

export const keyOfClientRow = (row: { readonly client_id: string; readonly tenant?: string | undefined }): string =>
  clientKey({ id: row.client_id, tenant: row.tenant })

/** Names a client in a heading or a dialog, as alerts do. */
export const clientText = ({ id, tenant }: ClientName): string =>
  tenant === undefined || !isOpen("tenants") ? id : `${id} (tenant ${tenant})`
