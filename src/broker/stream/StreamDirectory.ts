// Says which of the declared streams a client may name, and which of them keep a topic filter. It needs no store.
import type { Tenants } from "../../access/tenants/Tenants.ts"
import type { StreamSettings } from "../../config/Settings.ts"
import { type TenantKey, tenantMountpoint, tenantNameOf, tenantOfTopic } from "../../config/tenantNames.ts"
import { covers, overlaps } from "../../mqtt/topicRelations.ts"
import { tenantStreamName } from "./tenantStreamNames.ts"

export type StreamTenants = Pick<Tenants, "find" | "isCurrent" | "keyOf">

/** The parts of the streams with `per_tenant` that belong to one tenant, with their internal names and full filters. */
export const streamsOfTenant = (
  declared: ReadonlyArray<StreamSettings>,
  tenants: StreamTenants,
  tenant: TenantKey
): ReadonlyArray<StreamSettings> => {
  if (!tenants.isCurrent(tenant)) return []
  const name = tenantNameOf(tenant)
  const quota = tenants.find(name)?.quotas.history_bytes || Infinity
  return declared.filter(({ isPerTenant }) => isPerTenant).map((whole) => ({
    ...whole,
    name: tenantStreamName(whole.name, tenant),
    filters: whole.filters.map((filter) => tenantMountpoint(name) + filter),
    maxBytes: Math.min(whole.maxBytes, quota)
  }))
}

export class StreamDirectory {
  /** The streams of the settings, in their order. */
  declared: ReadonlyArray<StreamSettings>
  private readonly tenants: StreamTenants

  constructor(tenants: StreamTenants, declared: ReadonlyArray<StreamSettings> = []) {
    this.tenants = tenants
    this.declared = declared
  }

  /** A tenant reads only its own parts. Others read the whole streams, and the parts of the tenant in their filter. */
  readableBy(tenant: TenantKey | undefined, filter = ""): ReadonlyArray<StreamSettings> {
    if (tenant !== undefined) return streamsOfTenant(this.declared, this.tenants, tenant)
    const named = this.tenants.keyOf(tenantOfTopic(filter) ?? "")
    const whole = this.declared.filter(({ isPerTenant }) => !isPerTenant)
    return named === undefined ? whole : [...whole, ...streamsOfTenant(this.declared, this.tenants, named)]
  }

  /** The streams that keep all messages of a topic filter. */
  covering(filter: string, tenant?: TenantKey): ReadonlyArray<StreamSettings> {
    return this.readableBy(tenant, filter).filter(({ filters }) => filters.some((wide) => covers(wide, filter)))
  }

  /** The streams that `$s/` may mean with this topic filter. A reader needs exactly one. */
  candidatesFor(filter: string, tenant?: TenantKey): ReadonlyArray<StreamSettings> {
    const [whole] = this.covering(filter, tenant)
    return whole !== undefined
      ? [whole]
      : this.readableBy(tenant, filter).filter(({ filters }) => filters.some((one) => overlaps(one, filter)))
  }
}
