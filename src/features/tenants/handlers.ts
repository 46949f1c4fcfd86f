// Lists, adds, changes and suspends tenants.
import { Effect } from "effect"
import { missingGrantText } from "../../access/tenants/listSources.ts"
import { keyOfTenant, type Tenant, type TenantQuotas } from "../../access/tenants/Tenant.ts"
import { quotaNames } from "../../config/sections/quotas.ts"
import { tenantMountpoint, tenantNameError } from "../../config/tenantNames.ts"
import { noTenant, refuse, Refused } from "../../manage/errors.ts"
import { previewChange, type PreviewingNode, unlessDryRun } from "../../manage/preview/previewChange.ts"
import { commitChange, type Handlers, orNotFound, requireWritable } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { atMost, pageResponse } from "../../manage/server/pageResponse.ts"
import type { ListedTenant, QuotaChanges, TenantsApi } from "./api.ts"
import { listAccess } from "./grants/listAccess.ts"
import { isTenantQuota, unknownQuota } from "./quotaUnits.ts"
import { sharingError, sharingWarnings } from "./sharing.ts"

type Needs = Parts<
  | "auditLog"
  | "authentication"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "features"
  | "journal"
  | "ledger"
  | "listeners"
  | "log"
  | "retainer"
  | "scheduler"
>

export const handlers: Handlers<typeof TenantsApi, Needs & PreviewingNode> = (node) => ({
  list: ({ query }) => {
    const { tenants } = node.builtIn
    return pageResponse(node, "tenants", query, () => ({
      entries: atMost(tenants.size, tenants.all()),
      nameOf: ({ name }) => name,
      keyOf: ({ createdAt, name }) => query.sort === "created_at" ? createdAt : name,
      rowOf: asListed
    }))
  },
  add: ({ payload: { name, quotas = {} } }) => addTenant(node, name, quotas),
  access: () => Effect.sync(() => ({ sources: listAccess(node) })),
  show: ({ params: { name } }) =>
    Effect.map(findTenant(node, name), (tenant) => ({ ...asListed(tenant), default_quotas: defaultQuotas(node) })),
  change: Effect.fnUntraced(function* ({ params: { name }, payload: { quotas = {}, suspended }, query }) {
    yield* requireWritable(node)
    const before = yield* findTenant(node, name)
    const { history_bytes: historyBytes = 0 } = yield* changedQuotas(before.quotas, quotas)
    const tenant = { key: keyOfTenant(before), isSuspended: suspended === true, historyBytes }
    const preview = yield* previewChange(node, { scope: tenant.key, tenant })
    const changed = yield* unlessDryRun(query, preview, changeTenant(node, name, quotas, suspended))
    return changed === undefined ? { dry_run: true as const, preview } : { ...changed, preview }
  })
})

const findTenant = ({ builtIn }: Parts<"builtIn">, name: string) =>
  orNotFound(builtIn.tenants.find(name), noTenant(name))

const asListed = ({ createdAt, isSuspended, name, quotas }: Tenant): ListedTenant => ({
  name,
  mountpoint: tenantMountpoint(name),
  created_at: createdAt,
  suspended: isSuspended,
  quotas: definedIn(quotas)
})

const defaultQuotas = ({ ledger }: Parts<"ledger">): Record<string, number> =>
  Object.fromEntries(quotaNames.map((quota) => [quota, ledger.defaultOfTenants(quota)]))

const definedIn = (quotas: TenantQuotas | QuotaChanges): Record<string, number> =>
  Object.fromEntries(
    Object.entries(quotas).flatMap(([name, value]) => typeof value === "number" ? [[name, value]] : [])
  )

const changedQuotas = Effect.fnUntraced(function* (before: TenantQuotas, changes: QuotaChanges) {
  for (const [name, value] of Object.entries(changes)) {
    if (!isTenantQuota(name)) return yield* refuse(unknownQuota(name))
    if (value !== null && !(Number.isSafeInteger(value) && value >= 0)) {
      return yield* refuse(`the quota ${name} is a whole number, 0 for no quota, or null for the default`)
    }
  }
  return definedIn({ ...before, ...changes })
})

const quotasInLog = (changes: QuotaChanges): string | undefined =>
  Object.entries(changes).map(([name, value]) => `${name}=${value ?? "default"}`).join(" ") || undefined

const addTenant = Effect.fnUntraced(function* (node: Needs, name: string, changes: QuotaChanges) {
  yield* requireWritable(node)
  const { tenants } = node.builtIn
  const quotas = yield* changedQuotas({}, changes)
  if (tenants.find(name) !== undefined) {
    return yield* new Refused({ message: `there is a tenant ${name} already`, code: "already_exists" })
  }
  const error = tenantNameError(name) ?? sharingError(node, name)
  if (error !== undefined) return yield* refuse(error)
  if (!tenants.hasRoomFor(name)) return yield* refuse("there are tenants.max_tenants tenants already")
  const ungranted = tenants.wereUsed ? [] : listAccess(node).filter(({ missing_line }) => missing_line !== undefined)
  const warnings = [...sharingWarnings(node, name), ...ungranted.map(missingGrantText)]
  const { clock } = node.scheduler
  const { batch, tenant } = tenants.add(name, clock.toSystemTime(clock.now()), quotas)
  yield* commitChange(node, "tenant added", { tenant: name, quotas: quotasInLog(changes) }, batch)
  return { ...asListed(tenant), warnings }
})

const changeTenant = Effect.fnUntraced(
  function* (node: Needs, name: string, changes: QuotaChanges, suspended: boolean | undefined) {
    yield* requireWritable(node)
    const before = yield* findTenant(node, name)
    const quotas = yield* changedQuotas(before.quotas, changes)
    const tenant = { ...before, quotas, isSuspended: suspended ?? before.isSuspended, isAutomatic: undefined }
    const { batch } = node.builtIn.tenants.put(tenant)
    const message = suspended === undefined ? "tenant changed" : suspended ? "tenant suspended" : "tenant resumed"
    yield* commitChange(node, message, { tenant: name, quotas: quotasInLog(changes) }, batch)
    return asListed(tenant)
  }
)
