// Counts how much of one resource each owner holds, and decides who may have more at its limit. Plain state.
// Invariant: an owner has an entry only while it holds something.
import type { Owner } from "./Owner.ts"

export const reserveOf = (limit: number): number => Math.ceil(limit / 10)

export class Tally<Key = Owner> {
  private readonly held = new Map<Key, number>()
  /** A series of changes for one owner needs no lookup. Its entry in `held` is out of date until `flush`. */
  private last: Key | undefined = undefined
  private heldByLast = 0
  private sum = 0
  /** No owner holds more than this. */
  private peak = 0

  get total(): number {
    return this.sum
  }

  /** Valid until the next change. */
  get byOwner(): ReadonlyMap<Key, number> {
    this.flush()
    return this.held
  }

  of(owner: Key): number {
    return owner === this.last ? this.heldByLast : this.held.get(owner) ?? 0
  }

  /** A negative amount releases. */
  add(owner: Key, amount: number): void {
    if (amount === 0) return
    const held = this.of(owner) + amount
    if (owner !== this.last) this.flush()
    this.last = owner
    this.heldByLast = held
    this.sum += amount
    this.peak = Math.min(this.sum, Math.max(this.peak, held))
  }

  clear(): void {
    this.held.clear()
    this.last = undefined
    this.sum = this.peak = 0
  }

  /**
   * For a resource that cannot be taken back. One owner may use the whole limit. A reserve above it is for those who
   * hold at most half as much as the largest owner. Each of them may take half of what is left of the reserve.
   * If holdings can change their owner, that must not take the new owner above the limit.
   */
  admits(owner: Key, amount: number, limit: number, reserve = reserveOf(limit)): boolean {
    const { peak, sum } = this
    if (amount <= 0 || sum + amount <= limit) return true
    const held = this.of(owner)
    // The largest owner can be above the limit after a reload, or through other nodes. That leaves the reserve intact.
    const left = Math.min(reserve, Math.max(limit, peak) + reserve - (sum - held))
    return held + amount <= Math.ceil(left / 2) && (held + amount <= peak / 2 || peak >= limit)
  }

  private flush(): void {
    if (this.last === undefined) return
    if (this.heldByLast === 0) this.held.delete(this.last)
    else this.held.set(this.last, this.heldByLast)
    this.last = undefined
  }
}
