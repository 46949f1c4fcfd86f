// The quotas that a tenant can have, and what they count.
import type { TenantQuota } from "../../access/tenants/Tenant.ts"

export const quotaUnits: Readonly<Record<TenantQuota, "count" | "bytes">> = {
  connections: "count",
  sessions: "count",
  subscriptions: "count",
  queued_bytes: "bytes",
  retained_messages: "count",
  retained_bytes: "bytes",
  delayed_messages: "count",
  message_rate: "count",
  byte_rate: "bytes",
  history_bytes: "bytes"
}

export const isTenantQuota = (name: string): name is TenantQuota => Object.hasOwn(quotaUnits, name)

/** The use of quotas also lists two limits of `[tenants]`: users and record_bytes. */
export const countsBytes = (name: string): boolean =>
  isTenantQuota(name) ? quotaUnits[name] === "bytes" : name === "record_bytes"

export const unknownQuota = (name: string): string =>
  `there is no quota ${JSON.stringify(name.slice(0, 100))}. The quotas are ${Object.keys(quotaUnits).join(", ")}`
