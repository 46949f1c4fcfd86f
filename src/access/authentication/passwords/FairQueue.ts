// A round-robin queue of passwords to check, by the address that they came from. Addresses take turns, so one that
// sends many passwords delays only its own clients. If the queue is full, the address with the most waiting items makes
// room for others.
import { getOrInsert } from "../../../std/collections.ts"
import { invariant } from "../../../std/invariant.ts"

export class FairQueue<A> {
  /** The first address has the next turn. */
  private readonly byAddress = new Map<string, Array<A>>()
  private count = 0

  get size(): number {
    return this.count
  }

  countOf(address: string): number {
    return this.byAddress.get(address)?.length ?? 0
  }

  push(address: string, item: A): void {
    this.count++
    getOrInsert(this.byAddress, address, () => []).push(item)
  }

  /** Takes the next item. Addresses take turns. */
  take(): A | undefined {
    for (const [address, items] of this.byAddress) {
      invariant(items.length > 0, "only an address with items has a turn")
      const item = items.shift()
      this.byAddress.delete(address)
      if (items.length > 0) this.byAddress.set(address, items)
      this.count--
      return item
    }
    return undefined
  }

  /**
   * Removes the latest item of a busier address, to make room for an item of `address`. The busier address must have at
   * least two items more than `address`. Returns undefined if there is none.
   */
  makeRoomFor(address: string): A | undefined {
    // Each address has one item, so none has to give way.
    if (this.count === this.byAddress.size) return undefined
    const own = this.countOf(address) + 1
    let most: Array<A> = []
    for (const items of this.byAddress.values()) if (items.length > most.length) most = items
    if (most.length <= own) return undefined
    this.count--
    return most.pop()
  }

  delete(address: string, item: A): void {
    const items = this.byAddress.get(address)
    const at = items?.indexOf(item) ?? -1
    if (items === undefined || at < 0) return
    items.splice(at, 1)
    this.count--
    if (items.length === 0) this.byAddress.delete(address)
  }
}
