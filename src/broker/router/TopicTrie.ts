// The topic trie. It maps topic filters to values, and finds those that match a topic. Plain code; the RouteTable
// stores its routes here. Filters without wildcards are in a Map. Filters with wildcards are in a compressed trie
// (radix tree) of their levels.
// Invariant: each node below the root has a value or at least two children. So there are at most twice as many nodes as
// filters, even if filters have many levels.
import { invariant } from "../../base/std/invariant.ts"
import { hasWildcard } from "../../mqtt/Topic.ts"

const dollar = 36

/** Filters and topics have to be valid: the decoder has checked them. */
export class TopicTrie<V extends object> {
  private readonly exact = new Map<string, V>()
  private readonly root = new TrieNode<V>("")
  private wildcards = 0
  /** The number of nodes below the root. */
  nodes = 0
  /** The number of nodes that all calls of `match` have visited. */
  visits = 0

  /** The levels of the current topic. */
  private readonly levels = new TopicLevels()

  get size(): number {
    return this.exact.size + this.wildcards
  }

  get(filter: string): V | undefined {
    if (!hasWildcard(filter)) return this.exact.get(filter)
    const node = this.find(filter)
    return endsInHash(filter) ? node?.rest : node?.value
  }

  /** Returns the former value. With `keepsFormer`, only a filter without a value gets the new one. */
  set(filter: string, value: V, keepsFormer = false): V | undefined {
    if (!hasWildcard(filter)) {
      const former = this.exact.get(filter)
      if (former === undefined || !keepsFormer) this.exact.set(filter, value)
      return former
    }
    const node = this.grow(filter)
    const isRest = endsInHash(filter)
    const former = isRest ? node.rest : node.value
    if (former === undefined) this.wildcards++
    else if (keepsFormer) return former
    if (isRest) node.rest = value
    else node.value = value
    return former
  }

  /** Returns false if the filter had no value. Also removes nodes that no other filter needs. */
  delete(filter: string): boolean {
    if (!hasWildcard(filter)) return this.exact.delete(filter)
    const path: Array<TrieNode<V>> = []
    const node = this.find(filter, path)
    if (node === undefined) return false
    if (endsInHash(filter)) {
      if (node.rest === undefined) return false
      node.rest = undefined
    } else {
      if (node.value === undefined) return false
      node.value = undefined
    }
    this.wildcards--
    this.prune(node, path)
    invariant(this.nodes <= 2 * this.wildcards, "the trie has at most two nodes for each filter")
    return true
  }

  /**
   * Appends the value of each filter that matches. Levels are compared character by character [MQTT-4.7.3-4]
   * [MQTT5-4.7.3-4]. It visits only nodes whose levels match the beginning of the topic, about 20 ns each. Allocates
   * nothing.
   */
  match(topic: string, found: Array<V>): void {
    const exact = this.exact.get(topic)
    if (exact !== undefined) found.push(exact)
    if (this.wildcards === 0) return
    const { levels, root } = this
    levels.split(topic)
    if (topic.charCodeAt(0) === dollar) {
      // [MQTT-4.7.2-1] A leading wildcard does not match a topic that begins with "$".
      const node = root.childFor(levels, 0)
      if (node !== undefined) this.walk(node, node.span, found)
    } else {
      this.walk(root, 0, found)
    }
  }

  /** All filters, in no particular order. */
  *filters(): IterableIterator<string> {
    yield* this.exact.keys()
    yield* filtersBelow(this.root, undefined)
  }

  private walk(from: TrieNode<V>, depth: number, found: Array<V>): void {
    const { levels } = this
    let node = from
    for (;;) {
      this.visits++
      // [MQTT-4.7.1-2] "#" also matches the parent level.
      if (node.rest !== undefined) found.push(node.rest)
      if (depth === levels.count) {
        if (node.value !== undefined) found.push(node.value)
        return
      }
      const { plus } = node
      const child = node.childFor(levels, depth)
      if (plus !== undefined && plus.matches(levels, depth)) {
        if (child === undefined) {
          node = plus
          depth += plus.span
          continue
        }
        this.walk(plus, depth + plus.span, found)
      }
      if (child === undefined) return
      node = child
      depth += child.span
    }
  }

  /**
   * Returns the node at which the filter ends, without "#". Adds the nodes above it to `path`, beginning with the root.
   */
  private find(filter: string, path?: Array<TrieNode<V>>): TrieNode<V> | undefined {
    let node = this.root
    const end = endOf(filter)
    for (let start = 0; start <= end;) {
      const next = node.childOf(filter, start, end)
      if (next === undefined || sharedLevels(next.label, filter, start, end) < next.label.length) return undefined
      path?.push(node)
      node = next
      start += next.label.length + 1
    }
    return node
  }

  private grow(filter: string): TrieNode<V> {
    let node = this.root
    const end = endOf(filter)
    for (let start = 0; start <= end;) {
      let next = node.childOf(filter, start, end)
      if (next === undefined) {
        next = new TrieNode<V>(filter.slice(start, end))
        node.add(next)
        this.nodes++
      } else {
        const shared = sharedLevels(next.label, filter, start, end)
        if (shared < next.label.length) next = this.part(node, next, shared)
      }
      node = next
      start += next.label.length + 1
    }
    return node
  }

  /** Inserts a node between two others. Its label is the first `shared` characters of the lower node's label. */
  private part(above: TrieNode<V>, below: TrieNode<V>, shared: number): TrieNode<V> {
    const between = new TrieNode<V>(below.label.slice(0, shared))
    above.replace(below, between)
    below.relabel(below.label.slice(shared + 1))
    between.add(below)
    this.nodes++
    return between
  }

  /** Removes a node that has no value any more, if no other filter needs it. `path` has the nodes above it. */
  private prune(node: TrieNode<V>, path: ReadonlyArray<TrieNode<V>>): void {
    const above = path[path.length - 1]
    if (above === undefined || node.hasValue) return
    if (node.childCount > 0) return this.join(above, node)
    above.remove(node)
    this.nodes--
    const higher = path[path.length - 2]
    if (higher !== undefined) this.join(higher, above)
  }

  /** Merges a node with its only child, if the node has no value. */
  private join(above: TrieNode<V>, node: TrieNode<V>): void {
    if (node.hasValue || node.childCount !== 1) return
    const child = node.anyChild
    if (child === undefined) return
    child.relabel(`${node.label}/${child.label}`)
    above.replace(node, child)
    this.nodes--
  }
}

const endsInHash = (filter: string): boolean => filter.endsWith("#") && (filter.length === 1 || filter.endsWith("/#"))

/** Returns the end of the levels that have nodes, which is before "/#". Returns -1 if there are none. */
const endOf = (filter: string): number => endsInHash(filter) ? filter.length - 2 : filter.length

/** `prefix` is undefined at the root, because an empty text could also be an empty first level. */
function* filtersBelow<V>(node: TrieNode<V>, prefix: string | undefined): IterableIterator<string> {
  if (prefix !== undefined && node.value !== undefined) yield prefix
  const join = prefix === undefined ? "" : prefix + "/"
  if (node.rest !== undefined) yield join + "#"
  if (node.plus !== undefined) yield* filtersBelow(node.plus, join + node.plus.label)
  for (const child of node.children()) yield* filtersBelow(child, join + child.label)
}

// --- nodes -----------------------------------------------------------------------------------------------------------
// One node of the TopicTrie. Its label has one or more levels. It ends where two filters differ or where a filter ends.
// So a filter with a hundred levels is one node, if it shares no level with other filters. One child is kept in a
// field, several are in a hash table with linear probing that is at most three quarters full.
// Invariant: the children of a node differ in their first level.

const plusSign = 43

const smallestTable = 4

class TrieNode<V> {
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
const sharedLevels = (label: string, filter: string, start: number, end: number): number => {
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

// --- the levels of a topic -------------------------------------------------------------------------------------------
// A topic name that is split into levels, for one search in the trie. The TopicTrie has one and fills it again for each
// topic, so matching allocates nothing.
// Invariant: level n is topic[starts[n]..starts[n + 1] - 1).

const slash = 47

/** The seed is secret, so clients cannot choose filters with many levels of the same hash. */
const seed = (Math.random() * 0x40000000) | 0

/** The hash has 30 bits, so that both JavaScript engines keep it as a small integer. */
const hashOf = (text: string, start: number, end: number): number => {
  let hash = seed
  for (let index = start; index < end; index++) {
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  return hash & 0x3fffffff
}

/** An odd number, which is secret like the seed. */
const base = (Math.random() * 0x40000000) << 1 | 1

/** Returns the hash of some levels with one more level at the end. */
const withLevel = (levels: number, level: number): number => (Math.imul(levels, base) + level) | 0

class TopicLevels {
  topic = ""
  count = 0
  starts = new Int32Array(17)
  hashes = new Int32Array(16)
  /** Entry n is the hash of the first n levels. */
  private prefixes = new Int32Array(17)
  /** Entry n is `base` to the power of n. */
  private powers = powersUpTo(16)

  split(topic: string): void {
    this.topic = topic
    let level = 0
    let start = 0
    for (let index = 0; index <= topic.length; index++) {
      if (index < topic.length && topic.charCodeAt(index) !== slash) continue
      if (level === this.hashes.length) this.makeRoom()
      this.starts[level] = start
      const hash = hashOf(topic, start, index)
      this.hashes[level] = hash
      this.prefixes[level + 1] = withLevel(this.prefixes[level] ?? 0, hash)
      level++
      start = index + 1
    }
    this.starts[level] = start
    this.count = level
  }

  /**
   * Returns the hash of the levels from `start` to `end`, without `end`. It takes the same time for any number of
   * levels.
   */
  hashOfRange(start: number, end: number): number {
    const before = Math.imul(this.prefixes[start] ?? 0, this.powers[end - start] ?? 0)
    return ((this.prefixes[end] ?? 0) - before) | 0
  }

  /** Returns how much one level adds to the hash of a range that ends at `end`. */
  hashAt(level: number, end: number): number {
    return Math.imul(this.hashes[level] ?? 0, this.powers[end - 1 - level] ?? 0)
  }

  private makeRoom(): void {
    const room = this.hashes.length * 2
    this.starts = longer(this.starts, room + 1)
    this.hashes = longer(this.hashes, room)
    this.prefixes = longer(this.prefixes, room + 1)
    this.powers = powersUpTo(room)
  }
}

const longer = (numbers: Int32Array, length: number): Int32Array<ArrayBuffer> => {
  const copy = new Int32Array(length)
  copy.set(numbers)
  return copy
}

const powersUpTo = (exponent: number): Int32Array<ArrayBuffer> => {
  const powers = new Int32Array(exponent + 1)
  let power = 1
  for (let n = 0; n <= exponent; n++) {
    powers[n] = power
    power = Math.imul(power, base)
  }
  return powers
}
