// Visits the nodes of a RetainedTree that match a filter, one node a step, depth first. It never enters branches that
// cannot match, and needs memory for one iterator per level.
// Invariant: the tree may change between two steps. Nodes that exist the whole time are visited once, removed nodes are
// not visited, and new nodes may or may not be visited.
import { RetainedNode } from "./RetainedNode.ts"

/** Stands in for a position in the filter. It means that all nodes below match. */
const everything = -1
/** For the first levels under the filter "#": all nodes below match, except "$" topics. */
const allButDollar = -2
const dollar = 36

export class RetainedWalk {
  /** True when no node is left. */
  done = false
  private readonly levels: ReadonlyArray<string>
  /**
   * The remaining work: single nodes, or iterators over siblings. `positions` has the position in the filter for each
   * of them.
   */
  private readonly rest: Array<RetainedNode | MapIterator<RetainedNode>> = []
  private readonly positions: Array<number> = []
  /** The position in the filter for the first levels, if the filter begins with a wildcard. */
  private readonly underWildcard: number

  /** If `filter` is undefined, all nodes match, including "$" topics. */
  constructor(root: RetainedNode, filter: string | undefined) {
    this.levels = filter === undefined ? [] : filter.split("/")
    const first = filter === undefined ? undefined : this.levels[0]
    this.underWildcard = first === "#" ? allButDollar : first === "+" ? 1 : 0
    if (filter === undefined) this.push(root, everything)
    else if (this.underWildcard === 0) this.descend(root)
    else this.pushChildren(root, this.underWildcard)
  }

  /**
   * Returns a matching node, with or without a message. Undefined if this step found none, or none is left (`done`).
   */
  step(): RetainedNode | undefined {
    const top = this.rest.length - 1
    const entry = this.rest[top]
    const position = this.positions[top]
    if (entry === undefined || position === undefined) {
      this.done = true
      return undefined
    }
    if (entry instanceof RetainedNode) {
      this.pop()
      return this.enter(entry, position)
    }
    const next = entry.next()
    if (next.done === true) {
      this.pop()
      return undefined
    }
    return this.enter(next.value, position)
  }

  /** Follows the levels before the first wildcard. Most filters match no retained topic, and their walk ends here. */
  private descend(root: RetainedNode): void {
    let node: RetainedNode | undefined = root
    let position = 0
    for (const level of this.levels) {
      if (node === undefined || level === "+" || level === "#") break
      node = node.child(level)
      position++
    }
    if (node === undefined) this.done = true
    else this.push(node, position)
  }

  private enter(from: RetainedNode, start: number): RetainedNode | undefined {
    let node = from
    let position = start
    if (position === this.underWildcard && position !== 0) {
      // [MQTT-4.7.2-1] A leading wildcard does not match "$" topics.
      if (node.level.charCodeAt(0) === dollar) return undefined
    }
    for (;;) {
      if (position < 0) {
        this.pushChildren(node, everything)
        return node
      }
      const level = this.levels[position]
      if (level === undefined) return node
      if (level === "#") { // [MQTT-4.7.1-2] matches this level and all below it
        position = everything
        continue
      }
      if (level === "+") {
        this.pushChildren(node, position + 1)
        return undefined
      }
      const child = node.child(level)
      if (child === undefined) return undefined
      node = child
      position++
    }
  }

  private pushChildren(node: RetainedNode, position: number): void {
    if (node.children !== undefined) {
      this.rest.push(node.children.values())
      this.positions.push(position)
    } else if (node.only !== undefined) {
      this.push(node.only, position)
    }
  }

  private push(entry: RetainedNode, position: number): void {
    this.rest.push(entry)
    this.positions.push(position)
  }

  private pop(): void {
    this.rest.pop()
    this.positions.pop()
  }
}
