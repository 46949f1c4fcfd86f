// The retained messages of a node as a trie of topic levels, so that a wildcard subscription visits only branches that
// can match. Pure. The Retainer owns it; other code only reads.
// Invariant: each node has a message, or one of the nodes below it has one. `size`, `payloadBytes`, `expiring` and
// the tallies are the sums over all messages in the tree.
import { messageOwner, noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import { type Message, wholeSize } from "../../mqtt/Message.ts"
import { overheadOf, RetainedTallies } from "./RetainedTallies.ts"

export class RetainedTree {
  /** Number of messages, including expired ones that `sweep` has not removed yet. */
  size = 0
  payloadBytes = 0
  readonly tallies: RetainedTallies
  expiring = 0
  /** Number of nodes below the root. */
  nodes = 0
  readonly root = new RetainedNode("")
  private readonly clock: () => number
  /** Numbers the messages in the order of `set`. A tree made by `salvage` continues these numbers. */
  sequence: number
  private sweepWalk: RetainedWalk | undefined = undefined

  /** `clock` returns milliseconds since the epoch. A coarse clock is enough. */
  constructor(clock: () => number, tallies = new RetainedTallies(), sequence = 0) {
    this.tallies = tallies
    this.clock = clock
    this.sequence = sequence
  }

  /** Retains a message and returns the one that it replaces. `expiresAt` is in milliseconds, 0 = never. */
  set(message: Message, expiresAt: number = message.expiresAt): Message | undefined {
    const node = this.grow(message.topic)
    const replaced = node.message
    const owner = replaced?.origin === message.origin ? node.owner : messageOwner(message)
    if (replaced !== undefined) this.subtract(node, replaced)
    message.sequence = ++this.sequence
    this.put(node, message, expiresAt, owner)
    return replaced
  }

  /** Returns the deleted message, or undefined if there was none. */
  delete(topic: string): Message | undefined {
    const path: Array<RetainedNode> = []
    const node = this.find(topic, path)
    const message = node?.message
    if (node === undefined || message === undefined) return undefined
    this.subtract(node, message)
    node.message = undefined
    node.owner = noOwner
    node.expiresAt = 0
    for (let depth = path.length - 1; depth > 0; depth--) {
      const child = path[depth]
      if (child === undefined || !child.isEmpty) break
      path[depth - 1]?.remove(child)
      this.nodes--
    }
    return message
  }

  /** Undefined if there is no message or it has expired. */
  get(topic: string): Message | undefined {
    const node = this.find(topic)
    if (node?.message === undefined || this.isDue(node)) return undefined
    return node.message
  }

  /** Has the message that `set` would replace, also an expired one. */
  held(topic: string): Pick<RetainedNode, "message" | "owner"> | undefined {
    return this.find(topic)
  }

  *topics(): Iterable<string> {
    const walk = new RetainedWalk(this.root, undefined)
    while (!walk.done) {
      const topic = walk.step()?.message?.topic
      if (topic !== undefined) yield topic
    }
  }

  /**
   * Returns the matching messages one at a time. RetainedCursor says what happens if the tree changes in the meantime.
   */
  cursor(filter: string): RetainedCursor {
    return new RetainedCursor(this.root, filter, this.sequence, this.clock)
  }

  /** Looks only at the first level. That spares most new subscriptions a cursor. */
  mayMatch(filter: string): boolean {
    if (this.root.childCount === 0) return false
    const end = filter.indexOf("/")
    const first = end < 0 ? filter : filter.slice(0, end)
    return first === "+" || first === "#" || this.root.child(first) !== undefined
  }

  /**
   * Checks up to `steps` nodes after the last sweep's position, and deletes expired messages. Returns true at the end
   * of the tree.
   */
  sweep(steps: number, onExpired: (message: Message) => void, isKept?: (message: Message) => boolean): boolean {
    const walk = this.sweepWalk ??= new RetainedWalk(this.root, undefined)
    for (let step = 0; step < steps; step++) {
      const node = walk.step()
      if (node === undefined) {
        if (!walk.done) continue
        this.sweepWalk = undefined
        return true
      }
      const message = node.message
      if (message === undefined || !this.isDue(node) || isKept?.(message) === true) continue
      this.delete(message.topic)
      onExpired(message)
    }
    return false
  }

  /** Asks again when each message expires that has an expiry. */
  postpone(expiryOf: (message: Message) => number): void {
    for (const walk = new RetainedWalk(this.root, undefined); this.expiring > 0 && !walk.done;) {
      const node = walk.step()
      if (node?.message === undefined || node.expiresAt === 0) continue
      node.expiresAt = Math.max(node.expiresAt, expiryOf(node.message))
    }
  }

  /**
   * Builds a valid tree from the readable messages of this damaged one, with new sums. Cursors of this tree are not
   * changed.
   */
  salvage(): RetainedTree {
    this.tallies.clear()
    const tree = new RetainedTree(this.clock, this.tallies, this.sequence)
    const walk = new RetainedWalk(this.root, undefined)
    for (let failures = 0; !walk.done && failures < 100;) {
      try {
        const node = walk.step()
        const message = node?.message
        if (node === undefined || message === undefined) continue
        // The payload is read first, because an unreadable message may have caused the damage.
        if (message.payloadLength > 0) tree.put(tree.grow(message.topic), message, node.expiresAt, node.owner)
      } catch {
        failures++
      }
    }
    return tree
  }

  private put(node: RetainedNode, message: Message, expiresAt: number, owner: Owner): void {
    node.owner = owner
    node.message = message
    node.expiresAt = expiresAt
    this.size++
    this.payloadBytes += message.payloadLength
    this.tallies.add(owner, 1, wholeSize(message), overheadOf(message.topicName))
    if (expiresAt !== 0) this.expiring++
  }

  private subtract(node: RetainedNode, message: Message): void {
    this.size--
    this.payloadBytes -= message.payloadLength
    this.tallies.add(node.owner, -1, wholeSize(message), overheadOf(message.topicName))
    if (node.expiresAt !== 0) this.expiring--
  }

  private isDue(node: RetainedNode): boolean {
    return node.expiresAt !== 0 && node.expiresAt <= this.clock()
  }

  private find(topic: string, path?: Array<RetainedNode>): RetainedNode | undefined {
    let node = this.root
    path?.push(node)
    for (let start = 0;;) {
      const slash = topic.indexOf("/", start)
      const child = node.child(topic.slice(start, slash < 0 ? topic.length : slash))
      if (child === undefined) return undefined
      path?.push(child)
      if (slash < 0) return child
      node = child
      start = slash + 1
    }
  }

  private grow(topic: string): RetainedNode {
    let node = this.root
    for (let start = 0;;) {
      const slash = topic.indexOf("/", start)
      const level = topic.slice(start, slash < 0 ? topic.length : slash)
      let child = node.child(level)
      if (child === undefined) {
        child = new RetainedNode(level)
        node.add(child)
        this.nodes++
      }
      if (slash < 0) return child
      node = child
      start = slash + 1
    }
  }
}

/**
 * One level of the retained topics, with its message and the levels below it. Only RetainedTree changes it. A node
 * keeps a single child in a field, and several children in a Map. A Map is never turned back into a field, so its
 * iterators stay valid.
 */
export class RetainedNode {
  readonly level: string
  message: Message | undefined = undefined
  /** The ledger charges the message to this owner. */
  owner: Owner = noOwner
  /** When the message expires, in milliseconds since the epoch; 0 = never. */
  expiresAt = 0
  only: RetainedNode | undefined = undefined
  children: Map<string, RetainedNode> | undefined = undefined

  constructor(level: string) {
    this.level = level
  }

  child(level: string): RetainedNode | undefined {
    const children = this.children
    if (children !== undefined) return children.get(level)
    const only = this.only
    return only !== undefined && only.level === level ? only : undefined
  }

  get childCount(): number {
    return this.children?.size ?? (this.only === undefined ? 0 : 1)
  }

  /** The names of the children. */
  levels(): Iterable<string> {
    return this.children?.keys() ?? (this.only === undefined ? [] : [this.only.level])
  }

  /** The level must not exist yet. */
  add(node: RetainedNode): void {
    if (this.children !== undefined) {
      this.children.set(node.level, node)
    } else if (this.only === undefined) {
      this.only = node
    } else {
      this.children = new Map([[this.only.level, this.only], [node.level, node]])
      this.only = undefined
    }
  }

  remove(node: RetainedNode): void {
    if (this.children !== undefined) this.children.delete(node.level)
    else this.only = undefined
  }

  get isEmpty(): boolean {
    return this.message === undefined && this.childCount === 0
  }
}

/** The part of a cursor that a session uses. */
export type RetainedReading = Pick<RetainedCursor, "done" | "next">

export const nothingRetained: RetainedReading = { done: true, next: () => undefined }

/**
 * Returns the retained messages that match a filter, one at a time, for a new subscription.
 * A message that stays retained while the cursor is in use is returned exactly once. A message stored after
 * the cursor was created is never returned, because the subscription delivers it. Expired messages are not returned.
 */
export class RetainedCursor {
  private readonly walk: RetainedWalk
  private readonly newest: number
  private readonly clock: () => number

  /** Use RetainedTree.cursor to create one. */
  constructor(root: RetainedNode, filter: string, newest: number, clock: () => number) {
    this.walk = new RetainedWalk(root, filter)
    this.newest = newest
    this.clock = clock
  }

  get done(): boolean {
    return this.walk.done
  }

  /**
   * Returns the next message. Undefined means that none is left (`done`), or that `maximumSteps` nodes had no message:
   * then continue in another turn. A filter such as "+/+/x" may visit many nodes before it finds a message, about 50 ns
   * each.
   */
  next(maximumSteps = Infinity): Message | undefined {
    const walk = this.walk
    for (let step = 0; step < maximumSteps; step++) {
      const node = walk.step()
      if (node === undefined) {
        if (walk.done) return undefined
        continue
      }
      const message = node.message
      if (message === undefined || message.sequence > this.newest) continue
      // [MQTT5-3.3.2-5]
      if (node.expiresAt !== 0 && node.expiresAt <= this.clock()) continue
      return message
    }
    return undefined
  }
}

/** Stands in for a position in the filter. It means that all nodes below match. */
const everything = -1
/** For the first levels under the filter "#": all nodes below match, except "$" topics. */
const allButDollar = -2
const dollar = 36

/**
 * Visits the nodes of a RetainedTree that match a filter, one node a step, depth first. It never enters branches that
 * cannot match, and needs memory for one iterator per level.
 * The tree may change between two steps. Nodes that exist the whole time are visited once, removed nodes are
 * not visited, and new nodes may or may not be visited.
 */
class RetainedWalk {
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
    const children = node.children?.values() ?? node.only
    if (children !== undefined) this.push(children, position)
  }

  private push(entry: RetainedNode | MapIterator<RetainedNode>, position: number): void {
    this.rest.push(entry)
    this.positions.push(position)
  }

  private pop(): void {
    this.rest.pop()
    this.positions.pop()
  }
}
