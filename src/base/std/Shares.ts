// Decides who gives way in a full table: the owner that holds the most (max-min fairness). Plain code.
// Invariant: a share has the sum of the amounts below it, and exists only while it has an amount.
import { BinaryHeap, type HeapIndexes } from "./BinaryHeap.ts"
import { getOrInsert } from "./collections.ts"
import { invariant } from "./invariant.ts"

/** Usually a tenant. All entries without one count as one more owner, undefined. */
export type ShareOwner = string | undefined

let made = 0

/** The entries or bytes of each owner. An owner's share can be divided again, such as among its publishers. */
export class Shares {
  amount = 0
  readonly owner: ShareOwner
  private readonly parent: Shares | undefined
  private readonly serial = made++
  private byOwner: Map<ShareOwner, Shares> | undefined
  private bySize: BinaryHeap<Shares> | undefined
  private heapIndex: number | undefined

  constructor(owner?: ShareOwner, parent?: Shares) {
    this.owner = owner
    this.parent = parent
  }

  /** Follows the largest child of each level to the lowest level. Of equal ones it takes the oldest. */
  get largest(): Shares {
    return this.bySize?.first?.largest ?? this
  }

  amountOf(owner: ShareOwner): number {
    return this.byOwner?.get(owner)?.amount ?? 0
  }

  /** Returns the largest share if it can give `amount` to this owner without falling below it. So no two take turns. */
  donorFor(owner: ShareOwner, amount: number): Shares | undefined {
    const first = this.bySize?.first
    return first !== undefined && first.amount - amount >= this.amountOf(owner) + amount ? first : undefined
  }

  /** The caller must add to a new child, or to one below it. */
  child(owner: ShareOwner): Shares {
    this.bySize ??= new BinaryHeap(Shares.precedes, Shares.indexes)
    this.byOwner ??= new Map<ShareOwner, Shares>()
    let child = this.byOwner.get(owner)
    if (child === undefined) this.byOwner.set(owner, child = new Shares(owner, this))
    return child
  }

  /** A negative amount releases. */
  add(amount: number): void {
    const { parent } = this
    this.amount += amount
    invariant(this.amount >= 0, "an owner releases only what it holds")
    if (this.amount === 0) {
      parent?.bySize?.delete(this)
      parent?.byOwner?.delete(this.owner)
    } else parent?.bySize?.update(this)
    parent?.add(amount)
  }

  private static precedes(one: Shares, other: Shares): boolean {
    return (one.amount - other.amount || other.serial - one.serial) > 0
  }

  private static readonly indexes: HeapIndexes<Shares> = {
    get: (share) => share.heapIndex,
    set: (share, index) => share.heapIndex = index,
    delete: (share) => share.heapIndex = undefined
  }
}

/** Chooses `count` entries of a list for eviction. Each is the oldest of the owner that then has the most. */
export const surplusOf = <A>(oldestFirst: Iterable<A>, ownerOf: (entry: A) => ShareOwner, count: number): Array<A> => {
  const [shares, lists] = [new Shares(), new Map<Shares, Array<A>>()]
  for (const entry of oldestFirst) getOrInsert(lists, shares.child(ownerOf(entry)), () => []).push(entry)
  for (const [share, list] of lists) share.add(list.length)
  const surplus: Array<A> = []
  while (surplus.length < count) {
    const { largest } = shares
    const oldest = lists.get(largest)?.at(-largest.amount)
    if (oldest === undefined) break
    surplus.push(oldest)
    largest.add(-1)
  }
  return surplus
}
