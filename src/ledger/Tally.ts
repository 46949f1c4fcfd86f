// Counts how much of one resource each owner holds, and decides who may have more at its limit. Plain state.
// Invariant: an owner has an entry only while it holds something.
import type { Owner } from "./Owner.ts"

export class Tally<Key = Owner> {
  private readonly held = new Map<Key, number>()
  private sum = 0
  /** No owner holds more than this. */
  private peak = 0

  get total(): number {
    return this.sum
  }

  get byOwner(): ReadonlyMap<Key, number> {
    return this.held
  }

  of(owner: Key): number {
    return this.held.get(owner) ?? 0
  }

  /** A negative amount releases. */
  add(owner: Key, amount: number): void {
    if (amount === 0) return
    const held = this.of(owner) + amount
    if (held === 0) this.held.delete(owner)
    else this.held.set(owner, held)
    this.sum += amount
    this.peak = Math.min(this.sum, Math.max(this.peak, held))
  }

  /**
   * For a resource that cannot be taken back. One owner may use the whole limit. A tenth more is then reserved for those
   * who hold at most half as much. Each of them may take half of what is left of this reserve.
   */
  admits(owner: Key, amount: number, limit: number): boolean {
    if (amount <= 0 || this.sum + amount <= limit) return true
    const held = this.of(owner)
    const reserve = Math.ceil(limit / 10)
    const left = Math.min(reserve, limit + reserve - (this.sum - held))
    return held + amount <= Math.min(Math.ceil(left / 2), this.peak / 2)
  }
}
