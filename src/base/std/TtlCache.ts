// A cache whose entries have a time to live. Reading does not prolong an entry, and the oldest one is evicted first.
import { BoundedMap } from "./BoundedMap.ts"

export class TtlCache<Value> {
  readonly isOff: boolean
  private readonly ttlMillis: number
  private readonly entries: BoundedMap<string, { readonly value: Value; readonly until: number }>

  constructor(capacity: number, ttlMillis: number) {
    this.isOff = capacity === 0 || ttlMillis === 0
    this.entries = new BoundedMap(capacity)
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
