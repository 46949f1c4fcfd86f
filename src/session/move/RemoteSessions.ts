// The sessions of other nodes, as the registry sees them. If this node does not hold a client id, the registry claims
// the id before it opens the session. The response may bring the session from another node. Declared here and
// implemented by the cluster.
// A node without a cluster has `null` instead and asks nobody. Invariant: `done` is called once for each claim, in a
// turn of its own.
import type { MessageId } from "../../router/RemoteRoutes.ts"
import type { SessionRow, StoredDelivery, SubscriptionRow } from "../../store/Engine.ts"
import type { DedupState } from "./DedupWindow.ts"
import type { TakenFrom, TakenRange } from "./TakenDeliveries.ts"

/** The connection gets this reason when its client has connected to another node. */
export const takenOverElsewhere = "taken over by a new connection on another node"

/** A session without its deliveries. */
export interface SessionHead {
  readonly row: Omit<SessionRow, "session">
  readonly subscriptions: ReadonlyArray<Omit<SubscriptionRow, "session">>
  readonly awaitingPubrel: ReadonlyArray<{ readonly packetIdentifier: number; readonly since: number }>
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
   * memory and those from a node of protocol 1 do not have it.
   */
  readonly received?: DedupState | undefined
}

/** A session that comes from another node. Its deliveries are in order, and open exchanges come first. */
export interface SessionState extends SessionHead {
  readonly deliveries: ReadonlyArray<StoredDelivery>
  readonly from: TakenFrom
  /** True if more deliveries follow in another state. */
  readonly isPartial?: boolean
}

export interface ClaimRequest {
  readonly clientId: string
  readonly cleanStart: boolean
  /** True if the claimant needs the session's state. Otherwise the holder only ends the session. */
  readonly resume: boolean
  /** Names the user who must own the session (userDigest.ts). Null: any user. */
  readonly mark: string | null
  /** The token from the arrival of the CONNECT. */
  readonly askedAt: number
  /** True if the session will outlive its connection. */
  readonly isDurable: boolean
  /** True if no connection waits for the response any more. */
  readonly isAbandoned: () => boolean
}

export type Claimed =
  /** Another connection with this client id came later, on another node. */
  | { readonly _tag: "Superseded" }
  /** The session belongs to another user and stays where it is. */
  | { readonly _tag: "Refused" }
  /** The session is out of reach at the moment. The client has to try again. */
  | { readonly _tag: "Unavailable"; readonly reason: string }
  | Grant

export interface Grant {
  readonly _tag: "Granted"
  readonly token: number
  /** Null: no other node has a session, or the registry has got it already. */
  readonly state: SessionState | null
  /** The registry has put the state into a session. The store has that session once `batch` is committed. */
  readonly installed?: (batch: number) => void
  /** The node that was asked for the session, if any. */
  readonly from?: string
  /** True if the database has granted the claim. Then no other node can have a later connection. */
  readonly isFinal?: boolean
}

export interface RemoteSessions {
  /** Returns true if this node holds the client id, so nobody has to be asked. */
  holds(clientId: string): boolean
  /**
   * The token under which this node holds the client id. Two nodes that do not see each other can both make a session;
   * then the one with the greater token stays. So the store keeps it with the session.
   */
  tokenOf(clientId: string): number
  /**
   * The client has reconnected here without a claim. Returns a new token, because this connection is later than those
   * on other nodes.
   */
  attached(clientId: string): number
  claim(request: ClaimRequest, done: (claimed: Claimed) => void): void
  /** A merge on this node has broken off, because the newer session has left. The older one has to follow it. */
  stayed(clientId: string): void
  /** The session is over on all nodes. */
  ended(clientId: string): void
}
