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

/**
 * How far the search for a member that accepts a message has come. "awaited": it runs, and has passed an absent member.
 * "over": no connected member accepts the message.
 */
export type Search = "new" | "running" | "awaited" | "over"

/** The member that a node needs to get a waiting message. */
export type Taker = "any" | "connected" | "accepting"

/** The queue of a group calls this interface. Keys are those of groupKey.ts. */
export interface OtherMembers {
  count(key: string): MemberCounts
  /** The sum of the parts of their limits that the members bring to this group. */
  shares(key: string): number
  /** False while a node is out of reach. It may have members that `count` does not know. */
  readonly areKnown: boolean
  /** Returns true if `shared.strategy` ties the message to another node, although members are connected here. */
  claims(key: string, message: Message, connectedHere: number): boolean
  /** Gives the message to another node. Returns false if none has room. The queue is woken when one has. */
  give(key: string, message: Message, taker: Taker): boolean
  /** Sends a refused message to the first or the next node with a connected member. False: none is left. */
  search(key: string, message: Message, isNew: boolean, isAwaited: boolean): boolean
  /** Gives a refused message to a node with an absent member. False: there is none. */
  passOn(key: string, message: Message): boolean
  /** True if there may be a member that neither `search` nor `passOn` reaches. */
  mayHaveAbsent(key: string): boolean
  /** True if the link to a node with a member is full. */
  isCongested(key: string): boolean
  announceBusy(key: string, isBusy: boolean): void
  /** `Queue.isBacklog` has changed, or the queue has ended. */
  queueChanged(key: string): void
}

export const noOtherMembers: OtherMembers = {
  count: () => noMembers,
  shares: () => 0,
  areKnown: true,
  claims: () => false,
  give: () => false,
  search: () => false,
  passOn: () => false,
  mayHaveAbsent: () => false,
  isCongested: () => false,
  announceBusy: () => {},
  queueChanged: () => {}
}
