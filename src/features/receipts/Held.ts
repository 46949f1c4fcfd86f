// The open receivers of each holder on this node, with their receipts. Plain state of the Receipts.
import type { Receipt } from "./Receipt.ts"
import type { Holding, Receiver } from "./Receiver.ts"

type Pair = readonly [Receiver, Receipt]

export class Held {
  /** A command to a fleet gives each holder one receiver, and a map for each would take most of its time. */
  private readonly byHolder = new Map<number, Pair | Map<Receiver, Receipt>>()

  has(holder: number): boolean {
    return this.byHolder.size > 0 && this.byHolder.has(holder)
  }

  /** Returns a copy. */
  of(holder: number): ReadonlyArray<Pair> {
    const found = this.byHolder.get(holder)
    return found instanceof Map ? [...found] : found === undefined ? [] : [found]
  }

  /** Returns a copy. */
  all(): ReadonlyArray<Pair> {
    return [...this.byHolder.keys()].flatMap((holder) => this.of(holder))
  }

  add(receipt: Receipt, receiver: Receiver): void {
    for (const [holder] of receiver.holdings) {
      if (typeof holder !== "number") continue
      const found = this.byHolder.get(holder)
      if (found instanceof Map) found.set(receiver, receipt)
      else this.byHolder.set(holder, found === undefined ? [receiver, receipt] : new Map([found, [receiver, receipt]]))
    }
  }

  /** `holdings` are those that the receiver had when it was added. */
  delete(receiver: Receiver, holdings: ReadonlyArray<Holding> = receiver.holdings): void {
    for (const [holder] of holdings) {
      if (typeof holder !== "number") continue
      const found = this.byHolder.get(holder)
      const isEmpty = found instanceof Map ? found.delete(receiver) && found.size === 0 : found?.[0] === receiver
      if (isEmpty) this.byHolder.delete(holder)
    }
  }
}
