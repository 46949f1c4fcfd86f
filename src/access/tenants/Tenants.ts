// The tenants of the cluster. All are in memory, and a look-up by name or key takes constant time.
// The markers of removed tenants are records too, but only `recordOf` and `records` return them.
import { Signal } from "../../base/std/hooks.ts"
import { type TenantKey, tenantNameIn, tenantNameOf } from "../../config/tenantNames.ts"
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { keyOfTenant, type Tenant, tenantKind, type TenantQuotas } from "./Tenant.ts"

/** `before` and `after` are undefined if there was or is no such tenant. Their generations may differ. */
export interface TenantChange {
  readonly name: string
  readonly before: Tenant | undefined
  readonly after: Tenant | undefined
}

/** A later generation without a removal has come with a merge, and loses against every record of the cluster. */
const rankOf = ({ generation, isAutomatic, isRemoved, removedAt }: Tenant): number =>
  generation > 1 && removedAt === undefined
    ? 0
    : 3 * generation + (isRemoved === true ? 0 : isAutomatic === true ? 1 : 2)

export class Tenants extends ReplicatedRecords<Tenant> {
  /** Called after each change, wherever it came from. The records that the start reads are no change. */
  readonly changed = new Signal<[TenantChange]>()
  /** All clients of a tenant share the text of its key. */
  private readonly present = new Map<string, { readonly tenant: Tenant; readonly key: TenantKey }>()

  constructor(journal: RecordJournal, limit: () => number) {
    super(journal, tenantKind, limit)
  }

  /** Without the markers. */
  override get size(): number {
    return this.present.size
  }

  /** Markers count, so that the records have a bound. */
  override get isFull(): boolean {
    return this.entries.size >= this.limit
  }

  /** False if there is no tenant, and none was removed. */
  get wereUsed(): boolean {
    return this.entries.size > 0
  }

  find(name: string): Tenant | undefined {
    return this.present.get(name)?.tenant
  }

  keyOf(name: string): TenantKey | undefined {
    return this.present.get(name)?.key
  }

  /** False if the tenant was removed, also if there is a later one of that name. */
  isCurrent(key: TenantKey): boolean {
    return this.keyOf(tenantNameOf(key)) === key
  }

  /** The tenant whose user a client claims to be, by a name such as "acme/dev1". */
  claimedBy(userName: string | undefined): string | undefined {
    const name = this.present.size === 0 || userName === undefined ? undefined : tenantNameIn(userName)
    return name === undefined ? undefined : this.find(name)?.name
  }

  /** In no particular order. */
  *all(): Iterable<Tenant> {
    for (const { tenant } of this.present.values()) yield tenant
  }

  /** The tenant, or the marker of its removal. */
  recordOf(name: string): Tenant | undefined {
    return this.entries.get(name)
  }

  /** The tenants and the markers. */
  records(): Iterable<Tenant> {
    return this.entries.values()
  }

  /** The caller checks the name, `hasRoomFor`, and that there is no such tenant. */
  add(name: string, createdAt: number, quotas: TenantQuotas = {}): { readonly tenant: Tenant; readonly batch: number } {
    const { firstCreatedAt, generation = 1, removedAt } = this.entries.get(name) ?? {}
    const tenant = { name, generation, createdAt, isSuspended: false, quotas, removedAt, firstCreatedAt }
    return { tenant, ...this.put(tenant) }
  }

  put(tenant: Tenant): { readonly batch: number } {
    return { batch: this.write(tenant.name, tenant) }
  }

  /** Leaves the marker. Returns undefined if there is no such tenant. */
  remove(name: string, removedAt: number): { readonly batch: number } | undefined {
    const tenant = this.find(name)
    if (tenant === undefined) return undefined
    const generation = tenant.generation + 1
    const times = { createdAt: 0, removedAt, firstCreatedAt: tenant.firstCreatedAt ?? tenant.createdAt }
    return this.put({ name, generation, isSuspended: false, quotas: {}, isRemoved: true, ...times })
  }

  protected override restore(name: string, tenant: Tenant): void {
    super.restore(name, tenant)
    this.index(name, tenant)
  }

  /**
   * A node that was away may have created the tenant again at a login, or changed a removed one. Its record is the later
   * one, but it must undo no removal, suspension or quota. So this node writes its own record again.
   */
  protected override accept(name: string, tenant: Tenant, value: Uint8Array): boolean {
    const own = this.entries.get(name)
    if (own === undefined || rankOf(tenant) >= rankOf(own)) return super.accept(name, tenant, value)
    // The replica ignores the writes within this call.
    queueMicrotask(() => {
      const latest = this.entries.get(name)
      if (latest !== undefined) super.write(name, latest)
    })
    return true
  }

  protected override write(name: string, tenant: Tenant): number {
    return this.announce(name, tenant, super.write(name, tenant))
  }

  protected override erase(name: string): number {
    return this.announce(name, undefined, super.erase(name))
  }

  private announce(name: string, record: Tenant | undefined, batch: number): number {
    const before = this.find(name)
    this.index(name, record)
    this.changed.emit({ name, before, after: this.find(name) })
    return batch
  }

  private index(name: string, tenant: Tenant | undefined): void {
    if (tenant === undefined || tenant.isRemoved === true) this.present.delete(name)
    else this.present.set(name, { tenant, key: keyOfTenant(tenant) })
  }
}
