// Declares how tenants share a kind of record, and counts the records and bytes of each tenant.
// manage/server/shareCheck.ts refuses new records with these figures. The store and other nodes are never refused.
import { Signal } from "../base/std/hooks.ts"
import type { Settings } from "../config/Settings.ts"
import type { TenantKey } from "../config/tenantNames.ts"
import { reserveOf, Tally } from "../metrics/ledger/Tally.ts"

export type RecordShare<A> =
  /** No request or client of a tenant writes such a record. */
  | { readonly by: "operator" }
  /** The broker writes the records for tenants, and charges nobody. `rule` says why one tenant leaves room for others. */
  | { readonly by: "broker"; readonly rule: string }
  | ChargedShare<A>

/** Tenants write the records, which count towards their bytes. A handler calls `shareCheck` before it writes. */
interface ChargedShare<A> {
  readonly by: "tenant"
  tenantOf(entry: A): TenantKey | undefined
  /** Finds the owner of a tombstone, which has only a key. */
  readonly tenantNameIn: (key: string) => string | undefined
  /** Says why there cannot be this many records. */
  readonly countError: (counts: Counts, settings: Settings) => string | undefined
}

/** The numbers of records after a request. */
interface Counts {
  /** Undefined if the new records are the operator's. */
  readonly tenant: TenantKey | undefined
  /** False if the operator makes the request. */
  readonly isByTenant: boolean
  readonly own: number
  readonly ofTenants: number
  readonly all: number
  /** Says whether the new records fit into a limit for all tenants, or into the reserve for small ones above it. */
  readonly fits: (limit: number, reserve: number) => boolean
}

/** A `countError` with one limit for the operator, one for each tenant, and one for all tenants together. */
export const fixedCounts =
  (noun: string, limits: Readonly<Record<"operator" | "tenant" | "tenants", number>>) =>
  ({ all, fits, ofTenants, own, tenant }: Counts): string | undefined => {
    const [limit, subject] = tenant === undefined ? [limits.operator, "there are"] : [limits.tenant, "the tenant has"]
    if (own > limit) return `${subject} ${limit.toLocaleString("en-US")} ${noun} already`
    const reserve = reserveOf(limits.tenants)
    const hasRoom = tenant === undefined || (ofTenants <= limits.tenants && fits(limits.tenants - reserve, reserve))
    return all > limits.operator + limits.tenants || !hasRoom ? `the broker has no room for more ${noun}` : undefined
  }

const overheadBytes = 100

export const tombstoneBytes = (key: string): number => Buffer.byteLength(key) + overheadBytes

/** A cluster stores the key again with its timestamp. That becomes the tombstone, so a deletion always frees bytes. */
export const recordBytes = (key: string, value: Uint8Array): number =>
  Buffer.byteLength(key) + value.length + tombstoneBytes(key)

interface Charge {
  readonly tenant: TenantKey
  readonly bytes: number
}

/** The records or tombstones of one kind that tenants pay for. */
export class Charges {
  readonly counts = new Tally<TenantKey>()
  /** A negative amount releases. */
  readonly changed = new Signal<[tenant: TenantKey, bytes: number]>()
  private readonly byKey = new Map<string, Charge>()

  keys(): Iterable<string> {
    return this.byKey.keys()
  }

  of(key: string): Charge | undefined {
    return this.byKey.get(key)
  }

  /** Undefined releases the charge. */
  set(key: string, charge: Charge | undefined): void {
    const former = this.byKey.get(key)
    if (former !== undefined) this.count(former, -1)
    if (charge === undefined) return void this.byKey.delete(key)
    this.byKey.set(key, charge)
    this.count(charge, 1)
  }

  private count({ bytes, tenant }: Charge, sign: number): void {
    this.counts.add(tenant, sign)
    this.changed.emit(tenant, sign * bytes)
  }
}
