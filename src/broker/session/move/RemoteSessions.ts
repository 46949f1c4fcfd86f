// The cluster, as sessions and their registry see it. If this node does not hold a client id, the registry claims the
// id before it opens the session. The response may bring the session from another node. The cluster implements both
// interfaces. A node without a cluster has `null` instead and asks nobody.
import type { Signal } from "../../../base/std/hooks.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { AwaitedPubrel, SessionRow, StoredDelivery, SubscriptionRow } from "../../../store/Engine.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import type { DedupState, DedupWindows } from "./DedupWindow.ts"
import type { QueueRemainder, TakenFrom, TakenRange } from "./TakenDeliveries.ts"

/** The connection gets this reason when its client has connected to another node. */
export const takenOverElsewhere = "taken over by a new connection on another node"

/** A session without its deliveries. */
export interface SessionHead {
  readonly row: Omit<SessionRow, "session">
  readonly subscriptions: ReadonlyArray<Omit<SubscriptionRow, "session">>
  readonly awaitingPubrel: ReadonlyArray<AwaitedPubrel>
  /**
   * The sequence of the last delivery that the store had when its node started. 0: the session is younger than that
   * start.
   */
  readonly restored: number
  /** The session has received the messages of each node up to these positions. */
  readonly seen: ReadonlyArray<MessageId>
  /** The deliveries that this session has taken from other sessions. Those sessions may still exist on other nodes. */
  readonly taken: ReadonlyArray<TakenRange>
  /**
   * Records exactly which messages the session has received. This replaces the three estimates above. Sessions in
   * memory do not have it.
   */
  readonly received?: DedupState | undefined
  /** True if the client has had no CONNACK since a slow move. */
  readonly hasMissedClient?: boolean
}

/** A session that comes from another node. Its deliveries are in order, and open exchanges come first. */
export interface SessionState extends SessionHead {
  readonly deliveries: ReadonlyArray<StoredDelivery>
  readonly from: TakenFrom
  /** True if more deliveries follow in another state. */
  readonly isPartial?: boolean
  /** Set in the first part of a long queue from another node, and in the pages of a merge on this node. */
  readonly remainder?: QueueRemainder | undefined
}

export interface ClaimRequest {
  readonly clientId: string
  readonly cleanStart: boolean
  /** True if the claimant needs the session's state. Otherwise the holder only ends the session. */
  readonly resume: boolean
  /** Describes a client that may not take every session (`markOf`). Null: it may take any. */
  readonly mark: string | null
  /** The token from the arrival of the CONNECT. */
  readonly askedAt: number
  /** True if the session will outlive its connection. */
  readonly isDurable: boolean
  /** True if no connection waits for the response any more. */
  readonly isAbandoned: () => boolean
}

/** Why a node keeps a session from a client. The fence of tenants names no holder. */
export interface Objection {
  /** As in "the user ann". */
  readonly holder?: string | undefined
}

export type Claimed =
  /** Another connection with this client id came later, on another node. */
  | { readonly _tag: "Superseded" }
  /** The session belongs to another user and stays where it is. */
  | { readonly _tag: "Refused" } & Objection
  /** The session is out of reach at the moment. The client has to try again. A planned wait is no lockout. */
  | { readonly _tag: "Unavailable"; readonly reason: string; readonly isPlanned?: boolean }
  | Grant

export interface Grant {
  readonly _tag: "Granted"
  readonly token: number
  /** Null: no other node has a session, or the registry has got it already. */
  readonly state: SessionState | null
  /** The registry has put the state into a session. The store has that session once `batch` is committed. */
  readonly installed?: (batch: number) => void
}

/** What a CONNECT asks for. A plain start is a clean one without an expiry, a will or a check of its user. */
export type Start = "resume" | "clean" | "plain"

export interface RemoteSessions {
  /** Returns true if such a CONNECT needs no claim. */
  holds(clientId: string, start: Start): boolean
  /** The token for a session of a bridge or a message rule that arrives. 0: this node does not hold the id. */
  tokenOf(clientId: string): number
  /** The client has connected here without a claim. Returns the token of the connection. */
  attached(clientId: string, start: Start): number
  /** A session of this client id may have begun, arrived or gone. */
  changed?(clientId: string): void
  /** Calls `done` once, in a turn of its own. */
  claim(request: ClaimRequest, done: (claimed: Claimed) => void): void
  /** A merge on this node has broken off, because the newer session has left. The older one has to follow it. */
  stayed(clientId: string): void
  /** The session is over on all nodes. */
  ended(clientId: string): void
}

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

/** The decisions that depend on how the cluster finds the owner of a session. Each Ownership makes them. */
export interface OwnershipPolicy {
  /** True if CONNACK waits until the will of a session without an expiry is in the store. */
  readonly connackAwaitsWill: boolean
  /** True if a claim can miss the session of an absent member, so that its client gets a new session. */
  readonly claimsMissSessions: boolean
  /** True if clients that may have a session on an absent worker are refused until it returns. */
  readonly awaitsAbsentWorkers: boolean
  /** True if no connection record outdates a session whose claim has just been granted. */
  readonly grantOverrulesRecords: boolean
  /** True if a later connection record outdates a session without a connection. */
  readonly recordsOutdateStoredSessions: boolean
  /**
   * True if a session that is being sent notes nothing of that in its store. It may then serve again after a crash,
   * while the other node has the same messages.
   */
  readonly sentCopiesMayServe: boolean
}

/**
 * Resolves conflicts between sessions of one client after a split brain, when two nodes did not see each other.
 * cluster/sessions/reconcile implements it.
 * Invariant: each connection has a token, and the later connection of a client id has the greater one.
 */
export interface Reconciler {
  readonly node: string
  /** True while a member is absent, and for a while afterwards. */
  readonly isUnsettled: boolean
  /** True if an absent member may have a session of a client. A CONNECT without a claim has found none in the index. */
  mayMissCopy(wasClaimed: boolean): boolean
  /** True while a worker of this node may need tombstones that are older than `cluster.forget_after`. */
  readonly keepsTombstones: boolean
  /** True while this node may have missed connection records. */
  readonly isResyncing: boolean
  /** It changes when the cluster goes over to another ownership. */
  readonly policy: OwnershipPolicy
  /** True for an absent member that is expected back with its sessions. */
  awaits(member: string): boolean
  readonly windows: DedupWindows
  /** A persistent client has subscribed while a member is absent. */
  readonly subscribed: Signal<[clientId: string]>
  /** Calls `run` when `isResyncing` has become false. */
  afterResync(run: () => void): void
  /** The token of a CONNECT that has just been read. After a pause of the process, it may be as old as the pause. */
  arrivalToken(): number
  /** True just after a pause of the process, while data that is read may have waited in its socket. */
  readonly readsOldInput: boolean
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
  /**
   * Returns true if a new connection has to wait until another node has its will. Then it calls `release` in a later
   * turn, also if that node does not respond.
   */
  holdUntilCopied(clientId: string, release: () => void): boolean
  /** Calls `publish` now or after the resync, unless the will is outdated. */
  passWill(will: Message, origin: WillOrigin, publish: () => void): void
  /** Identifies the message that the router is delivering. Undefined: it has no position, as with QoS 0. */
  readonly idOf: (message: Message) => MessageId | undefined
}
