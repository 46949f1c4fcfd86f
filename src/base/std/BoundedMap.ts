// A map of bounded size with a share for each owner. Maps and sets iterate in insertion order, so the first key is the
// oldest.
import { evictOldest, getOrInsert } from "./collections.ts"
import { type ShareOwner, Shares } from "./Shares.ts"

/** Names the owner of a new entry, or says why no tenant can harm another by filling the table. */
export type Share<K, V> = ((key: K, value: V) => ShareOwner) | { readonly unshared: string }

/** The keys of each owner, oldest first. */
class OwnedKeys<K> {
  readonly shares = new Shares()
  private readonly byShare = new Map<Shares, Set<K>>()
  private readonly byKey = new Map<K, Shares>()

  constructor(withoutOwner: Iterable<K>) {
    for (const key of withoutOwner) this.add(key, undefined)
  }

  add(key: K, owner: ShareOwner): void {
    const share = this.shares.child(owner)
    share.add(1)
    this.byKey.set(key, share)
    getOrInsert(this.byShare, share, () => new Set()).add(key)
  }

  delete(key: K): void {
    const share = this.byKey.get(key)
    if (share === undefined) return
    this.byKey.delete(key)
    share.add(-1)
    if (share.amount === 0) this.byShare.delete(share)
    else this.byShare.get(share)?.delete(key)
  }

  ofLargest(): Iterable<K> {
    return this.byShare.get(this.shares.largest) ?? []
  }
}

/** The largest owner loses the entry that it has set longest ago. With `touch` instead of `get`, this is an LRU cache. */
export class BoundedMap<K, V> extends Map<K, V> {
  private capacity: number
  private readonly share: Share<K, V>
  /** Undefined until an entry has an owner, so a broker without tenants pays nothing for it. */
  private owned: OwnedKeys<K> | undefined

  constructor(capacity: number, share: Share<K, V>) {
    super()
    this.capacity = capacity
    this.share = share
  }

  override set(key: K, value: V): this {
    this.delete(key)
    const owner = typeof this.share === "function" ? this.share(key, value) : undefined
    if (owner !== undefined) this.owned ??= new OwnedKeys(this.keys())
    this.owned?.add(key, owner)
    super.set(key, value)
    this.resize(this.capacity)
    return this
  }

  override delete(key: K): boolean {
    this.owned?.delete(key)
    return super.delete(key)
  }

  override clear(): void {
    this.owned = undefined
    super.clear()
  }

  resize(capacity: number): void {
    this.capacity = capacity
    if (this.owned === undefined) evictOldest(this, capacity)
    else if (this.size > capacity) { for (const oldest of this.surplus(capacity)) this.delete(oldest) }
  }

  /** Yields the keys that have to go until `size` entries are left. The caller deletes each before it takes the next. */
  *surplus(size: number): Iterable<K> {
    while (this.size > size) {
      const largest = this.owned?.shares.largest
      for (const oldest of this.owned?.ofLargest() ?? this.keys()) {
        yield oldest
        if (this.size <= size || this.owned?.shares.largest !== largest) break
      }
    }
  }

  countOf(owner: ShareOwner): number {
    return this.owned?.shares.amountOf(owner) ?? (owner === undefined ? this.size : 0)
  }

  /** For a table that refuses new entries when it is full: returns the key that a larger owner has to give up, if any. */
  victimFor(owner: ShareOwner): K | undefined {
    if (owner !== undefined) this.owned ??= new OwnedKeys(this.keys())
    if (this.owned?.shares.donorFor(owner, 1) === undefined) return undefined
    const [oldest] = this.owned.ofLargest()
    return oldest
  }

  /** Like `get`, but the entry becomes the newest. */
  touch(key: K): V | undefined {
    const value = this.get(key)
    if (value !== undefined) this.set(key, value)
    return value
  }
}
