// Divides memory that is short by max-min fairness: first among the owners, then among the holders of each owner. Plain
// code.
// A share is cut only when all larger ones have been cut to its size.
import { sumOf } from "../../../base/std/collections.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"

export interface Claim {
  readonly owner: Owner
  /** The holder adds this to the memory of its owner. */
  readonly bytes: number
  /** Compares the holders of one owner, and is the unit of their shares. By default `bytes`. */
  readonly size?: number
}

/** Returns the level to which the largest amounts have to be cut, so that all fit. Infinity: they fit as they are. */
export const levelOf = (amounts: Float64Array, budget: number): number => {
  let left = budget
  let count = amounts.length
  for (const amount of amounts.sort()) {
    if (amount * count > left) return left / count
    left -= amount
    count--
  }
  return Infinity
}

const sizeOfClaim = ({ bytes, size = bytes }: Claim): number => size

export class FairShares {
  readonly total: number
  private readonly ownerLevel: number
  /** The share of one holder, for each owner that has to pay. */
  private readonly holderLevels = new Map<Owner, number>()

  constructor(claims: ReadonlyArray<Claim>, budget: number) {
    const owners = [...Map.groupBy(claims, ({ owner }) => owner)]
      .map(([owner, own]) => ({ owner, own, bytes: sumOf(own, ({ bytes }) => bytes) }))
    this.total = sumOf(owners, ({ bytes }) => bytes)
    this.ownerLevel = levelOf(Float64Array.from(owners, ({ bytes }) => bytes), Math.max(0, budget))
    for (const { bytes, own, owner } of owners) {
      if (bytes <= this.ownerLevel) continue
      const kept = sumOf(own, sizeOfClaim) * this.ownerLevel / bytes
      this.holderLevels.set(owner, levelOf(Float64Array.from(own, sizeOfClaim), kept))
    }
  }

  /** How much one holder of this owner may have. */
  of(owner: Owner): number {
    return this.holderLevels.get(owner) ?? this.ownerLevel
  }

  hasToPay(owner: Owner): boolean {
    return this.holderLevels.has(owner)
  }

  isExceededBy(claim: Claim): boolean {
    return sizeOfClaim(claim) > (this.holderLevels.get(claim.owner) ?? Infinity)
  }
}
