// The queues of shared groups, as the router and the cluster see them. session/groups/ implements these interfaces. A
// group has a queue on a node only while it needs one. Keys are those of groupKey.ts.
import type { Message } from "../mqtt/Message.ts"
import type { Route, Subscriber } from "./Route.ts"

export interface Queue {
  /** Its subscriber puts a message at the end of the queue. */
  readonly route: Route
  /** True if new messages with QoS 1 and 2 go to the store. */
  readonly isStored: boolean
  /** True if messages have waited here while no member was connected. It stays true for a moment after the last one. */
  readonly isBacklog: boolean
  /** True if a new message has to wait behind the others, even if a member is connected. */
  holdsBack(message: Message): boolean
  /** Takes a message from the queue of another node. */
  takeOver(message: Message): void
  /** Takes a message that the members on another node may not read. An absent member keeps it, until one connects. */
  keepForAbsent(message: Message): void
  /** Another node has messages for the group. `grant` gets their allowed number as soon as a member here is idle. */
  whenIdle(node: string, grant: (messages: number) => void): void
  /** A member has come or gone, or has lost its connection. */
  membersChanged(): void
  wake(): void
}

export interface Queues {
  get(key: string): Queue | undefined
  /** Makes the queue if the group has none. Returns undefined if the group has no member on any node. */
  open(key: string): Queue | undefined
  keys(): Iterable<string>
  joined(key: string, member: Route): void
  left(key: string, member: Subscriber): void
}

/** For a router without sessions. A group drops a message if no member is connected. */
export const noQueues: Queues = {
  get: () => undefined,
  open: () => undefined,
  keys: () => [],
  joined: () => {},
  left: () => {}
}
