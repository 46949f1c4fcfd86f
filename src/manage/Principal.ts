// Describes the principals of the management API and the rights of each role. The admin socket and the HTTP listener
// say who the principal is; the API checks its role before each endpoint.
// An endpoint that changes something is for administrators, unless the endpoint names other roles.
import { Context, Schema } from "effect"
import { nobodyKnown, type Subject } from "../access/rules/Rule.ts"
import type { Tenants } from "../access/tenants/Tenants.ts"
import { type TenantKey, tenantMountpoint, tenantNameOf } from "../config/tenantNames.ts"

/** The roles of API keys. */
export const roles = ["administrator", "viewer", "publisher"] as const
export type Role = (typeof roles)[number]

/** A client with an MQTT password has the role "user": it may do what its access rules allow, and nothing else. */
export type PrincipalRole = Role | "user"

export interface Principal {
  /** The name in the log, such as "ctl", "key backend", "account bob" or "user ann". */
  readonly name: string
  readonly role: PrincipalRole
  /** The API key of the principal, if it has one. A key has a rate of its own for publishing. */
  readonly keyName?: string
  /** The access rules check this subject when the principal publishes or subscribes. */
  readonly subject: Subject
  /** The mount point of the principal's topics. It is empty if there is none. */
  readonly mountpoint: string
  /** A principal of a tenant may use only the endpoints that declare `forTenants`. */
  readonly tenant?: TenantKey | undefined
}

/** The principal on the socket of `emqttd ctl`. Only root and the broker's user can open the socket. */
export const ctlPrincipal: Principal = {
  name: "ctl",
  role: "administrator",
  subject: { ...nobodyKnown("emqttd-ctl"), superuser: true },
  mountpoint: ""
}

/** The client id of a principal in access rules and in the log. */
export const httpClientId = (name: string): string => `http:${name}`

/** Limits a key, an account or a person to its tenant. Without a tenant the principal stays as it is. */
export const inTenant = (principal: Principal, tenant: TenantKey | undefined): Principal =>
  tenant === undefined ? principal : {
    ...principal,
    tenant,
    subject: { ...principal.subject, tenant, owner: `tenant ${tenant}` },
    mountpoint: tenantMountpoint(tenantNameOf(tenant))
  }

/** Returns why the principals of this tenant are refused, or undefined. Without a key there is no such tenant. */
export const refusalOfTenant = (tenants: Tenants, tenant: TenantKey | undefined): string | undefined => {
  if (tenant === undefined || !tenants.isCurrent(tenant)) return "the tenant does not exist"
  return tenants.find(tenantNameOf(tenant))?.isSuspended === true ? "the tenant is suspended" : undefined
}

/** Responds to a request to the management API. The principal's credentials were checked before. */
export type ApiHandler = (request: Request, principal: Principal) => Promise<Response>

export class CurrentPrincipal
  extends Context.Service<CurrentPrincipal, Principal>()("emqttd/manage/CurrentPrincipal") {}

/** The name of the principal, for the log line of each change. `emqttd ctl` is "ctl". */
export const Author = Context.Reference<string>("emqttd/manage/Author", { defaultValue: () => "ctl" })

/** The principal is known, but may not do this. */
export class Forbidden extends Schema.TaggedError<Forbidden>()("Forbidden", {
  message: Schema.String
}, { httpApiStatus: 403 }) {}

export const withoutPayloads = "The role viewer may read payloads only with the setting http.viewer_payloads = true."

export const closedToTenants = "Only the operator of the broker may use this request."

/** Viewers may read, and administrators may do everything. */
export const rolesOfMethod = (method: string): ReadonlyArray<PrincipalRole> =>
  method === "GET" ? ["administrator", "viewer"] : ["administrator"]

/** Returns the reason for a refusal, or undefined if the principal has one of these roles. */
export const refusalOf = (
  principal: Principal | undefined,
  allowed: ReadonlyArray<PrincipalRole>
): string | undefined =>
  principal !== undefined && allowed.includes(principal.role)
    ? undefined
    : `${principal?.name ?? "this client"} has the role ${principal?.role ?? "none"}, and this request is only for ${
      allowed.join(" and ")
    }. Make a key for it with: emqttd ctl keys add NAME --role ${allowed[0] ?? ""}`
