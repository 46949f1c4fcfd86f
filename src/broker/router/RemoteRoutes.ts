// The subscribers on other nodes, as the router sees them. The interface is declared here and implemented by the
// cluster; a node without a cluster has `noRemoteRoutes`. The router reports each change of this node's
// filters and shared groups by `changed`, `groupChanged` or `replaced`.
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import type { Waiter } from "../../store/Journal.ts"
import { noOtherMembers, type OtherMembers } from "./Queues.ts"
import type { SharedGroup } from "./SharedGroup.ts"
import type { Subscription } from "./Subscription.ts"

/** The strongest delivery guarantee that the subscriptions of a filter need. Shared subscriptions do not count. */
export const RouteLevel = {
  /** QoS 0 only: a message may get lost on its way. */
  QoS0: 1,
  /** QoS 1 or 2, for sessions that end with their connection. */
  Assured: 2,
  /**
   * QoS 1 or 2, for a session that outlives its connection. The node of the session gets the message, even after an
   * outage.
   */
  Durable: 3
} as const
export type RouteLevel = (typeof RouteLevel)[keyof typeof RouteLevel]

/**
 * A message's identity in the cluster: its publisher's node and its position there. `epoch` stands for the start of
 * the node, and `sequence` counts from 1.
 */
export interface MessageId {
  readonly node: string
  readonly epoch: number
  readonly sequence: number
}

/** Says how many receivers a message has on other nodes, and what its acknowledgement waits for. */
export interface ForwardResult {
  /** How many other nodes get the message, and how many members of shared groups there. */
  readonly receivers: number
  /** The acknowledgement of the message waits for these acks; null: it waits for no other node. */
  readonly forward: Forward | null
}

/** How long the commit of a QoS 1 message may wait without slowing its publisher down, in ms. */
export interface Slack {
  /** The wait for the PUBACKs of subscribers (store/Deferrals.ts). It is at least `delayMillis`. */
  readonly slackMillis: number
  /** The wait for the changes of other publishers (store/Pacing.ts). */
  readonly delayMillis: number
}

export const noSlack: Slack = { slackMillis: 0, delayMillis: 0 }

export interface RemoteRoutes {
  /**
   * The origin of the message that is being delivered: the name of a node, or null for this node. It is undefined if
   * the message is only for one session or shared group.
   */
  readonly origin: string | null | undefined
  /** The position of the last message from each node that has arrived here, and the last position of this node. */
  lastIds(): ReadonlyArray<MessageId>
  /** Returns `lastIds` while a node is away, and null while all nodes are reachable. */
  lastIdsInOutage(): ReadonlyArray<MessageId> | null
  /** Returns the positions that this node has not reached yet. */
  behind(ids: ReadonlyArray<MessageId>): ReadonlyArray<MessageId>
  /** True if the message that is being delivered comes before one of these positions. */
  wasSeen(ids: ReadonlyArray<MessageId>): boolean
  /**
   * Hands the message to each peer that has a matching filter, or a shared group without a member here. It never blocks
   * and never throws. The result is one object, used again for the next message: read it at once. `storeFirst`: the
   * store gets a QoS 2 message before the peers do. A crash of this node must neither lose the message nor send it
   * twice.
   */
  publish(message: Message, storeFirst: boolean, slack?: Slack): ForwardResult
  /** True if another node may have a filter under `$SYS`. Nodes that are gone may still count. */
  readonly wantsSystem: boolean
  /** True if a message on this topic would go to another node now. */
  concerns(topicName: TopicName): boolean
  /** True if the message is for a durable session on another node, and no store can take it for that session. */
  cannotKeep(message: Message): boolean
  /** The key of a shared group with members on other nodes that has no room for this job, here or there. */
  fullGroupOf(message: Message): string | undefined
  /**
   * A subscription with this filter was added, changed or removed. Shared and "$local/" subscriptions are not reported.
   */
  changed(filter: string): void
  /** Returns true if a new connection has to wait for a batch before it reads its CONNECT. Then it is woken later. */
  holdsConnect(connection: { wake(): void }): boolean
  /** Returns true if the first SUBSCRIBE of a connection has to wait for a batch. Then `resume` is called later. */
  holdsSubscribe(resume: () => void): boolean
  /**
   * Returns true if another node may lack the route of one of these subscriptions. Then `known` is called when all have
   * it, or after a second.
   */
  awaitsRoutes(subscriptions: ReadonlyArray<Subscription>, known: () => void): boolean
  /** A member has joined or left this shared group. With `size` 0 the group is gone. */
  groupChanged(group: SharedGroup): void
  readonly otherMembers: OtherMembers
  /** The router has made a new table: every filter may have changed, and all groups are new objects. */
  replaced(): void
}

const forwardedToNone: ForwardResult = { receivers: 0, forward: null }

export const noRemoteRoutes: RemoteRoutes = {
  origin: null,
  lastIds: () => [],
  lastIdsInOutage: () => null,
  behind: () => [],
  wasSeen: () => false,
  publish: () => forwardedToNone,
  wantsSystem: false,
  concerns: () => false,
  cannotKeep: () => false,
  fullGroupOf: () => undefined,
  changed: () => {},
  holdsConnect: () => false,
  holdsSubscribe: () => false,
  awaitsRoutes: () => false,
  groupChanged: () => {},
  otherMembers: noOtherMembers,
  replaced: () => {}
}

/**
 * A Forward stands for the other nodes that a message with QoS 1 or 2 went to. The acknowledgement of the message waits
 * for the Forward, which the cluster makes.
 * A Forward is settled once. By then, each of these nodes has the message, or this node has stored a copy
 * for that node.
 */
export class Forward {
  /** How many nodes have not responded yet. */
  open = 0
  /** The batch of the journal that stores the message for a node that did not respond. 0: there is none. */
  batch = 0
  /** True if a durable session on another node will get the message, even after an outage. */
  isDurable = false
  private waiter: Waiter | undefined = undefined

  get settled(): boolean {
    return this.open === 0
  }

  /** Wakes `waiter` once, when all nodes have responded. */
  wait(waiter: Waiter): void {
    this.waiter = waiter
  }

  /** One node has the message, or this node has stored it for that node in `batch`. */
  settle(batch = 0): void {
    if (batch > this.batch) this.batch = batch
    if (--this.open > 0) return
    this.waiter?.wake()
    this.waiter = undefined
  }
}
