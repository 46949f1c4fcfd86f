// The decisions that a move needs about the sessions of this node: their connections, wills and tokens. Takeover.ts,
// Arrivals.ts and Departures.ts ask in the cluster's turns. Takeover.ts also asks `mustConsult` in the registry's turn.
import type { Readout } from "../../session/move/RemoteSessions.ts"
import type { Session } from "../../session/Session.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Directory } from "./Directory.ts"
import type { ClusterReconciler } from "./reconcile/ClusterReconciler.ts"
import type { Move } from "./step.ts"

export interface LocalSessionsOptions {
  /** The name of this node. */
  readonly self: string
  readonly sessions: Sessions
  readonly directory: Directory
  readonly reconciler?: Pick<ClusterReconciler, "absences" | "consultation" | "facts">
}

export class LocalSessions {
  /** True while this node offers its sessions to other members. Connected clients have to go too. */
  areOffered = false
  private readonly options: LocalSessionsOptions

  constructor(options: LocalSessionsOptions) {
    this.options = options
  }

  /** The session is here without a claim, unless it has ended. So this node holds its client id. */
  hold(clientId: string): void {
    const session = this.options.sessions.get(clientId)
    if (session !== undefined) this.options.directory.keeps(clientId, session.rank)
  }

  /** Takes the session out of the registry, or ends it. `reply` gets null if there is nothing to move. */
  detach(clientId: string, ends: boolean, reply: (readout: Readout | null) => void): void {
    const { sessions } = this.options
    sessions.yieldTo(clientId, ends, (readout) => sessions.services.pendingEnds.after(clientId, () => reply(readout)))
  }

  /** True if the client has ended the session that had this token. */
  hasEnded(clientId: string, token: number): boolean {
    return token < (this.options.reconciler?.facts.get(clientId).endedBefore ?? 0)
  }

  /** True if this node has a session of the client, and still waits for its peers' facts about that client. */
  mustConsult(clientId: string): boolean {
    const { reconciler, sessions } = this.options
    return reconciler?.consultation.isOpen === true && sessions.get(clientId)?.isOfClient === true
  }

  /** Returns the token of the connection that an order would close. 0: there is none, or the cluster is settled. */
  connectionAtRisk(clientId: string): number {
    const { directory, reconciler, sessions } = this.options
    if (reconciler?.absences.isUnsettled !== true) return 0
    // The registry may serve a waiting CONNECT just before it gets the order.
    return this.connected(clientId)?.token ?? (sessions.isClaiming(clientId) ? directory.tokenOf(clientId) : 0)
  }

  /** Returns true if the client is connected here. Then this node holds its client id with a new token. */
  keepIfConnected(clientId: string): boolean {
    if (this.connected(clientId) === undefined || this.areOffered) return false
    // The directory names the wrong node until it has the new token.
    this.options.reconciler?.absences.trouble()
    return this.options.directory.raise(clientId) > 0
  }

  /** Tells the other node that the client has connected here after its claim. */
  tellNewer({ clientId, peer }: Move): void {
    const { reconciler, self } = this.options
    const session = this.connected(clientId)
    if (session === undefined) return
    reconciler?.facts.record(clientId, { node: self, token: session.token })
    reconciler?.facts.remind(peer, clientId)
  }

  /**
   * Another node has a newer session of this client. A crash can bring back a session that had just ended. If the client
   * moved before the crash, no fact marks its will as outdated. A durable session loses its will in the merge.
   */
  cancelOutdatedWill(clientId: string): void {
    const session = this.options.sessions.get(clientId)
    if (session?.expiryMillis === 0) session.returned()
  }

  /**
   * The former node may have failed before it marked its copy as outdated. This fact marks the copy when that node
   * returns.
   */
  outdateCopies(clientId: string): void {
    const { reconciler, self, sessions } = this.options
    const session = sessions.get(clientId)
    if (session?.isOfClient !== true || session.isOutdated) return
    reconciler?.facts.record(clientId, { node: self, token: session.token })
  }

  private connected(clientId: string): Session | undefined {
    const session = this.options.sessions.get(clientId)
    return session?.connected === true && session.isOfClient ? session : undefined
  }
}
