// Finds the first of many items whose order changes all the time. A binary heap, for outboxes and delayed messages.
// Invariant: no item comes before its parent, provided that `update` is called after each change of an item.

/** Knows where each item stands in the heap. */
export interface HeapIndexes<Item> {
  get(item: Item): number | undefined
  set(item: Item, index: number): void
  delete(item: Item): void
}

export class BinaryHeap<Item> {
  private readonly heap: Array<Item> = []
  private readonly indexes: HeapIndexes<Item>
  private readonly comesBefore: (one: Item, other: Item) => boolean

  constructor(comesBefore: (one: Item, other: Item) => boolean, indexes: HeapIndexes<Item> = new Map()) {
    this.indexes = indexes
    this.comesBefore = comesBefore
  }

  get first(): Item | undefined {
    return this.heap[0]
  }

  /** Adds the item, or moves it to the index that it deserves now. O(log n). */
  update(item: Item): void {
    this.settle(item, this.indexes.get(item) ?? this.heap.length)
  }

  delete(item: Item): void {
    const index = this.indexes.get(item)
    if (index === undefined) return
    this.indexes.delete(item)
    const last = this.heap.pop()
    if (last !== undefined && last !== item) this.settle(last, index)
  }

  private settle(item: Item, from: number): void {
    const risen = this.rise(item, from)
    this.put(item, risen === from ? this.sink(item, from) : risen)
  }

  /** `rise` and `sink` move other items out of the way, and return the free index. */
  private rise(item: Item, index: number): number {
    const above = (index - 1) >> 1
    const parent = this.heap[above]
    if (parent === undefined || !this.comesBefore(item, parent)) return index
    this.put(parent, index)
    return this.rise(item, above)
  }

  private sink(item: Item, index: number): number {
    const left = this.heap[2 * index + 1]
    const right = this.heap[2 * index + 2]
    if (left === undefined) return index
    const child = right !== undefined && this.comesBefore(right, left) ? right : left
    if (!this.comesBefore(child, item)) return index
    this.put(child, index)
    return this.sink(item, 2 * index + (child === left ? 1 : 2))
  }

  private put(item: Item, index: number): void {
    this.heap[index] = item
    this.indexes.set(item, index)
  }
}
