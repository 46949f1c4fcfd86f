// Shared groups beyond the route table: their queues, their members on other nodes, and the keys that name them.
// session/groups/ implements the queues. A group has a queue on a node only while it needs one.
import { tenantOfTopic } from "../../config/tenantNames.ts"
import type { Message } from "../../mqtt/Message.ts"
import { parseSharedFilter } from "../../mqtt/Topic.ts"
import type { Route, Subscriber } from "./Route.ts"

/** A shared group, as far as it chooses among its members. */
export interface Picker {
  readonly tiesMessages: boolean
  pickConnected(message: Message, accepts?: Accepts): Route | undefined
}

/** Narrows the choice among the connected members. */
export type Accepts = (member: Route, message: Message) => boolean

/** Another node has messages for a group. */
export interface Offer {
  /** The idle member has to accept this message. `head` has its topic and QoS. Null: any idle member will do. */
  readonly first: { readonly head: Message; readonly bytes: number } | null
  /** Gets the number of messages that the node may send. */
  readonly grant: (messages: number) => void
}

export interface Queue {
  /** True if new messages with QoS 1 and 2 go to the store. */
  readonly isStored: boolean
  /** True if messages have waited here while no member was connected. It stays true for a moment after the last one. */
  readonly isBacklog: boolean
  /** True if new messages had better go to another node: the members here have no room, or refuse messages. */
  readonly isBusy: boolean
  /** How many messages another node may fetch. */
  readonly spare: number
  /** True if a new message has to wait behind the others, even if a member is connected. */
  holdsBack(message: Message): boolean
  /** True if other nodes should keep their messages for now. This bounds a queue that moves back and forth. */
  readonly isOverfull: boolean
  /** Takes a message from the queue of another node. No limit drops it. */
  takeOver(message: Message): void
  /** Takes a message that the members on another node do not accept. `isBacklog`: it may have waited there. */
  takeRefused(message: Message, search: Search, isBacklog: boolean): void
  /** Responds to the offer as soon as a member here is idle. */
  whenIdle(node: string, offer: Offer): void
  /** A member has come or gone, or has lost its connection. */
  membersChanged(): void
  wake(): void
}

export interface Queues {
  /** Returns the member that takes a new message. Undefined: it has to wait. */
  memberFor(group: Picker, message: Message): Route | undefined
  get(key: string): Queue | undefined
  /** True if this node has no room for this job of the group, so that its publisher is refused. */
  isFull(key: string, message: Message): boolean
  /** Makes the queue if the group has none. Returns undefined if the group has no member on any node. */
  open(key: string): Queue | undefined
  /** Takes a peer's message for a group without a known member. The queue drops it when no node can have one. */
  keep(key: string, message: Message): void
  /** Its subscriber puts a new message at the end of the queue. Undefined: the group has no member. */
  entrance(key: string): Route | undefined
  keys(): Iterable<string>
  joined(key: string, member: Route): void
  left(key: string, member: Subscriber): void
}

/** For a router without sessions. A group drops a message if no member is connected. */
export const noQueues: Queues = {
  memberFor: (group, message) => group.pickConnected(message),
  get: () => undefined,
  isFull: () => false,
  open: () => undefined,
  keep: () => {},
  entrance: () => undefined,
  keys: () => [],
  joined: () => {},
  left: () => {}
}

// --- members on other nodes ------------------------------------------------------------------------------------------
// The members of shared groups on other nodes, as a group and its queue here see them. Implemented by the cluster.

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

/** The queue of a group calls this interface. Keys come from `groupKey`. */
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
  /** The other nodes refuse the publishers of the group's jobs while its queue here is full. */
  announceFull(key: string, isFull: boolean): void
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
  announceFull: () => {},
  queueChanged: () => {}
}

const localPrefix = "$local/"

/** Names a shared group by one text. Members may write the same group in two ways: "$queue/a" and "$share/$queue/a". */
export const groupKey = (name: string, filter: string, isLocal = false): string =>
  (isLocal ? localPrefix : "") + (name === "$queue" ? `$queue/${filter}` : `$share/${name}/${filter}`)

/** Takes a filter as a client wrote it. Returns undefined if it is not shared. */
export const groupKeyOf = (topicFilter: string): string | undefined => {
  const parsed = topicFilter.startsWith("$") ? parseSharedFilter(topicFilter) : undefined
  return parsed?.group === undefined ? undefined : groupKey(parsed.group, parsed.filter, parsed.local)
}

/** The name of the tenant within whose topics the group's filter lies. */
export const tenantOfGroup = (key: string): string | undefined => tenantOfTopic(parseSharedFilter(key)?.filter ?? "")

/** Other nodes never learn of such a group. */
export const isLocalGroup = (key: string): boolean => key.startsWith(localPrefix)
