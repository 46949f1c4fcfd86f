// Remembers clients that were allowed to connect. If such a client soon connects again, no hash and no request is
// needed. Each Authentication has its own, so a reload starts with none. Invariants: it remembers only verdicts that
// allow, only for a limited time, and only a limited number of them. The key is `credentialsKey`, so another password,
// address or listener counts as another client.
import type { Verdict } from "./Authenticator.ts"

interface Remembered {
  readonly verdict: Verdict
  readonly until: number
}

export class VerifiedCache {
  private readonly capacity: number
  private readonly ttlMillis: number
  private readonly entries = new Map<string, Remembered>()

  /** If the capacity or the time is 0, the cache remembers nothing. */
  constructor(capacity: number, ttlMillis: number) {
    this.capacity = ttlMillis === 0 ? 0 : capacity
    this.ttlMillis = ttlMillis
  }

  get isOff(): boolean {
    return this.capacity === 0
  }

  get size(): number {
    return this.entries.size
  }

  get(key: string, now: number): Verdict | undefined {
    const found = this.entries.get(key)
    if (found === undefined) return undefined
    if (now < found.until) return found.verdict
    this.entries.delete(key)
    return undefined
  }

  /** `now` is a time of the broker's clock, but the expiry of a verdict is a time of the system clock. */
  put(key: string, verdict: Verdict, now: number, systemTime = Date.now()): void {
    if (this.capacity === 0 || verdict._tag !== "Allow") return
    this.entries.delete(key)
    if (this.entries.size >= this.capacity) {
      for (const oldest of this.entries.keys()) {
        this.entries.delete(oldest)
        break
      }
    }
    const validMillis = (verdict.expiresAt ?? Infinity) - systemTime
    this.entries.set(key, { verdict, until: now + Math.min(this.ttlMillis, validMillis) })
  }

  clear(): void {
    this.entries.clear()
  }
}
