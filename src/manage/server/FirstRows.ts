// Keeps the first rows of a sorted list, although the rows arrive in any order. It is a heap with the last kept row on
// top. So rejecting a later row costs one comparison. Pure.
// Invariant: it holds at most `limit` rows.
import { BinaryHeap } from "../../std/BinaryHeap.ts"
import { comparePositions, type Position } from "../pages.ts"

interface RankedRow<Row> {
  position: Position
  row: Row
  heapIndex: number | undefined
}

export class FirstRows<Row> {
  private readonly heap = new BinaryHeap<RankedRow<Row>>((one, other) => this.isBehind(one.position, other.position), {
    get: (ranked) => ranked.heapIndex,
    set: (ranked, index) => ranked.heapIndex = index,
    delete: (ranked) => ranked.heapIndex = undefined
  })
  private size = 0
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
    const last = this.heap.first
    return this.size < this.limit || (last !== undefined && this.isBehind(last.position, position))
  }

  /** Adds a row that is accepted. Returns the position of the row that it displaces. */
  add(position: Position, row: Row): Position | undefined {
    const last = this.heap.first
    if (last === undefined || this.size < this.limit) {
      this.heap.update({ position, row, heapIndex: undefined })
      this.size++
      return undefined
    }
    const gone = last.position
    last.position = position
    last.row = row
    this.heap.update(last)
    return gone
  }

  /** Removes and returns the last row. */
  takeLast(): RankedRow<Row> | undefined {
    const last = this.heap.first
    if (last === undefined) return undefined
    this.heap.delete(last)
    this.size--
    return last
  }

  /** Removes and returns all rows, first to last. For short lists: it does not pause. */
  takeAll(): Array<Row> {
    const rows: Array<Row> = []
    for (let entry = this.takeLast(); entry !== undefined; entry = this.takeLast()) rows.push(entry.row)
    return rows.reverse()
  }
}
