// Divides the limit of a kind of record between the operator and the tenants, so that none of them can use it up.
import { Effect } from "effect"
import type { Work } from "../../base/otp/inSlices.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { refuse, type Refused } from "../errors.ts"
import { type Parts, runInSlices } from "./NodeParts.ts"
import { atMost } from "./pageResponse.ts"

interface Shared<A> {
  /** Such as "keys". */
  readonly noun: string
  readonly records: { readonly size: number; readonly isFull: boolean; all(): Iterable<A> }
  readonly tenantOf: (record: A) => TenantKey | undefined
  /** `tenants` is for all of them together. */
  readonly limits: { readonly operator: number; readonly tenant: number; readonly tenants: number }
}

function* refusalOf<A>(
  { limits, noun, records, tenantOf }: Shared<A>,
  tenant: TenantKey | undefined
): Work<string | undefined> {
  const limit = tenant === undefined ? limits.operator : limits.tenant
  if (records.size < limit) return undefined
  let [own, ofTenants] = [0, 0]
  for (const record of atMost(records.size, records.all())) {
    const owner = tenantOf(record)
    if (owner === tenant) own++
    if (owner !== undefined) ofTenants++
    yield 1
  }
  const amount = `${limit.toLocaleString("en-US")} ${noun}`
  if (own >= limit) return tenant === undefined ? `there are ${amount} already` : `the tenant has ${amount} already`
  return records.isFull || (tenant !== undefined && ofTenants >= limits.tenants)
    ? `the broker has no room for more ${noun}`
    : undefined
}

/** Runs `add` if there is room for one more record. Requests take turns, so several at once cannot pass the limit. */
export const withinShare = <A, B, E>(
  node: Parts<"requestLimits" | "services">,
  shared: Shared<A>,
  tenant: TenantKey | undefined,
  add: Effect.Effect<B, E>
): Effect.Effect<B, E | Refused> =>
  runInSlices(node, () => refusalOf(shared, tenant)).pipe(
    Effect.flatMap((refusal): Effect.Effect<B, E | Refused> => refusal === undefined ? add : refuse(refusal)),
    node.requestLimits.addingRecords.withPermits(1)
  )
