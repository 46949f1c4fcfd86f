// The members of shared groups on other nodes, as a group and its queue here see them. Implemented by the cluster.
import type { Message } from "../mqtt/Message.ts"

/** A group with members on other nodes calls this interface for every message. */
export interface GroupElsewhere {
  /** Returns true if another node gets the message. `RemoteRoutes.publish` then sends it there. */
  takes(message: Message): boolean
}

export interface MemberCounts {
  readonly all: number
  readonly connected: number
  /** The connected members on nodes that have a link. */
  readonly reachable: number
}

export const noMembers: MemberCounts = { all: 0, connected: 0, reachable: 0 }

/** The queue of a group calls this interface. Keys are those of groupKey.ts. */
export interface OtherMembers {
  count(key: string): MemberCounts
  /** False while a node is out of reach. It may have members that `count` does not know. */
  readonly areKnown: boolean
  /** Returns true if `shared.strategy` ties the message to another node, although members are connected here. */
  claims(key: string, message: Message, connectedHere: number): boolean
  /**
   * Gives the message to a node with a connected member, or with `toAny` to a node with any member. Returns false if no
   * such node has room. The queue is woken when one has.
   */
  give(key: string, message: Message, toAny: boolean): boolean
  /** Gives a message that the members here may not read to a node whose members are all away. False: there is none. */
  passOn(key: string, message: Message): boolean
  /** `Queue.isBacklog` has changed, or the queue has ended. */
  queueChanged(key: string): void
}

export const noOtherMembers: OtherMembers = {
  count: () => noMembers,
  areKnown: true,
  claims: () => false,
  give: () => false,
  passOn: () => false,
  queueChanged: () => {}
}
