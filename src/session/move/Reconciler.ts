// Resolves conflicts between sessions of one client on two nodes that did not see each other. Declared here and
// implemented in cluster/sessions/reconcile. A node without a cluster has `null` instead.
// Invariant: each connection has a token, and the later connection of a client id has the greater one.
import type { Message } from "../../mqtt/Message.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import type { DedupWindows } from "./DedupWindows.ts"

/** The cluster's knowledge about a client id. A token of 0 means unknown. */
export interface ConnectionRecord {
  /** The node and the token of the client's latest connection. */
  readonly node: string
  readonly token: number
  /** A tombstone: sessions with a smaller token have ended. */
  readonly endedBefore: number
  /** The wills of connections with a smaller token have been published. */
  readonly willsBefore: number
}

/** A will as another node keeps it. `packet` and `by` are as in the store. */
export interface WillCopy {
  readonly token: number
  readonly packet: Uint8Array
  readonly by: string
  /**
   * True if the connection has ended. Then the delay counts from now. Otherwise it counts from the loss of the node.
   */
  readonly isArmed: boolean
  readonly delayMillis: number
}

export interface WillOrigin {
  /** The token of the will's connection. */
  readonly token: number
  /** The node of that connection. Undefined: this node. */
  readonly node: string | undefined
  /** The will comes from a store or another node, so it may have been published already. */
  readonly isRestored?: true
}

export interface Reconciler {
  /** The name of this node. */
  readonly node: string
  /** True while a member is absent, and for a while afterwards. */
  readonly isUnsettled: boolean
  /** True while this node may have missed connection records. */
  readonly isResyncing: boolean
  /** True if the database decides which session is the current one. */
  readonly hasDatabase: boolean
  readonly windows: DedupWindows
  /** Calls `run` when `isResyncing` has become false. */
  afterResync(run: () => void): void
  /** The token of a CONNECT that has just been read. After a pause of the process, it may be as old as the pause. */
  arrivalToken(): number
  /** True if a CONNECT with this token has waited so long that its client may have connected to another node. */
  hasWaitedLong(token: number): boolean
  /** True if a node that did not know of the connection with this token has published an older will during it. */
  hasWillOvertaken(clientId: string, token: number): boolean
  recordOf(clientId: string): ConnectionRecord
  /** This node stores the client's connection record, and sends it on each new link. */
  pinRecord(clientId: string): void
  /** `connected` and `ended` each write a connection record for all nodes. */
  connected(clientId: string, token: number, cleanStart: boolean): void
  ended(clientId: string, token: number): void
  willChanged(clientId: string): void
  /** Calls `publish` now or after the resync, unless the will is outdated. */
  passWill(will: Message, origin: WillOrigin, publish: () => void): void
  /** Identifies the message that the router is delivering. Undefined: it has no position, as with QoS 0. */
  readonly idOf: (message: Message) => MessageId | undefined
}
