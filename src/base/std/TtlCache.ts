// A cache whose entries have a time to live. Reading does not prolong an entry, and `BoundedMap` decides on eviction.
import { BoundedMap, type Share } from "./BoundedMap.ts"

interface Entry<Value> {
  readonly value: Value
  readonly until: number
}

export class TtlCache<Value> {
  readonly isOff: boolean
  private readonly ttlMillis: number
  private readonly entries: BoundedMap<string, Entry<Value>>

  constructor(capacity: number, ttlMillis: number, share: Share<string, Entry<Value>>) {
    this.isOff = capacity === 0 || ttlMillis === 0
    this.entries = new BoundedMap<string, Entry<Value>>(capacity, share)
    this.ttlMillis = ttlMillis
  }

  get size(): number {
    return this.entries.size
  }

  get(key: string, now: number): Value | undefined {
    const found = this.entries.get(key)
    if (found === undefined || now < found.until) return found?.value
    this.entries.delete(key)
    return undefined
  }

  /** `validMillis` can only shorten the time to live. */
  set(key: string, value: Value, now: number, validMillis = Infinity): void {
    if (!this.isOff) this.entries.set(key, { value, until: now + Math.min(this.ttlMillis, validMillis) })
  }

  /** Deletes the oldest entries, up to the first one that has not expired. */
  expire(now: number): void {
    for (const oldest of this.entries.keys()) if (this.get(oldest, now) !== undefined) return
  }

  clear(): void {
    this.entries.clear()
  }
}
