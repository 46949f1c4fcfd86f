// Counts each owner's resources, and has its quotas. Plain state. The part that holds a resource charges it here.
// A quota refuses only what is new. Restored and handed-over state is always charged.
import { Record } from "effect"
import { isDeepStrictEqual } from "node:util"
import { networkKey } from "../../base/platform/addresses.ts"
import { isWithin, type Networks, networksOf } from "../../base/platform/network.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { type Quota, quotaNames, type QuotaSettings } from "../../config/sections/quotas.ts"
import { coreDefaults, type CoreSettings } from "../../config/Settings.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { Identity } from "../../mqtt/Message.ts"
import { isTenant, noOwner, type Owner, ownerOf, tenantOwner } from "./Owner.ts"
import { Tally } from "./Tally.ts"
import { TenantTraffic } from "./TenantTraffic.ts"

const makeTallies = () => ({
  /** The first three are filled only when they are needed (session/SessionTallies.ts). */
  connections: new Tally(),
  sessions: new Tally(),
  subscriptions: new Tally(),
  /** Packets that wait in sessions and group queues, in memory or on disk. */
  queued_bytes: new Tally(),
  stream_readers: new Tally(),
  retained_messages: new Tally(),
  retained_bytes: new Tally(),
  delayed_messages: new Tally(),
  delayed_bytes: new Tally(),
  birth_bytes: new Tally()
})

export type Resource = keyof ReturnType<typeof makeTallies>

/** Each worker knows the whole amount of these, so it applies the whole quota. */
const seenByAllWorkers: ReadonlySet<Quota> = new Set(["connections", "sessions", "retained_messages", "retained_bytes"])

/** A tenant's own quotas. A missing one has its default. */
type OwnQuotas = { readonly [Name in Quota]?: number | undefined }

const maxKnownAddresses = 4_096

export class Ledger {
  readonly held = makeTallies()
  readonly traffic = new TenantTraffic()
  /**
   * Says for each quota whether any owner has it. Fast paths read it first. It is replaced when the settings of quotas
   * change, and when a change of tenants affects it or `hasTenants`.
   */
  hasQuota: Readonly<Record<Quota, boolean>>
  private defaults = coreDefaults.quotas
  private tenantDefaults = coreDefaults.tenant_quotas
  private users = new Map<Owner, QuotaSettings["users"][number]>()
  private readonly tenants = new Map<Owner, OwnQuotas>()
  /** The number of tenants that have each quota as their own. */
  private readonly tenantsWith = new Tally<Quota>()
  private exemptKeys = new Set<Owner>()
  private exemptNetworks: Networks = []
  private readonly knownAddresses = new BoundedMap<Owner, boolean>(maxKnownAddresses, {
    unshared: "no address is charged for a tenant"
  })
  private workers = 1

  constructor(settings = coreDefaults) {
    this.hasQuota = this.inUse()
    this.change(settings)
  }

  /** The connections of tenants are counted for their usage, also without a quota. */
  get hasTenants(): boolean {
    return this.tenants.size > 0
  }

  change({ node, quotas, tenant_quotas }: CoreSettings): void {
    this.workers = Math.max(1, node.workers)
    if (isDeepStrictEqual([quotas, tenant_quotas], [this.defaults, this.tenantDefaults])) return
    this.defaults = quotas
    this.tenantDefaults = tenant_quotas
    this.users = new Map(quotas.users.map((user) => [`user ${user.name}`, user]))
    this.exemptKeys = new Set(quotas.exemptKeys.map((name) => `key ${name}` as const))
    this.exemptNetworks = networksOf(quotas.exemptAddresses.map(asOwnerNetwork))
    this.knownAddresses.clear()
    this.hasQuota = this.inUse()
  }

  /** Undefined removes the tenant. */
  changeTenant(key: TenantKey, quotas: OwnQuotas | undefined): void {
    const [owner, hadTenants] = [tenantOwner(key), this.hasTenants]
    const former = this.tenants.get(owner)
    for (const name of quotaNames) {
      this.tenantsWith.add(name, Math.sign(quotas?.[name] ?? 0) - Math.sign(former?.[name] ?? 0))
    }
    if (quotas === undefined) this.tenants.delete(owner)
    else this.tenants.set(owner, quotas)
    const next = this.inUse()
    if (hadTenants !== this.hasTenants || quotaNames.some((name) => next[name] !== this.hasQuota[name])) {
      this.hasQuota = next
    }
  }

  /** True if `[[quotas.users]]` has a table for this name. */
  hasUser(name: string): boolean {
    return this.users.size > 0 && this.users.has(`user ${name}`)
  }

  /** Gives the client of an exempt listener that listener as its owner. A tenant, or a user with a table, stays. */
  withExemption<Client extends Identity>(client: Client, listener: string): Client {
    if (!this.defaults.exemptListeners.includes(listener)) return client
    return client.tenant !== undefined || this.users.has(ownerOf(client))
      ? client
      : { ...client, owner: `listener ${listener}` }
  }

  /** The quota as the settings or the tenant's record have it. Infinity: there is none. */
  wholeQuotaOf(quota: Quota, owner: Owner): number {
    if (!this.hasQuota[quota] || owner === noOwner) return Infinity
    if (isTenant(owner)) return (this.tenants.get(owner)?.[quota] ?? this.defaultOfTenants(quota)) || Infinity
    const user = this.users.get(owner)
    const own = user?.[quota] ?? "default"
    return (own !== "default" ? own : (user?.exempt ?? this.isExempt(owner)) ? 0 : this.defaults[quota]) || Infinity
  }

  /** The part of a quota that holds in this process. Infinity: there is none. */
  quotaOf(quota: Quota, owner: Owner): number {
    const whole = this.wholeQuotaOf(quota, owner)
    return whole === Infinity || seenByAllWorkers.has(quota) ? whole : Math.ceil(whole / this.workers)
  }

  /** Returns the name of the quota that `amount` more would exceed, for the log. */
  exceededQuota(resource: Resource & Quota, owner: Owner, amount: number): string | undefined {
    if (amount <= 0 || !this.hasQuota[resource]) return undefined
    return this.held[resource].of(owner) + amount > this.quotaOf(resource, owner)
      ? this.nameOf(resource, owner)
      : undefined
  }

  /** Says where the operator can change the quota of this owner. */
  nameOf(quota: Quota, owner: Owner): string {
    if (!isTenant(owner)) return `quotas.${quota}`
    if (this.tenants.get(owner)?.[quota] !== undefined) return `tenant quota ${quota}`
    return this.tenantDefaults[quota] === "default" ? `quotas.${quota}` : `tenant_quotas.${quota}`
  }

  /** 0: there is none. */
  defaultOfTenants(quota: Quota): number {
    const value = this.tenantDefaults[quota]
    return value === "default" ? this.defaults[quota] : value
  }

  private isExempt(owner: Owner): boolean {
    if (!owner.startsWith("address ")) return owner.startsWith("listener ") || this.exemptKeys.has(owner)
    if (this.exemptNetworks.length === 0) return false
    let isExempt = this.knownAddresses.get(owner)
    if (isExempt === undefined) {
      isExempt = isWithin(this.exemptNetworks, owner.slice("address ".length).replace("/64", ""))
      this.knownAddresses.set(owner, isExempt)
    }
    return isExempt
  }

  private inUse(): Record<Quota, boolean> {
    const { defaults, hasTenants, tenantsWith } = this
    const isInUse = (quota: Quota) =>
      defaults[quota] > 0 || tenantsWith.of(quota) > 0 || (hasTenants && this.defaultOfTenants(quota) > 0) ||
      defaults.users.some((user) => user[quota] !== "default" && user[quota] > 0)
    return Record.fromEntries(quotaNames.map((quota) => [quota, isInUse(quota)])) as Record<Quota, boolean>
  }
}

/** An IPv6 owner is a whole /64, so a smaller network stands for that. */
const asOwnerNetwork = (network: string): string => {
  const [address = "", bits = "128"] = network.split("/")
  return address.includes(":") && Number(bits) > 64 ? networkKey(address) : network
}
