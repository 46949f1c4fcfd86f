// The CONNECTs that wait until the cluster has granted their client id. A part of the registry, in its turns.
// Invariants: a client id has one claim at a time, and only its last CONNECT waits. Each CONNECT is answered once.
import type { Owner } from "../../ledger/Owner.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Admission } from "../Admission.ts"
import type { ClientConnection, ConnectionEvent } from "../ClientConnection.ts"
import type { OpenRequest } from "../OpenRequest.ts"
import { isByUser, refuseOtherUser, userOf } from "../sameUser.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Holding } from "../SessionTallies.ts"
import { userDigest } from "../userDigest.ts"
import { type GrantedToken, judgeGrant, needsOwnClaim } from "./outdatedConnect.ts"
import { type Claimed, type Grant, type RemoteSessions, takenOverElsewhere } from "./RemoteSessions.ts"
import type { Transfers } from "./Transfers.ts"

/** The registry, as the waiting CONNECTs see it. */
export interface ConnectingRegistry {
  readonly services: SessionServices
  readonly remote: RemoteSessions | null
  readonly transfers: Pick<Transfers, "install">
  readonly admission: Pick<Admission, "admit" | "refusesSession">
  open(request: OpenRequest, owner: Owner, granted: GrantedToken): void
  /** Passes the answer to `WaitingConnects.answered` in a later turn. */
  claimed(clientId: string, claimed: Claimed): void
}

type Waiting = OpenRequest & { readonly askedAt: number }

interface Claim {
  /** The CONNECT that has caused the claim, and the one that waits for it now. */
  readonly first: Waiting
  last: Waiting
  /** It counts for limits and quotas while it waits. */
  reserved: Holding
  /** With `authentication.takeover = "same_user"`, the last CONNECT of each other user. They claim afterwards. */
  others: Map<string | null, Waiting> | null
}

const superseded: ConnectionEvent = {
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: takenOverElsewhere
}

export class WaitingConnects {
  private readonly registry: ConnectingRegistry
  private readonly claims = new Map<string, Claim>()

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

  /** The owner that is charged for this connection. */
  ownerOf(clientId: string): Owner | undefined {
    return this.claims.get(clientId)?.reserved.owner
  }

  add(request: OpenRequest): void {
    this.enter({ ...request, askedAt: this.registry.services.cluster.reconciler?.arrivalToken() ?? 0 })
  }

  private enter(waiting: Waiting): void {
    const { admission, services: { tallies } } = this.registry
    const { clientId, connection } = waiting
    const claim = this.claims.get(clientId)
    if (claim !== undefined && isByUser(connection) && userOf(claim.last.connection) !== userOf(connection)) {
      return this.queue(claim, waiting)
    }
    const reserved = admission.admit(waiting)
    if (reserved === undefined) return
    tallies.reserve(reserved)
    if (claim === undefined) return this.claim(waiting, reserved)
    tallies.release(claim.reserved)
    claim.last.connection.post(superseded)
    claim.last = waiting
    claim.reserved = reserved
  }

  /** The claim may be that of a stranger, which must not keep the user of the session out. */
  private queue(claim: Claim, waiting: Waiting): void {
    if (this.registry.admission.refusesSession(waiting)) return
    const user = userOf(waiting.connection)
    claim.others ??= new Map()
    claim.others.get(user)?.connection.post(superseded)
    claim.others.set(user, waiting)
  }

  answered(clientId: string, claimed: Claimed): void {
    const claim = this.claims.get(clientId)
    if (claim === undefined) return
    this.claims.delete(clientId)
    this.registry.services.tallies.release(claim.reserved)
    this.conclude(claim, claimed)
    claim.others?.forEach((other) => this.enter(other))
  }

  private conclude(claim: Claim, claimed: Claimed): void {
    const { first, last } = claim
    const { cluster, counters } = this.registry.services
    // A refusal holds for all CONNECTs of its user.
    if (claimed._tag !== "Refused" && needsOwnClaim(cluster.reconciler, first, last, claimed)) {
      return this.enter({ ...last, isAdmitted: true })
    }
    switch (claimed._tag) {
      case "Granted":
        return this.granted(claim, claimed)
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

  private claim(waiting: Waiting, reserved: Holding): void {
    const { registry } = this
    const { askedAt, clientId, connect: { cleanStart }, connection, expiryMillis } = waiting
    this.claims.set(clientId, { first: waiting, last: waiting, reserved, others: null })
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

  private granted({ first, last: waiting, reserved }: Claim, grant: Grant): void {
    const { registry } = this
    const { connection } = waiting
    const { installed = () => {}, state } = grant
    if (state !== null) registry.transfers.install(state, connection.services, installed)
    const verdict = judgeGrant(registry.services.cluster.reconciler, first, waiting, grant)
    if (verdict === "outdated") connection.post(superseded)
    else if (!registry.admission.refusesSession(waiting)) registry.open(waiting, reserved.owner, verdict)
  }
}
