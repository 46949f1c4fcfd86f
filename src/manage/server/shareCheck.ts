// Refuses new records above their owner's share, so that no tenant fills the store or the memory of the others.
// Invariant: no record is evicted, and a change that adds no record and no bytes always passes.
import { Effect, Option } from "effect"
import { memoryLimit } from "../../base/platform/memoryLimit.ts"
import { sumOf } from "../../base/std/collections.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { tenantQuota } from "../../metrics/generalAlerts.ts"
import { shownOwner, tenantOwner } from "../../metrics/ledger/Owner.ts"
import { recordBytes } from "../../store/RecordShare.ts"
import type { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { refuse } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import type { Parts } from "./NodeParts.ts"

type Needs = Parts<"budget" | "builtIn" | "counters" | "log">

/** The new or changed entries of one kind. */
type Writes = readonly [records: ReplicatedRecords<unknown>, entries: ReadonlyArray<{ readonly name: string }>]

/** All tenants together have room for at least this many full shares. */
const fullShares = 4
/** This is enough for a user, its label and many tombstones. */
const bytesPerUser = 4_096

export const byteLimits = ({ budget, builtIn }: Needs) => {
  const { node, tenants: { maxRecordBytes, maxUsers } } = builtIn.settings()
  // Each worker has all records in its memory.
  const room = Math.min(budget.limitBytes / 4, memoryLimit() / Math.max(1, node.workers) / 8)
  const ofOne = maxRecordBytes || Math.floor(Math.min(room / fullShares, bytesPerUser * Math.max(maxUsers, 10_000)))
  return { ofOne, ofAll: Math.max(room, fullShares * ofOne) }
}

const bytesError = (node: Needs, tenant: TenantKey, writes: ReadonlyArray<Writes>): string | undefined => {
  const added = sumOf(writes, ([{ charges, kind }, entries]) =>
    sumOf(entries, (entry) => {
      const former = charges.of(entry.name)
      return recordBytes(entry.name, kind.codec.encode(entry)) - (former?.tenant === tenant ? former.bytes : 0)
    }))
  if (added <= 0) return undefined
  const { bytes } = node.builtIn.records
  const { ofAll, ofOne } = byteLimits(node)
  if (bytes.of(tenant) + added > ofOne) {
    return `the tenant's users, keys, accounts and labels would take more than ${ofOne.toLocaleString("en-US")} ` +
      "bytes (tenants.max_record_bytes). Delete some, or ask the operator for more"
  }
  return bytes.admits(tenant, added, ofAll)
    ? undefined
    : "the broker has no room for more records of tenants (tenants.max_record_bytes). Ask the operator for more"
}

/** Says why the entries of this tenant, or of the operator, do not fit. The operator may give a tenant more bytes. */
export const shareError = (
  node: Needs,
  tenant: TenantKey | undefined,
  isByTenant: boolean,
  writes: ReadonlyArray<Writes>
): string | undefined => {
  for (const [records, entries] of writes) {
    const { charges, kind: { share }, size } = records
    // The record of a removed tenant of the same name is not the owner's.
    const added = entries.filter(({ name }) => !records.hasKey(name) || charges.of(name)?.tenant !== tenant).length
    if (added === 0 || share.by !== "tenant") continue
    const { counts } = charges
    const own = added + (tenant === undefined ? size - counts.total : counts.of(tenant))
    const ofTenants = counts.total + (tenant === undefined ? 0 : added)
    const fits = (limit: number, reserve: number) =>
      tenant === undefined || counts.admits(tenant, added, limit, reserve)
    const error = share.countError(
      { tenant, isByTenant, own, ofTenants, all: size + added, fits },
      node.builtIn.settings()
    )
    if (error !== undefined) return error
  }
  return tenant !== undefined && isByTenant ? bytesError(node, tenant, writes) : undefined
}

/**
 * Returns the check for the present request. That returns the refusal, or undefined if the entries fit.
 * Write them before the next `yield*`, so that several requests at once cannot pass a limit.
 */
export const shareCheck = (node: Needs) =>
  Effect.map(
    Effect.serviceOption(CurrentPrincipal),
    (principal) => (tenant: TenantKey | undefined, ...writes: ReadonlyArray<Writes>) => {
      const isByTenant = Option.getOrUndefined(principal)?.tenant !== undefined
      const reason = shareError(node, tenant, isByTenant, writes)
      if (reason === undefined) return undefined
      if (tenant !== undefined) {
        const { counters, log } = node
        counters.quota_exceeded_total++
        log.warning("record refused", { owner: shownOwner(tenantOwner(tenant)), reason }, tenantQuota)
      }
      return refuse(reason)
    }
  )
