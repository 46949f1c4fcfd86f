// The queues of all shared groups, as sessions and the management API see them. GroupQueues.ts implements this
// interface. It stands apart because the queues use the services of sessions, which include them.
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { StoredSession } from "../../../store/Engine.ts"
import type { StoredQueue } from "../../../store/StoredState.ts"
import type { MemberCounts } from "../../router/Queues.ts"
import type { Subscriber } from "../../router/Route.ts"

export interface QueueStatus {
  readonly key: string
  /** The messages that wait, in memory and on disk. */
  readonly subQueues: { readonly size: number; readonly bytes: number; readonly all: ReadonlyArray<StoredQueue> }
  /** The members on all nodes. */
  readonly counts: MemberCounts
  readonly payer: { readonly owner: Owner }
  /** Undefined while a member is connected. */
  readonly absentMillis: number | undefined
  /** How many messages wait because the access rules deny them to all members. */
  readonly withheld: number
  /** The members on this node. */
  readonly members: { readonly all: Iterable<Subscriber> }
  /** Ends the queue with its messages. It raises no alert. */
  discard(): void
  countRemoved(): { readonly removed: number; readonly others: number }
}

export interface Groups {
  readonly size: number
  readonly waiting: number
  get(key: string): QueueStatus | undefined
  values(): Iterable<QueueStatus>

  /** Takes the stored sub-queues by the keys of their groups, once the router has all restored subscriptions. */
  restore(subQueues: ReadonlyMap<string, ReadonlyArray<StoredSession>>): void
  /** The node has joined its cluster. From now on a queue without members ends. */
  begin(): void

  /** The session may have room for messages now, or its client has gone. */
  wakeQueuesOf(session: Subscriber): void
  /** The session may read other messages now. */
  rightsChanged(session: Subscriber): void
  /** See GiveBack.ts. `done` is called when the session has given back everything, which may be at once. */
  takeBack(session: Subscriber, done?: () => void): void
  /** Gives a message that a member does not send back to the group of this filter. False: there is no such group. */
  passOn(message: Message, topicFilter: string): boolean
  /** The session moves to another node. Calls `done` when it has the messages of groups that end here without it. */
  handOver(session: Subscriber, done: () => void): void
  /** This comes before the router knows of the end, so that the client's next session finds no old queue. */
  sessionEnded(session: Subscriber): void
}
