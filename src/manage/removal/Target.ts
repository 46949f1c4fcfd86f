// Decides what belongs to a removal. The preview and the purge ask the same questions, so they find the same things.
import { hasEnded, type Published, type Removal } from "../../access/removal/Removals.ts"
import { sessionIdOf, tenantOfSession } from "../../config/sessionIds.ts"
import { isTenantKey, type TenantKey, tenantMountpoint, tenantNameOf, tenantOfTopic } from "../../config/tenantNames.ts"
import { messageOwner, tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { Parts } from "../server/NodeParts.ts"

type Needs = Parts<"builtIn" | "currentSettings">

export interface RemovedUser {
  /** That of a tenant's user is qualified. */
  readonly name: string
  readonly tenant: TenantKey | undefined
  /** Later logins and messages belong to a new user of that name. On the broker's clock. */
  readonly cutoff: number
}

interface RemovedTenants {
  readonly names: ReadonlyArray<string>
  /** The names whose topics have no new user on this node yet. */
  readonly recent: ReadonlySet<string>
  readonly has: (key: string | undefined) => boolean
  readonly covers: (message: Published) => boolean
}

const noTenants: RemovedTenants = { names: [], recent: new Set(), has: () => false, covers: () => false }

/** The clients of a removed user may publish until their node has disconnected them. */
const graceMillis = 5_000

export class Target {
  readonly tenants: RemovedTenants
  private readonly users: ReadonlyMap<string, RemovedUser>
  /** The clients of these users that were found so far, by the ids of their sessions. */
  private readonly clients = new Map<string, RemovedUser>()
  private readonly namesAreClientIds: boolean

  private constructor(node: Needs, tenants: RemovedTenants, users: ReadonlyArray<RemovedUser>) {
    this.tenants = tenants
    this.users = new Map(users.map((user) => [user.name, user]))
    this.namesAreClientIds = node.currentSettings.auth_users.key === "client_id"
    for (const user of this.namesAreClientIds ? users : []) {
      this.clients.set(sessionIdOf(user.name, user.tenant), user)
    }
  }

  static ofTenant(node: Needs, key: TenantKey): Target {
    const name = tenantNameOf(key)
    const covers = ({ topic }: Published) => tenantOfTopic(topic) === name
    return new Target(node, { names: [name], recent: new Set([name]), has: (one) => one === key, covers }, [])
  }

  static ofUser(node: Needs, name: string, tenant: TenantKey | undefined): Target {
    return new Target(node, noTenants, [{ name, tenant, cutoff: Infinity }])
  }

  /** All removed tenants, because their data may arrive late. Of the users only the unfinished ones. */
  static ofRemovals(node: Needs, unfinished: ReadonlyArray<Removal>): Target {
    const { removals, tenants, users } = node.builtIn
    const names = [...removals.tenantNames()]
    const recent = new Set(unfinished.flatMap(({ name, of }) => of === "tenant" ? name : []))
    const removedUsers = unfinished.filter(({ of }) => of === "user").map(({ cutoff, name }) => {
      const { tenant } = removals.users.find(name) ?? {}
      const grace = users.find(name) === undefined ? graceMillis : 0
      return { name, tenant: isTenantKey(tenant) ? tenant : undefined, cutoff: cutoff + grace }
    })
    const has = (key: string | undefined) => hasEnded(tenants, key)
    return new Target(node, { names, recent, has, covers: removals.covers }, removedUsers)
  }

  /** The filters below which it may have retained messages. */
  get filters(): ReadonlyArray<string> {
    const ofUsers = [...this.users.values()].map(({ tenant }) => tenant && tenantNameOf(tenant))
    if (ofUsers.includes(undefined)) return ["#"]
    return [...new Set([...this.tenants.names, ...ofUsers])].map((name = "") => `${tenantMountpoint(name)}#`)
  }

  /** The first answer for the client of a user counts later too, when only its id is known. */
  hasClient(sessionId: string, userName?: string | null): boolean {
    const tenant = tenantOfSession(sessionId)
    if (this.tenants.has(tenant)) return true
    if (this.namesAreClientIds || userName === undefined || userName === null) return this.clients.has(sessionId)
    const user = this.users.get(userName)
    if (user === undefined || user.tenant !== tenant) return false
    this.clients.set(sessionId, user)
    return true
  }

  /** True if only the user decides. Another user may have had the same client id. */
  hasOwn(sessionId: string, userName: string | null | undefined, time: () => number | undefined): boolean {
    return this.hasClient(sessionId, userName ?? "") && this.isOlder(sessionId, time())
  }

  /** For a client that it has. The marker of a user covers nothing later than itself. An unknown time counts as old. */
  isOlder(sessionId: string, time = 0): boolean {
    return time <= (this.clients.get(sessionId)?.cutoff ?? Infinity)
  }

  /** A stored message names its owner, which for the user of a tenant is that tenant. Then its client id decides. */
  hasRetained(message: Message): boolean {
    const { origin, publisher, receivedAt } = message
    const owner = messageOwner(message)
    // The copy of a Sparkplug birth has an owner, but no publisher.
    if (this.tenants.covers(message) || this.tenants.has(tenantOfOwner(owner))) return true
    if (this.users.size === 0) return false
    const name = owner.startsWith("user ") ? owner.slice("user ".length) : undefined
    const known = name ?? (typeof origin === "string" ? undefined : origin.userName)
    const isByClientId = this.namesAreClientIds || (known === undefined && tenantOfSession(publisher) !== undefined)
    const user = isByClientId ? this.clients.get(publisher) : this.users.get(known ?? "")
    if (user === undefined || user.tenant !== tenantOfSession(publisher) || receivedAt > user.cutoff) return false
    return isByClientId || user.tenant !== undefined || name !== undefined
  }
}
