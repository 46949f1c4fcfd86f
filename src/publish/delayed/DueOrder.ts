// Orders delayed messages by their time, and then by their arrival. It is a binary heap in which each entry knows its
// position, so that a cancelled one can leave from the middle. Pure.

interface Due {
  readonly id: string
  readonly dueAt: number
  position: number
}

const isBefore = (one: Due, other: Due): boolean =>
  one.dueAt < other.dueAt || (one.dueAt === other.dueAt && one.id < other.id)

export class DueOrder<A extends Due> {
  private readonly heap: Array<A> = []

  get first(): A | undefined {
    return this.heap[0]
  }

  add(entry: A): void {
    this.put(entry, this.heap.length)
    this.rise(entry)
  }

  /** Does nothing if the entry is not here. */
  delete(entry: A): void {
    const last = entry.position === -1 ? undefined : this.heap.pop()
    if (last !== undefined && last !== entry) {
      this.put(last, entry.position)
      this.rise(last)
      this.sink(last)
    }
    entry.position = -1
  }

  private rise(entry: A): void {
    while (entry.position > 0) {
      const parent = this.heap[(entry.position - 1) >> 1]
      if (parent === undefined || !isBefore(entry, parent)) return
      this.swap(entry, parent)
    }
  }

  private sink(entry: A): void {
    for (;;) {
      const left = this.heap[entry.position * 2 + 1]
      const right = this.heap[entry.position * 2 + 2]
      const child = left !== undefined && right !== undefined && isBefore(right, left) ? right : left
      if (child === undefined || !isBefore(child, entry)) return
      this.swap(entry, child)
    }
  }

  private swap(one: A, other: A): void {
    const { position } = one
    this.put(one, other.position)
    this.put(other, position)
  }

  private put(entry: A, position: number): void {
    this.heap[position] = entry
    entry.position = position
  }
}
