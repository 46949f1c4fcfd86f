// The retained messages of a node as a tree of topic levels, so that a wildcard subscription visits only branches that
// can match. Pure. The Retainer owns it; other code only reads.
// Invariant: each node has a message, or one of the nodes below it has one. `size`, `payloadBytes`, `expiring` and
// the tallies are the sums over all messages in the tree.
import { messageOwner } from "../ledger/messageOwner.ts"
import { noOwner, type Owner } from "../ledger/Owner.ts"
import type { Message } from "../mqtt/Message.ts"
import { RetainedCursor } from "./RetainedCursor.ts"
import { RetainedNode } from "./RetainedNode.ts"
import { overheadOf, retainedSize, RetainedTallies } from "./RetainedTallies.ts"
import { RetainedWalk } from "./RetainedWalk.ts"

export class RetainedTree {
  /** Number of messages, including expired ones that `sweep` has not removed yet. */
  size = 0
  payloadBytes = 0
  readonly tallies: RetainedTallies
  /** Number of messages with an expiry. */
  expiring = 0
  /** Number of nodes below the root. */
  nodes = 0
  readonly root = new RetainedNode("")
  private readonly clock: () => number
  /** Numbers the messages in the order of `set`. A tree made by `salvage` continues these numbers. */
  private sequence: number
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
  sweep(steps: number, onExpired: (message: Message) => void): boolean {
    const walk = this.sweepWalk ??= new RetainedWalk(this.root, undefined)
    for (let step = 0; step < steps; step++) {
      const node = walk.step()
      if (node === undefined) {
        if (!walk.done) continue
        this.sweepWalk = undefined
        return true
      }
      const message = node.message
      if (message === undefined || !this.isDue(node)) continue
      this.delete(message.topic)
      onExpired(message)
    }
    return false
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
    this.tallies.add(owner, 1, retainedSize(message), overheadOf(message.topicName))
    if (expiresAt !== 0) this.expiring++
  }

  private subtract(node: RetainedNode, message: Message): void {
    this.size--
    this.payloadBytes -= message.payloadLength
    this.tallies.add(node.owner, -1, retainedSize(message), overheadOf(message.topicName))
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
