// The part of the broker that a request is about, and the names by which its principal knows things.
// A tenant's principal is confined: it reaches only its tenant's clients and topics, and knows them by plain client ids
// and without the mount point. The operator reaches all, and can narrow a request with the parameter `tenant`.
// Invariant: a name from a confined request is qualified before any look-up, so it cannot name anything of others.
import { Effect } from "effect"
import { unmountedFilter } from "../broker/session/mountpoint.ts"
import type { Session } from "../broker/session/Session.ts"
import { sessionIdOf, shownId, shownTenant, tenantOfSession } from "../config/sessionIds.ts"
import { parseName, type TenantKey, tenantMountpoint, tenantNameOf } from "../config/tenantNames.ts"
import { parseSharedFilter } from "../mqtt/Topic.ts"
import { NotFound } from "./errors.ts"
import { CurrentPrincipal } from "./Principal.ts"
import type { Parts } from "./server/NodeParts.ts"
import { atMost } from "./server/pageResponse.ts"

/** The field beside a name in an output. Without a tenant there is none. */
export const tenantField = (tenant: TenantKey | undefined): { readonly tenant?: string } =>
  tenant === undefined ? {} : { tenant: tenantNameOf(tenant) }

/** An `id` is that of a session or a publisher, or a `clientKeyOf`. It contains the tenant. */
export class Scope {
  /** Undefined for the whole broker. Then a name stands for something without a tenant. */
  readonly tenant: TenantKey | undefined
  readonly isConfined: boolean
  /** "" for the operator, who sees whole topics. */
  readonly mountpoint: string
  private readonly topicPrefix: string
  private readonly tenantName: string | undefined

  constructor(tenant?: TenantKey, isConfined = false) {
    this.tenant = tenant
    this.isConfined = isConfined
    this.topicPrefix = tenant === undefined ? "" : tenantMountpoint(tenantNameOf(tenant))
    this.mountpoint = isConfined ? this.topicPrefix : ""
    this.tenantName = tenant && tenantNameOf(tenant)
  }

  includes(tenant: TenantKey | undefined): boolean {
    return this.tenant === undefined || tenant === this.tenant
  }

  has(id: string): boolean {
    return this.tenant === undefined || tenantOfSession(id) === this.tenant
  }

  idOf(clientId: string): string {
    return this.tenant === undefined ? clientId : sessionIdOf(clientId, this.tenant)
  }

  /** For work in slices. Undefined stands for a session of others. */
  *sessions({ sessions }: Parts<"sessions">): Iterable<Session | undefined> {
    for (const session of atMost(sessions.clientCount, sessions.ofClients())) {
      yield this.has(session.clientId) ? session : undefined
    }
  }

  /** The fields of a row that name a client. */
  client(id: string): { readonly client_id: string; readonly tenant?: string } {
    return { client_id: shownId(id), ...this.tenantOf(id) }
  }

  /** A tenant does not learn who else publishes to its topics. */
  publisher(id: string): { readonly publisher: string; readonly tenant?: string } {
    return { publisher: this.isConfined && !this.has(id) ? "" : shownId(id), ...this.tenantOf(id) }
  }

  /** The unique name of a client in a list, which cursors contain. No client id has U+0000. */
  position(id: string): string {
    const { tenant } = this.tenantOf(id)
    return tenant === undefined ? shownId(id) : `${shownId(id)}\0\0${tenant}`
  }

  /** The login name of a user, key or account, such as "acme/backend". A request may leave the tenant out. */
  qualified(name: string): string {
    return parseName(name, this.tenantName).full
  }

  unqualified(name: string): string {
    return parseName(name, this.tenantName).short
  }

  topic(shown: string): string {
    return this.mountpoint + shown
  }

  hasTopic(topic: string): boolean {
    return topic.startsWith(this.topicPrefix)
  }

  shownTopic(topic: string): string {
    return topic.startsWith(this.mountpoint) ? topic.slice(this.mountpoint.length) : topic
  }

  /** The prefix of a shared or local subscription stays in front. */
  filter(shown: string): string {
    const at = shown.length - (parseSharedFilter(shown)?.filter ?? shown).length
    return shown.slice(0, at) + this.mountpoint + shown.slice(at)
  }

  hasFilter(topicFilter: string): boolean {
    return unmountedFilter(this.topicPrefix, topicFilter) !== undefined
  }

  shownFilter(topicFilter: string): string {
    return unmountedFilter(this.mountpoint, topicFilter) ?? topicFilter
  }

  private tenantOf(id: string): { readonly tenant?: string } {
    return this.isConfined ? {} : shownTenant(id)
  }
}

export const wholeBroker = new Scope()

/** `asked` is the query or the body of the request. To a tenant's principal, no other tenant exists. */
export const scopeOf = Effect.fnUntraced(function* (
  node: Parts<"builtIn">,
  asked: { readonly tenant?: string | undefined }
) {
  const { tenant: own } = yield* CurrentPrincipal
  const name = asked.tenant
  if (own !== undefined && (name === undefined || name === tenantNameOf(own))) return new Scope(own, true)
  if (name === undefined) return wholeBroker
  const key = own === undefined ? node.builtIn.tenants.keyOf(name) : undefined
  return key === undefined ? yield* new NotFound({ message: `there is no tenant ${name}` }) : new Scope(key)
})

/** For an endpoint without the parameter `tenant`. */
export const ownScope: Effect.Effect<Scope, never, CurrentPrincipal> = CurrentPrincipal.useSync(({ tenant }) =>
  tenant === undefined ? wholeBroker : new Scope(tenant, true)
)
