// Merges entries that were copied from one peer's stream into another peer's stream. A plain function.
// Invariant: the result is in the order of positions, and has each position once.
import { type Entry, isAfter, type Position } from "./Entry.ts"

export interface Merged {
  readonly entries: Array<Entry | undefined>
  /**
   * Copies that need a new position, because the peer is already past their position or another entry has it. The list
   * also has later copies of the same publisher, to keep that publisher's order.
   */
  readonly late: Array<Entry>
}

/**
 * Both lists are in the order of positions. The peer takes only entries after `reached`. `epoch` is the epoch of new
 * positions.
 */
export const mergeCopies = (
  copies: ReadonlyArray<Entry>,
  among: ReadonlyArray<Entry | undefined>,
  reached: Position,
  epoch: number
): Merged => {
  const entries: Array<Entry | undefined> = []
  const late: Array<Entry> = []
  const latePublishers = new Set<string>()
  let at = 0
  for (const copy of copies) {
    let other = among[at]
    while (other !== undefined && isAfter(copy, other)) {
      entries.push(other)
      other = among[++at]
    }
    const before = entries[entries.length - 1] ?? reached
    const isFree = (other === undefined || isAfter(other, copy)) && isAfter(copy, before)
    if (!isFree || copy.epoch > epoch || !isAfter(copy, reached)) latePublishers.add(copy.publisher)
    if (latePublishers.has(copy.publisher)) late.push(copy)
    else entries.push(copy)
  }
  return { entries: [...entries, ...among.slice(at)], late }
}
