// Finds the first of many items whose order changes all the time. A binary heap, for outboxes and delayed messages.
// Invariant: no item comes before its parent, provided that `update` is called after each change of an item.

/** Knows where each item stands in the heap. */
export interface Places<Item> {
  get(item: Item): number | undefined
  set(item: Item, place: number): void
  delete(item: Item): void
}

export class Ranking<Item> {
  private readonly heap: Array<Item> = []
  private readonly places: Places<Item>
  private readonly comesBefore: (one: Item, other: Item) => boolean

  constructor(comesBefore: (one: Item, other: Item) => boolean, places: Places<Item> = new Map()) {
    this.places = places
    this.comesBefore = comesBefore
  }

  get first(): Item | undefined {
    return this.heap[0]
  }

  /** Adds the item, or moves it to the place that it deserves now. O(log n). */
  update(item: Item): void {
    this.settle(item, this.places.get(item) ?? this.heap.length)
  }

  delete(item: Item): void {
    const place = this.places.get(item)
    if (place === undefined) return
    this.places.delete(item)
    const last = this.heap.pop()
    if (last !== undefined && last !== item) this.settle(last, place)
  }

  private settle(item: Item, from: number): void {
    const risen = this.rise(item, from)
    this.put(item, risen === from ? this.sink(item, from) : risen)
  }

  /** `rise` and `sink` move other items out of the way, and return the free place. */
  private rise(item: Item, place: number): number {
    const above = (place - 1) >> 1
    const parent = this.heap[above]
    if (parent === undefined || !this.comesBefore(item, parent)) return place
    this.put(parent, place)
    return this.rise(item, above)
  }

  private sink(item: Item, place: number): number {
    const left = this.heap[2 * place + 1]
    const right = this.heap[2 * place + 2]
    if (left === undefined) return place
    const child = right !== undefined && this.comesBefore(right, left) ? right : left
    if (!this.comesBefore(child, item)) return place
    this.put(child, place)
    return this.sink(item, 2 * place + (child === left ? 1 : 2))
  }

  private put(item: Item, place: number): void {
    this.heap[place] = item
    this.places.set(item, place)
  }
}
