// One node of the TopicTrie. Its label has one or more levels. It ends where two filters differ or where a filter ends.
// So a filter with a hundred levels is one node, if it shares no level with other filters. One child is kept in a
// field, several are in a hash table with linear probing that is at most three quarters full. Invariant: the children
// of a node differ in their first level.
import { hashOf, slash, type TopicLevels, withLevel } from "./TopicLevels.ts"

const plusSign = 43

const smallestTable = 4

export class TrieNode<V> {
  /** One or more levels as they are written, such as "a" or "+/b/+". */
  label = ""
  /** The number of levels in the label. */
  span = 0
  /** The hash of the first level. */
  hash = 0
  /** The hash of the whole label, in which "+" counts as 0. */
  private whole = 0
  /** The positions of the levels that are "+". */
  private pluses = noPluses
  /** The value of the filter that ends here. */
  value: V | undefined = undefined
  /** The value of the filter that ends here with "/#". */
  rest: V | undefined = undefined
  /** The child whose label begins with "+". */
  plus: TrieNode<V> | undefined = undefined
  private only: TrieNode<V> | undefined = undefined
  private slots: Array<TrieNode<V> | undefined> | undefined = undefined
  private count = 0

  constructor(label: string) {
    this.relabel(label)
  }

  relabel(label: string): void {
    const { all, first, pluses, span } = measure(label)
    this.label = label
    this.span = span
    this.hash = first
    this.whole = all
    this.pluses = pluses
  }

  get hasValue(): boolean {
    return this.value !== undefined || this.rest !== undefined
  }

  /** The number of children, including the one for "+". */
  get childCount(): number {
    return this.plus === undefined ? this.count : this.count + 1
  }

  /** Returns one of the children, or undefined if there is none. */
  get anyChild(): TrieNode<V> | undefined {
    return this.plus ?? this.only ?? this.slots?.find((node) => node !== undefined)
  }

  /**
   * Returns true if the levels of the topic from `depth` on begin with the label. The hash excludes almost every label
   * that does not match.
   */
  matches(levels: TopicLevels, depth: number): boolean {
    const { pluses } = this
    const end = depth + this.span
    if (end > levels.count) return false
    if (this.span > pluses.length) {
      let hash = levels.hashOfRange(depth, end)
      for (let index = 0; index < pluses.length; index++) hash -= levels.hashAt(depth + (pluses[index] ?? 0), end)
      if ((hash | 0) !== this.whole) return false
    }
    return this.matchesText(levels, depth)
  }

  private matchesText({ starts, topic }: TopicLevels, depth: number): boolean {
    const { label, pluses } = this
    let at = starts[depth] ?? 0
    const end = (starts[depth + this.span] ?? 0) - 1
    if (pluses.length === 0) return end - at === label.length && topic.startsWith(label, at)
    for (let index = 0; index < label.length; index++) {
      const char = label.charCodeAt(index)
      if (char === plusSign) {
        at = (starts[depth + 1] ?? 0) - 1
      } else {
        if (at === topic.length || topic.charCodeAt(at) !== char) return false
        at++
        if (char === slash) depth++
      }
    }
    return at === end
  }

  /** Returns the child that matches the topic from `depth` on. The child for "+" is not considered. */
  childFor(levels: TopicLevels, depth: number): TrieNode<V> | undefined {
    const slots = this.slots
    const hash = levels.hashes[depth] ?? 0
    if (slots === undefined) {
      const only = this.only
      return only !== undefined && only.hash === hash && only.matches(levels, depth) ? only : undefined
    }
    const mask = slots.length - 1
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const node = slots[slot]
      if (node === undefined || (node.hash === hash && node.matches(levels, depth))) return node
    }
  }

  /** Returns the child whose first level is the level at filter[start]. This may be the child for "+". */
  childOf(filter: string, start: number, end: number): TrieNode<V> | undefined {
    if (filter.charCodeAt(start) === plusSign) return this.plus
    const slots = this.slots
    const only = this.only
    if (slots === undefined) {
      return only !== undefined && sharedLevels(only.label, filter, start, end) >= 0 ? only : undefined
    }
    const next = filter.indexOf("/", start)
    const hash = hashOf(filter, start, next < 0 || next > end ? end : next)
    const mask = slots.length - 1
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const node = slots[slot]
      if (node === undefined || (node.hash === hash && sharedLevels(node.label, filter, start, end) >= 0)) return node
    }
  }

  /** Adds a child. No other child may have the same first level. */
  add(node: TrieNode<V>): void {
    if (node.label.charCodeAt(0) === plusSign) {
      this.plus = node
      return
    }
    const slots = this.slots
    this.count++
    if (slots === undefined) {
      const only = this.only
      if (only === undefined) {
        this.only = node
        return
      }
      const table = emptyTable<V>(smallestTable)
      insert(table, only)
      insert(table, node)
      this.only = undefined
      this.slots = table
      return
    }
    if (this.count * 4 > slots.length * 3) this.slots = moved(slots, slots.length * 2)
    insert(this.slots ?? slots, node)
  }

  /** Removes a child, which has to exist. */
  remove(node: TrieNode<V>): void {
    if (this.plus === node) {
      this.plus = undefined
      return
    }
    const slots = this.slots
    this.count--
    if (slots === undefined) {
      this.only = undefined
      return
    }
    if (this.count === 1) {
      this.only = slots.find((other) => other !== undefined && other !== node)
      this.slots = undefined
      return
    }
    const mask = slots.length - 1
    let hole = slotOf(slots, node)
    // A search stops at an empty slot. So later nodes move forward into the hole where they can.
    for (let slot = (hole + 1) & mask;; slot = (slot + 1) & mask) {
      const next = slots[slot]
      if (next === undefined) break
      if (((slot - next.hash) & mask) >= ((slot - hole) & mask)) {
        slots[hole] = next
        hole = slot
      }
    }
    slots[hole] = undefined
    if (slots.length > smallestTable && this.count * 8 < slots.length) this.slots = moved(slots, slots.length / 2)
  }

  /** Replaces a child by another node with the same first level. */
  replace(node: TrieNode<V>, by: TrieNode<V>): void {
    if (this.plus === node) this.plus = by
    else if (this.slots === undefined) this.only = by
    else this.slots[slotOf(this.slots, node)] = by
  }

  /** The children without the one for "+". */
  *children(): IterableIterator<TrieNode<V>> {
    if (this.only !== undefined) yield this.only
    if (this.slots === undefined) return
    for (const node of this.slots) if (node !== undefined) yield node
  }
}

/**
 * Compares the label with filter[start..end), level by level. Returns the number of characters in their common levels,
 * or -1 if the first levels differ.
 */
export const sharedLevels = (label: string, filter: string, start: number, end: number): number => {
  let shared = -1
  for (let at = 0;; at++) {
    const labelEnds = at === label.length
    const filterEnds = start + at === end
    const char = labelEnds ? slash : label.charCodeAt(at)
    if (char !== (filterEnds ? slash : filter.charCodeAt(start + at))) return shared
    if (char === slash) shared = at
    if (labelEnds || filterEnds) return shared
  }
}

/** Labels with no "+" or only one share these lists, because most labels are like this. */
const noPluses: ReadonlyArray<number> = []
const onePlus = Array.from({ length: 16 }, (_, level): ReadonlyArray<number> => [level])

const measure = (label: string) => {
  let all = 0
  let first = 0
  let span = 0
  let pluses: Array<number> | undefined
  for (let start = 0; start <= label.length;) {
    const next = label.indexOf("/", start)
    const end = next < 0 ? label.length : next
    const isPlus = label.charCodeAt(start) === plusSign
    const hash = isPlus ? 0 : hashOf(label, start, end)
    all = withLevel(all, hash)
    if (start === 0) first = hash
    if (isPlus) (pluses ??= []).push(span)
    span++
    start = end + 1
  }
  const one = pluses?.length === 1 ? onePlus[pluses[0] ?? 0] : undefined
  return { all, first, span, pluses: one ?? pluses ?? noPluses }
}

/**
 * The array is filled with `push`, because an array that is made with a large length may be sparse and many times
 * slower.
 */
const emptyTable = <V>(length: number): Array<TrieNode<V> | undefined> => {
  const table: Array<TrieNode<V> | undefined> = []
  for (let slot = 0; slot < length; slot++) table.push(undefined)
  return table
}

const insert = <V>(table: Array<TrieNode<V> | undefined>, node: TrieNode<V>): void => {
  const mask = table.length - 1
  let slot = node.hash & mask
  while (table[slot] !== undefined) slot = (slot + 1) & mask
  table[slot] = node
}

const slotOf = <V>(table: ReadonlyArray<TrieNode<V> | undefined>, node: TrieNode<V>): number => {
  const mask = table.length - 1
  let slot = node.hash & mask
  while (table[slot] !== node) slot = (slot + 1) & mask
  return slot
}

const moved = <V>(
  slots: ReadonlyArray<TrieNode<V> | undefined>,
  length: number
): Array<TrieNode<V> | undefined> => {
  const table = emptyTable<V>(length)
  for (const node of slots) if (node !== undefined) insert(table, node)
  return table
}
