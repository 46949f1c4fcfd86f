// The lease on a store in a shared database, as the packet path sees it. It is a part of the Journal, which reads the
// remaining time at each tick. So a question costs one comparison.
import type { Batches } from "./Batches.ts"

/** Returns how much longer no other node can take this store over, in ms. */
export type LeaseMillis = () => number

export class JournalLease {
  private readonly batches: Batches
  private readonly leaseMillis: LeaseMillis | undefined
  private until = Infinity

  constructor(batches: Batches, leaseMillis: LeaseMillis | undefined) {
    this.batches = batches
    this.leaseMillis = leaseMillis
  }

  /**
   * True if another node may have taken the durable sessions over. They get no messages and no acknowledgements then.
   * The journal's waiters are woken when the node has its lease again.
   */
  get hasLapsed(): boolean {
    return this.batches.scheduler.now >= this.until
  }

  get needsTicks(): boolean {
    return this.leaseMillis !== undefined
  }

  tick(): void {
    const millis = this.leaseMillis?.() ?? Infinity
    if (millis === Infinity) return
    const now = this.batches.scheduler.refresh()
    const hadLapsed = this.hasLapsed
    this.until = now + millis
    if (hadLapsed && !this.hasLapsed) this.batches.wakeAll()
  }
}
