// Maps topic filters to values, and finds the values of all filters that match a topic. Plain code; the RouteTable
// stores its routes here. Filters without wildcards are in a Map. Filters with wildcards are in a trie of their levels.
// Invariant: each node below the root has a value or at least two children. So there are at most twice as many nodes as
// filters, even if filters have many levels.
import { invariant } from "../std/invariant.ts"
import { TopicLevels } from "./TopicLevels.ts"
import { sharedLevels, TrieNode } from "./TrieNode.ts"

const dollar = 36

export const isWildcard = (filter: string): boolean => filter.includes("+") || filter.includes("#")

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
    if (!isWildcard(filter)) return this.exact.get(filter)
    const node = this.find(filter)
    return endsInHash(filter) ? node?.rest : node?.value
  }

  /** Replaces the present value, if there is one. */
  set(filter: string, value: V): void {
    if (!isWildcard(filter)) {
      this.exact.set(filter, value)
      return
    }
    const node = this.grow(filter)
    if (endsInHash(filter)) {
      if (node.rest === undefined) this.wildcards++
      node.rest = value
    } else {
      if (node.value === undefined) this.wildcards++
      node.value = value
    }
  }

  /** Returns false if the filter had no value. Also removes nodes that no other filter needs. */
  delete(filter: string): boolean {
    if (!isWildcard(filter)) return this.exact.delete(filter)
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
