// One level of the retained topics, with its message and the levels below it. Only RetainedTree changes it. A
// node keeps a single child in a field, and several children in a Map. A Map is never turned back into a field, so its
// iterators stay valid.
import { noOwner, type Owner } from "../ledger/Owner.ts"
import type { Message } from "../mqtt/Message.ts"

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
    return this.message === undefined && this.only === undefined &&
      (this.children === undefined || this.children.size === 0)
  }
}
