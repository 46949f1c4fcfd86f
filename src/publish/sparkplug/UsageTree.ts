// A tree of those who hold memory, such as owners and their publishers. Each level knows its largest holder. Plain state.
// Invariant: a holder has the sum of the bytes below it, and exists only while it has bytes.

let made = 0

export class UsageTree {
  bytes = 0
  private readonly name: string
  private readonly parent: UsageTree | undefined
  private readonly serial = made++
  /** The position in the heap of the parent. */
  private position = 0
  private byName: Map<string, UsageTree> | undefined
  /** A binary heap, because a fleet has too many publishers for a search at each birth. */
  private readonly heap: Array<UsageTree> = []

  constructor(name = "", parent?: UsageTree) {
    this.name = name
    this.parent = parent
  }

  /** Follows the largest holder of each level to the lowest level. Of equal ones it takes the oldest. */
  get largest(): UsageTree {
    return this.heap[0]?.largest ?? this
  }

  /** The caller must add bytes to a new holder, or to one below it. */
  child(name: string): UsageTree {
    const byName = this.byName ??= new Map<string, UsageTree>()
    let child = byName.get(name)
    if (child === undefined) {
      byName.set(name, child = new UsageTree(name, this))
      child.position = this.heap.push(child) - 1
    }
    return child
  }

  /** A negative amount releases. */
  add(bytes: number): void {
    this.bytes += bytes
    if (this.bytes === 0) this.parent?.remove(this)
    else this.parent?.reorder(this)
    this.parent?.add(bytes)
  }

  private remove(child: UsageTree): void {
    const last = this.heap.at(-1) ?? child
    this.swap(child, last)
    this.heap.pop()
    this.byName?.delete(child.name)
    if (last !== child) this.reorder(last)
  }

  private reorder(child: UsageTree): void {
    const { heap } = this
    const above = heap[(child.position - 1) >> 1]
    const [left, right] = [heap[2 * child.position + 1], heap[2 * child.position + 2]]
    const below = left !== undefined && right?.precedes(left) === true ? right : left
    if (above !== undefined && child.precedes(above)) this.swap(child, above)
    else if (below?.precedes(child) === true) this.swap(child, below)
    else return
    this.reorder(child)
  }

  private precedes(other: UsageTree): boolean {
    return (this.bytes - other.bytes || other.serial - this.serial) > 0
  }

  private swap(one: UsageTree, other: UsageTree): void {
    const { position } = one
    this.heap[one.position = other.position] = one
    this.heap[other.position = position] = other
  }
}
