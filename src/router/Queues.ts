// The queues of shared groups, as the router and the cluster see them. session/groups/ implements these interfaces. A
// group has a queue on a node only while it needs one. Keys are those of groupKey.ts.
import type { Message } from "../mqtt/Message.ts"
import type { Search } from "./GroupElsewhere.ts"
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
  open: () => undefined,
  keep: () => {},
  entrance: () => undefined,
  keys: () => [],
  joined: () => {},
  left: () => {}
}
