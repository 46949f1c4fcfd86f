// Measures how much of its quotas a tenant uses in this process.
import { Effect } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import { sessionResources } from "../../../broker/session/SessionTallies.ts"
import { type Quota, quotaNames } from "../../../config/sections/quotas.ts"
import { type TenantKey, tenantNameOf } from "../../../config/tenantNames.ts"
import { NotFound } from "../../../manage/errors.ts"
import { scopeOf } from "../../../manage/Scope.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import { byteLimits } from "../../../manage/server/shareCheck.ts"
import { type Owner, tenantOwner } from "../../../metrics/ledger/Owner.ts"
import type { QuotasApi, QuotaUse } from "./api.ts"

type Needs = Parts<
  | "budget"
  | "builtIn"
  | "counters"
  | "currentSettings"
  | "ledger"
  | "log"
  | "ownerRates"
  | "scheduler"
  | "sessions"
  | "streams"
  | "tallies"
>

export const handlers: Handlers<typeof QuotasApi, Needs> = (node) => ({
  show: Effect.fnUntraced(function* ({ query }) {
    const { tenant } = yield* scopeOf(node, query)
    if (tenant === undefined) return yield* new NotFound({ message: "this login has no tenant, so name one" })
    const owner = tenantOwner(tenant)
    const ofSessions = yield* runInSlices(node, () => countSessions(node, owner))
    const { ledger, ownerRates, scheduler } = node
    const quotas = quotaNames.map((name): QuotaUse => {
      const limit = ledger.wholeQuotaOf(name, owner)
      const used = name === "message_rate" || name === "byte_rate"
        ? ownerRates.rateOf(name, owner, scheduler.now) ?? null
        : ofSessions[name] ?? ledger.held[name].of(owner)
      const quota_used = (used ?? 0) / ledger.quotaOf(name, owner)
      return { name, limit: limit === Infinity ? null : limit, used, quota_used }
    })
    return { tenant: tenantNameOf(tenant), quotas: [...quotas, historyUse(node, tenant), ...recordUse(node, tenant)] }
  })
})

/** The ledger has these amounts only under a quota or at a limit. */
function* countSessions({ sessions, tallies }: Needs, owner: Owner): Work<{ [Name in Quota]?: number }> {
  const sums = { connections: 0, sessions: 0, subscriptions: 0 }
  for (const usage of atMost(tallies.reservedCount + sessions.size, tallies.usages())) {
    if (usage.owner === owner) { for (const name of sessionResources) sums[name] += usage[name] }
    yield 1
  }
  return sums
}

/** These limits come from `[tenants]`, and hold for the tenant's own requests. */
const recordUse = (node: Needs, tenant: TenantKey): ReadonlyArray<QuotaUse> => {
  const { builtIn } = node
  return [
    { name: "users", limit: builtIn.settings().tenants.maxUsers, used: builtIn.users.charges.counts.of(tenant) },
    { name: "record_bytes", limit: byteLimits(node).ofOne, used: builtIn.records.bytes.of(tenant) }
  ].map((use) => ({ ...use, quota_used: use.limit === 0 ? 1 : use.used / use.limit }))
}

/** This quota holds for each stream. */
const historyUse = ({ builtIn, currentSettings: settings, streams }: Needs, tenant: TenantKey): QuotaUse => {
  const limit = builtIn.tenants.find(tenantNameOf(tenant))?.quotas.history_bytes || null
  const largest = Math.max(0, ...Array.from(streams.ofTenants.of(tenant), ({ bytes }) => bytes))
  const quota_used = largest * Math.max(1, settings.node.workers) / (limit ?? Infinity)
  return { name: "history_bytes", limit, used: streams.ofTenants.bytesOf(tenant), quota_used }
}
