// The changes of one session's queue that are in the log, and perhaps not in its chunks. Plain state of the Tail.
// Invariant: a delivery in `added` that is not finished replaces one in a chunk. Any other delivery of a chunk counts
// unless a range in `finished` has it. So it does no harm if the chunks have some of these changes already.
import { firstWhere } from "../../base/std/SortedMap.ts"
import type { LogRecord } from "./LogRecord.ts"

export interface LoggedDelivery {
  readonly record: LogRecord
  /** The exchange that replaces the one in the record; -1 = none. */
  exchange: number
  /** The record of a shared message, if the log has it. */
  readonly message: LogRecord | undefined
}

interface Finished {
  from: number
  to: number
}

export class PendingQueue {
  /** The sequences of new deliveries, ascending. `added` has them at the same index, or null if they are finished. */
  private sequences: Array<number> = []
  private added: Array<LoggedDelivery | null> = []
  /** Ascending and apart. A client that acknowledges in order has one range: its position. */
  private readonly finished: Array<Finished> = []
  /** New exchanges of deliveries in chunks, by sequence. */
  private readonly exchanges = new Map<number, number>()

  /** The deliveries that were added since the last checkpoint began, and those of chunks that have ended since. */
  private grown = 0
  private shrunk = 0

  /** A full queue drops about as much as it gets. A checkpoint would rewrite both its ends, and free nothing. */
  get isShrinking(): boolean {
    return this.shrunk > 2 * this.grown
  }

  beginCheckpoint(): void {
    this.grown = this.shrunk = 0
  }

  get isEmpty(): boolean {
    return this.sequences.length === 0 && this.finished.length === 0 && this.exchanges.size === 0
  }

  add(record: LogRecord, message: LogRecord | undefined): void {
    const { added, sequences } = this
    const sequence = record.b
    const delivery = { record, exchange: -1, message }
    this.grown++
    if (this.exchanges.size > 0) this.exchanges.delete(sequence)
    const at = this.indexFrom(sequence)
    if (at === sequences.length || sequences[at] === sequence) {
      sequences[at] = sequence
      added[at] = delivery
    } else {
      sequences.splice(at, 0, sequence)
      added.splice(at, 0, delivery)
    }
  }

  setExchange(sequence: number, exchange: number): void {
    const at = this.indexFrom(sequence)
    const delivery = this.sequences[at] === sequence ? this.added[at] : undefined
    if (delivery === undefined) this.exchanges.set(sequence, exchange)
    else if (delivery !== null) delivery.exchange = exchange
  }

  finish(from: number, to: number): void {
    const start = this.indexFrom(from)
    const end = this.indexFrom(to + 1)
    this.added.fill(null, start, end)
    this.finishStored(from, to)
    this.grown = Math.max(0, this.grown - (end - start))
    this.shrunk += to - from + 1 - (end - start)
  }

  /** Ends only the deliveries in chunks. */
  finishStored(from: number, to: number): void {
    const { finished } = this
    this.forgetExchanges(from, to)
    const start = firstWhere(finished, (range) => range.to >= from - 1)
    const range = finished[start]
    if (range === undefined || range.from > to + 1) return void finished.splice(start, 0, { from, to })
    const end = firstWhere(finished, (other) => other.from > to + 1)
    range.from = Math.min(range.from, from)
    range.to = Math.max(finished[end - 1]?.to ?? to, to)
    if (end > start + 1) finished.splice(start + 1, end - start - 1)
  }

  /** True if no delivery that a chunk has in this range counts any more. */
  hasFinished(from: number, to: number): boolean {
    const range = this.finished[firstWhere(this.finished, (one) => one.to >= from)]
    return range !== undefined && range.from <= from && to <= range.to
  }

  /** Applies the changes from `from` to `to` to deliveries of chunks, which may reach beyond this range. */
  applyTo(stored: ReadonlyArray<LogRecord>, from: number, to: number): Array<LoggedDelivery> {
    const { added, exchanges, finished, sequences } = this
    const result: Array<LoggedDelivery> = []
    let next = this.indexFrom(from)
    const end = this.indexFrom(to + 1)
    const addUpTo = (sequence: number): void => {
      for (; next < end && (sequences[next] ?? Infinity) <= sequence; next++) {
        const delivery = added[next]
        if (delivery !== null && delivery !== undefined) result.push(delivery)
      }
    }
    let range = firstWhere(finished, (one) => one.to >= from)
    for (const record of stored) {
      const sequence = record.b
      addUpTo(sequence)
      const isInside = from <= sequence && sequence <= to
      if (isInside) {
        while ((finished[range]?.to ?? Infinity) < sequence) range++
        if (sequences[next - 1] === sequence || (finished[range]?.from ?? Infinity) <= sequence) continue
      }
      result.push({ record, exchange: isInside ? exchanges.get(sequence) ?? -1 : -1, message: undefined })
    }
    addUpTo(Infinity)
    return result
  }

  /** Calls `take` for the new deliveries from `from` on, until it returns false. Returns the last sequence passed. */
  eachAdded(from: number, take: (delivery: LoggedDelivery) => boolean): number | undefined {
    const { added, sequences } = this
    for (let at = this.indexFrom(from); at < added.length; at++) {
      const delivery = added[at]
      if (delivery !== null && delivery !== undefined && !take(delivery)) return sequences[at]
    }
    return undefined
  }

  /**
   * The next range of sequences with changes, from `from` on. It ends before the first new delivery if older ones have
   * changed, because a long queue changes at both ends and not between them.
   */
  nextChanges(from: number): { readonly from: number; readonly to: number } | undefined {
    const firstAdded = this.sequences[this.indexFrom(from)] ?? Infinity
    let low = Infinity
    let high = -Infinity
    const include = (first: number, last: number): void => {
      if (last < from || first >= firstAdded) return
      low = Math.min(low, Math.max(first, from))
      high = Math.max(high, last)
    }
    for (const range of this.finished) include(range.from, range.to)
    for (const sequence of this.exchanges.keys()) include(sequence, sequence)
    if (low < Infinity) return { from: low, to: high }
    return firstAdded === Infinity ? undefined : { from: firstAdded, to: this.highest }
  }

  /** The highest sequence with a change. */
  get highest(): number {
    let highest = Math.max(this.sequences.at(-1) ?? 0, this.finished.at(-1)?.to ?? 0)
    for (const sequence of this.exchanges.keys()) highest = Math.max(highest, sequence)
    return highest
  }

  /** The chunks now have the changes in this range. */
  forget(from: number, to: number): void {
    const start = this.indexFrom(from)
    const count = this.indexFrom(to + 1) - start
    this.sequences = this.sequences.toSpliced(start, count)
    this.added = this.added.toSpliced(start, count)
    this.forgetExchanges(from, to)
    const first = firstWhere(this.finished, (range) => range.to >= from)
    const met = this.finished.splice(first, firstWhere(this.finished, (range) => range.from > to) - first)
    const [before, after] = [met[0], met.at(-1)]
    if (after !== undefined && after.to > to) this.finished.splice(first, 0, { from: to + 1, to: after.to })
    if (before !== undefined && before.from < from) this.finished.splice(first, 0, { from: before.from, to: from - 1 })
  }

  private forgetExchanges(from: number, to: number): void {
    const { exchanges } = this
    if (to - from < exchanges.size) { for (let sequence = from; sequence <= to; sequence++) exchanges.delete(sequence) }
    else for (const sequence of exchanges.keys()) if (from <= sequence && sequence <= to) exchanges.delete(sequence)
  }

  /** The index of the first new delivery with this sequence or a higher one. */
  private indexFrom(sequence: number): number {
    const { sequences } = this
    let low = sequence > (sequences[sequences.length - 1] ?? -1) ? sequences.length : 0
    for (let high = sequences.length; low < high;) {
      const middle = (low + high) >>> 1
      if ((sequences[middle] ?? Infinity) < sequence) low = middle + 1
      else high = middle
    }
    return low
  }
}
