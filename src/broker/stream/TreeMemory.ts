// Divides the memory of a topic tree among the tenants, and counts the messages that the tree leaves out for each.
// In a full tree, the largest tenant loses its newest entries to a smaller one.
// Invariant: a level is added after its parent, so the newest level of a tenant has no children.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { type ShareOwner, Shares } from "../../base/std/Shares.ts"
import { copyText } from "../../base/std/text.ts"
import { isTenantName, tenantOfTopic, tenantsRoot } from "../../config/tenantNames.ts"

/** All tenants are below this level, so it is never evicted. */
export const commonLevel = tenantsRoot.slice(0, -1)

/** The level "tenants/acme" belongs to its tenant too. */
export const tenantOfLevel = (topic: string): ShareOwner =>
  topic.startsWith(tenantsRoot) ? tenantOfTopic(topic) ?? tenantOfTopic(`${topic}/`) : undefined

const maxCounted = 10_000

export class TreeMemory<Entry> {
  maxBytes: number
  private readonly bytes = new Shares()
  private readonly entries = new Map<ShareOwner, Array<Entry>>()
  private allLeftOut = 0
  private readonly leftOutOf = new BoundedMap<ShareOwner, { messages: number }>(maxCounted, {
    unshared: "a tenant has one entry"
  })
  private readonly evict: (entry: Entry, tenant: ShareOwner) => void

  /** `evict` removes the entry from the tree, and releases its bytes. */
  constructor(maxBytes: number, evict: (entry: Entry, tenant: ShareOwner) => void) {
    this.maxBytes = maxBytes
    this.evict = evict
  }

  get isFull(): boolean {
    return this.bytes.amount >= this.maxBytes
  }

  get isShared(): boolean {
    return this.entries.size > 1
  }

  /** Negative bytes release. An `entry` is new, and may be evicted from now on. */
  charge(tenant: ShareOwner, bytes: number, entry?: Entry): void {
    if (bytes !== 0) this.bytes.child(tenant).add(bytes)
    if (entry !== undefined) getOrInsert(this.entries, tenant, () => []).push(entry)
  }

  /** True if a larger tenant would give up these bytes. */
  hasDonor(tenant: ShareOwner, bytes: number): boolean {
    return this.bytes.donorFor(tenant, bytes) !== undefined
  }

  /** Returns false if the tenant may not add these bytes. It evicts only entries of others. */
  makeRoom(tenant: ShareOwner, bytes: number): boolean {
    while (this.isFull) {
      const donor = this.bytes.donorFor(tenant, bytes)
      if (donor === undefined || !this.evictNewest(donor.owner)) return false
    }
    return true
  }

  /** Lets the tenants that have filled the tree begin anew. */
  clearLargest(): void {
    const large = this.bytes.largest.amount / 2
    for (const tenant of this.entries.keys()) {
      if (this.bytes.amountOf(tenant) < large) continue
      while (this.evictNewest(tenant));
      this.allLeftOut -= this.leftOutOf.get(tenant)?.messages ?? 0
      this.leftOutOf.delete(tenant)
    }
  }

  /** Forgets the entries that the tree has removed by itself. */
  prune(isRemoved: (entry: Entry) => boolean): void {
    for (const [tenant, all] of this.entries) {
      const rest = all.filter((entry) => !isRemoved(entry))
      if (rest.length === 0) this.entries.delete(tenant)
      else this.entries.set(tenant, rest)
    }
  }

  /** The messages whose topic is not in the tree: those of one tenant, or all. */
  leftOut(tenant?: string): number {
    return tenant === undefined ? this.allLeftOut : this.leftOutOf.get(tenant)?.messages ?? 0
  }

  leaveOut(tenant: ShareOwner, messages: number): void {
    this.allLeftOut += messages
    const known = this.leftOutOf.get(tenant)
    if (known !== undefined) known.messages += messages
    else if (tenant === undefined || isTenantName(tenant)) this.leftOutOf.set(tenant && copyText(tenant), { messages })
  }

  private evictNewest(tenant: ShareOwner): boolean {
    const all = this.entries.get(tenant)
    const newest = all?.pop()
    if (all?.length === 0) this.entries.delete(tenant)
    if (newest !== undefined) this.evict(newest, tenant)
    return newest !== undefined
  }
}
