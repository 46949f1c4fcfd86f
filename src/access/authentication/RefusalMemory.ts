// Briefly remembers refusals that needed a hash or a request. If a client repeats the same wrong password, the broker
// refuses it without that work. Each Authentication has its own, so a reload starts with none.
// Invariants: a repetition does not prolong a refusal, so corrected settings work soon. The number of entries is
// bounded, and the oldest goes first.
import type { Verdict } from "./Authenticator.ts"

export class RefusalMemory {
  private readonly capacity: number
  private readonly ttlMillis: number
  private readonly entries = new Map<string, { readonly verdict: Verdict; readonly until: number }>()

  /** With a `ttlMillis` of 0 it remembers nothing. */
  constructor(capacity: number, ttlMillis: number) {
    this.capacity = ttlMillis === 0 ? 0 : capacity
    this.ttlMillis = ttlMillis
  }

  get size(): number {
    return this.entries.size
  }

  /** `key` is made by credentialsKey. */
  get(key: string, now: number): Verdict | undefined {
    const found = this.entries.get(key)
    if (found === undefined || now < found.until) return found?.verdict
    this.entries.delete(key)
    return undefined
  }

  put(key: string, verdict: Verdict, now: number): void {
    if (this.capacity === 0) return
    this.entries.delete(key)
    for (const [oldest, { until }] of this.entries) {
      if (this.entries.size < this.capacity && now < until) break
      this.entries.delete(oldest)
    }
    this.entries.set(key, { verdict, until: now + this.ttlMillis })
  }

  clear(): void {
    this.entries.clear()
  }
}
