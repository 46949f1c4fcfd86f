// The CONNECTs that wait until the cluster has granted their client id. A part of the registry, in its turns.
// Invariants: a client id has one claim at a time, and only its last CONNECT waits. Each CONNECT is answered once.
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ClientConnection, ConnectionEvent } from "../ClientConnection.ts"
import type { OpenRequest } from "../OpenRequest.ts"
import { isByUser, refuseOtherUser, userOf } from "../sameUser.ts"
import type { SessionServices } from "../SessionServices.ts"
import { userDigest } from "../userDigest.ts"
import { type GrantedToken, judgeGrant, needsOwnClaim } from "./outdatedConnect.ts"
import { type Claimed, type Grant, type RemoteSessions, takenOverElsewhere } from "./RemoteSessions.ts"
import type { Transfers } from "./Transfers.ts"

/** The registry, as the waiting CONNECTs see it. */
export interface ConnectingRegistry {
  readonly services: SessionServices
  readonly remote: RemoteSessions | null
  readonly transfers: Pick<Transfers, "install">
  /** Returns true if a limit has refused the CONNECT. */
  refused(request: OpenRequest): boolean
  open(request: OpenRequest, granted: GrantedToken): void
  /** Passes the answer to `WaitingConnects.answered` in a later turn. */
  claimed(clientId: string, claimed: Claimed): void
}

type Waiting = OpenRequest & { readonly askedAt: number }

const superseded: ConnectionEvent = {
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: takenOverElsewhere
}

export class WaitingConnects {
  private readonly registry: ConnectingRegistry
  /** The CONNECT that has caused each claim, and the one that waits for it now. */
  private readonly claims = new Map<string, { readonly first: Waiting; last: Waiting }>()

  constructor(registry: ConnectingRegistry) {
    this.registry = registry
  }

  get size(): number {
    return this.claims.size
  }

  /** The connection that waits for this client id. */
  connectionOf(clientId: string): ClientConnection | undefined {
    return this.claims.get(clientId)?.last.connection
  }

  clientIds(): Iterable<string> {
    return this.claims.keys()
  }

  add(request: OpenRequest): void {
    const waiting = { ...request, askedAt: this.registry.services.cluster.reconciler?.arrivalToken() ?? 0 }
    const { clientId, connection } = request
    const claim = this.claims.get(clientId)
    if (claim === undefined) return this.claim(waiting)
    // If two users wait, the first one gets the session. If one user waits twice, the later connection gets it.
    if (isByUser(connection) && userOf(claim.last.connection) !== userOf(connection)) return refuseOtherUser(connection)
    claim.last.connection.post(superseded)
    claim.last = waiting
  }

  answered(clientId: string, claimed: Claimed): void {
    const claim = this.claims.get(clientId)
    if (claim === undefined) return
    this.claims.delete(clientId)
    const { first, last } = claim
    const { cluster, counters } = this.registry.services
    if (needsOwnClaim(cluster.reconciler, first, last, claimed)) return this.claim(last)
    switch (claimed._tag) {
      case "Granted":
        return this.granted(first, last, claimed)
      case "Superseded":
        return last.connection.post(superseded)
      case "Refused":
        return refuseOtherUser(last.connection)
      case "Unavailable":
        counters.sessions_unavailable_total++
        return last.connection.post({
          _tag: "Refused",
          reasonCode: ReasonCode.ServerUnavailable,
          reason: claimed.reason
        })
      default:
        return claimed satisfies never
    }
  }

  private claim(waiting: Waiting): void {
    const { registry } = this
    if (registry.refused(waiting)) return
    const { askedAt, clientId, connect: { cleanStart }, connection, expiryMillis } = waiting
    this.claims.set(clientId, { first: waiting, last: waiting })
    registry.services.counters.sessions_claimed_total++
    const byUser = isByUser(connection)
    registry.remote?.claim({
      clientId,
      cleanStart,
      // Even for a clean start, the session has to move here if this node must check its user.
      resume: !cleanStart || byUser,
      mark: byUser ? userDigest(userOf(connection)) : null,
      askedAt,
      isDurable: expiryMillis > 0,
      isAbandoned: () => this.connectionOf(clientId)?.hasClosed === true
    }, (claimed) => registry.claimed(clientId, claimed))
  }

  private granted(first: Waiting, waiting: Waiting, grant: Grant): void {
    const { registry } = this
    const { connection } = waiting
    const { installed = () => {}, state } = grant
    if (state !== null) registry.transfers.install(state, connection.services, installed)
    const verdict = judgeGrant(registry.services.cluster.reconciler, first, waiting, grant)
    if (verdict === "outdated") connection.post(superseded)
    else registry.open(waiting, verdict)
  }
}
