// Collections of bounded size with oldest-first eviction. Maps and sets iterate in insertion order, so the first key is
// the oldest.

/** Deletes the oldest keys until at most `capacity` are left. */
export const evictOldest = <K>(entries: Map<K, unknown> | Set<K>, capacity: number): void => {
  if (entries.size <= capacity) return
  for (const oldest of entries.keys()) {
    entries.delete(oldest)
    if (entries.size <= capacity) return
  }
}

/** Evicts the entry that was set longest ago. With `touch` instead of `get`, this is an LRU cache. */
export class BoundedMap<K, V> extends Map<K, V> {
  private readonly capacity: number

  constructor(capacity: number) {
    super()
    this.capacity = capacity
  }

  override set(key: K, value: V): this {
    this.delete(key)
    super.set(key, value)
    evictOldest(this, this.capacity)
    return this
  }

  /** Like `get`, but the entry becomes the newest. */
  touch(key: K): V | undefined {
    const value = this.get(key)
    if (value !== undefined) this.set(key, value)
    return value
  }
}
