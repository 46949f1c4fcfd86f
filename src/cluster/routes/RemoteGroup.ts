// The number of members that a shared group has on each other node. Plain state of the RemoteTable. SharedPick uses it
// to choose a node. Invariant: a group lists only nodes that have a member or a backlog.
import type { SharedGroup } from "../../router/SharedGroup.ts"
import { connectedOf, membersOf } from "./routeKey.ts"

export interface NodeMembers {
  readonly node: number
  /** The number of connected members. Above 16 it is not exact. */
  connected: number
  all: number
  state: number
  marked: boolean
  /** SharedPick uses this to take turns. */
  turn: number
}

export class RemoteGroup {
  readonly key: string
  readonly filter: string
  readonly nodes: Array<NodeMembers> = []
  /** The members of this node. Undefined: there are none. */
  local: SharedGroup | undefined = undefined
  /** Like `turn`, for the members of this node. */
  readonly ownTurn = { turn: 0 }
  /** The node that SharedPick prefers with the strategy "sticky". -1: this node. */
  favourite: number | undefined = undefined

  constructor(key: string, filter: string) {
    this.key = key
    this.filter = filter
  }

  get isEmpty(): boolean {
    return this.nodes.length === 0
  }

  has(node: number): boolean {
    return this.nodes.some((one) => one.node === node)
  }

  isMarked(node: number): boolean {
    return this.nodes.some((one) => one.node === node && one.marked)
  }

  unmark(node: number): void {
    for (const one of this.nodes) if (one.node === node) one.marked = false
  }

  /** Returns the former state. */
  set(node: number, state: number, marked: boolean): number {
    const position = this.nodes.findIndex((one) => one.node === node)
    const known = this.nodes[position]
    const before = known?.state ?? 0
    if (state === 0) {
      if (known !== undefined) this.nodes.splice(position, 1)
      if (this.favourite === node) this.favourite = undefined
    } else if (known !== undefined) {
      known.connected = connectedOf(state)
      known.all = membersOf(state)
      known.state = state
      known.marked = marked
    } else {
      this.nodes.push({ node, connected: connectedOf(state), all: membersOf(state), state, marked, turn: 0 })
    }
    return before
  }
}
