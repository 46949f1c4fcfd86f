// Decides which node owns the session of a client id. The store chooses the implementation: the nodes agree
// among themselves (gossip/), or a table in PostgreSQL decides (database/). The registry claims client ids here, and
// Takeover.ts carries out the moves that follow. The methods below run in the cluster's turns.
// Invariant: every claim gets a response, with the session if it arrives in time.
import type { OwnershipPolicy, RemoteSessions, SessionHead } from "../../broker/session/move/RemoteSessions.ts"
import type { BusPart, MembersListener } from "../Bus.ts"
import type { OwnerOrder, Wanted } from "./orderFrames.ts"
import type { Move, MoveName } from "./step.ts"

/** The order to give a session of this node to `peer`. */
export interface Order extends Move {
  readonly wanted: Wanted
}

/** A session whose last part has arrived from `peer`. */
export interface ArrivedSession extends MoveName {
  /** Null: the other node has no session. */
  readonly head: Pick<SessionHead, "row"> | null
  /** True if a claim of this node waits for it. */
  readonly isAwaited: boolean
}

export interface ListedSessions {
  readonly count: number
  /** Of a large number, only some. */
  readonly clientIds: ReadonlyArray<string>
}

export interface Ownership extends RemoteSessions, BusPart, Partial<MembersListener> {
  readonly name: "gossip" | "database"
  readonly policy: OwnershipPolicy
  /** How many client ids this node holds, and how many claims are open. */
  readonly counts: { readonly held: number; readonly claims: number }
  /** A node that leaves the cluster offers a session. This node claims it, although no client waits for it. */
  claimOffered(clientId: string, from: string): void
  /** True while an order has to wait, because the session may be about to begin or to arrive here. */
  blocks(clientId: string, wanted: Wanted): boolean
  /** Returns the next event for the order (step.ts). */
  decideOrder(order: Order): "blocked" | "overruled" | "ready"
  /** The peer keeps its session, because it has a later connection or another user. */
  refused?(peer: string, order: OwnerOrder): void
  /** "ended" refuses the session. */
  decideArrival(session: ArrivedSession): "ended" | "complete"
  /** Precedes the steps that outdate and delete the copy on this node. With false, the move breaks off. */
  confirmArrival?(order: Order, done: (isSafe: boolean) => void): void
  /** This node has carried out the order, or will not do so. */
  orderDone?(order: Order): void
  /** An arriving session is on disk, and this node is about to say so. */
  stored?(clientId: string): void
  /** Calls `run` once this node would find the session that has moved to `node`. If it cannot, it is asked again. */
  whenListed?(clientId: string, node: string, run: () => void): void
  /** The session is on this node without a claim, because it has stayed or nobody waited for it. */
  keeps(clientId: string): void
  /** True if another node is known to have a session of this client. */
  isElsewhere?(clientId: string): boolean
  /** A persistent client has subscribed while a member is absent. */
  subscribed?(clientId: string): void
  /** True if the member is known to have a persistent session. */
  knowsSessionOn?(member: string): boolean
  /** The persistent sessions on another member, if this node knows them. */
  sessionsOn?(member: string): ListedSessions | undefined
  storeReplaced?(member: string): void
  /** Another ownership takes over. */
  close?(): void
}
