// Keeps the first rows of a sorted list, although the rows arrive in any order. It is a heap with the last kept row on
// top. So rejecting a later row costs one comparison. Pure.
// Invariant: it holds at most `limit` rows.
import { comparePositions, type Position } from "../pages.ts"

interface Entry<Row> {
  readonly position: Position
  readonly row: Row
}

export class FirstRows<Row> {
  private readonly heap: Array<Entry<Row>> = []
  private readonly limit: number
  /** 1, or -1 for the opposite order. */
  private readonly direction: 1 | -1

  constructor(limit: number, order: "asc" | "desc" = "asc") {
    this.limit = limit
    this.direction = order === "asc" ? 1 : -1
  }

  /** Returns true if `one` comes after `other` in the list. */
  isBehind(one: Position, other: Position): boolean {
    return comparePositions(one, other) * this.direction > 0
  }

  /** Returns false if there are `limit` rows before this position already. */
  accepts(position: Position): boolean {
    const last = this.heap[0]
    return this.heap.length < this.limit || (last !== undefined && this.isBehind(last.position, position))
  }

  /** Adds a row that is accepted. Returns the position of the row that it displaces. */
  add(position: Position, row: Row): Position | undefined {
    const { heap } = this
    const entry = { position, row }
    if (heap.length >= this.limit) {
      const gone = heap[0]?.position
      this.sink(entry)
      return gone
    }
    let at = heap.length
    heap.push(entry)
    while (at > 0) {
      const above = (at - 1) >> 1
      const upper = heap[above]
      if (upper === undefined || !this.isBehind(position, upper.position)) break
      heap[at] = upper
      at = above
    }
    heap[at] = entry
    return undefined
  }

  /** Removes and returns the last row. */
  takeLast(): Entry<Row> | undefined {
    const last = this.heap[0]
    const spare = this.heap.pop()
    if (spare !== undefined && this.heap.length > 0) this.sink(spare)
    return last
  }

  /** Removes and returns all rows, first to last. For short lists: it does not pause. */
  takeAll(): Array<Row> {
    const rows: Array<Row> = []
    for (let entry = this.takeLast(); entry !== undefined; entry = this.takeLast()) rows.push(entry.row)
    return rows.reverse()
  }

  /** Replaces the top by this entry. */
  private sink(entry: Entry<Row>): void {
    const { heap } = this
    let at = 0
    for (;;) {
      let below = 2 * at + 1
      let lower = heap[below]
      const right = heap[below + 1]
      if (lower !== undefined && right !== undefined && this.isBehind(right.position, lower.position)) {
        below++
        lower = right
      }
      if (lower === undefined || !this.isBehind(lower.position, entry.position)) break
      heap[at] = lower
      at = below
    }
    heap[at] = entry
  }
}
