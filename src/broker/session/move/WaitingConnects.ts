// In a cluster, a CONNECT waits here until this node holds its client id. This part also releases unused client ids. It
// belongs to the registry, and runs in its turns.
// Invariants: a client id has one claim at a time, and only its last CONNECT waits. Each CONNECT gets one response.
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import {
  claimantOf,
  holderAgainst,
  isByUser,
  userAgainst,
  userDigest,
  userOf,
  verifiedUserOf
} from "../access/sessionHolder.ts"
import { fencedLoginOf, fencedLogins, keepsOut } from "../access/tenantReach.ts"
import { type Admission, isRestricted, type OpenRequest, refuseOtherUser } from "../Admission.ts"
import type { ClientConnection, ConnectionEvent } from "../ClientConnection.ts"
import type { Session } from "../Session.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionUsage } from "../SessionTallies.ts"
import {
  type Claimed,
  type Objection,
  type Reconciler,
  type RemoteSessions,
  type Start,
  takenOverElsewhere
} from "./RemoteSessions.ts"
import type { Transfers } from "./Transfers.ts"

/** The registry, as the waiting CONNECTs see it. */
export interface ConnectingRegistry {
  readonly services: SessionServices
  readonly remote: RemoteSessions | null
  readonly transfers: Transfers
  readonly admission: Pick<Admission, "admit" | "refusesSession">
  opening: ClientConnection | null
  get(clientId: string): Session | undefined
  open(request: OpenRequest, owner: Owner): Session
  awaitEnd(clientId: string, batch: number): void
  inTurn(run: () => void): boolean
}

/** `askedAt` is the token from the arrival of the CONNECT. A second claim has `secondMark`. */
type WaitingConnect = OpenRequest & { readonly askedAt: number; readonly secondMark?: string }

interface Claim {
  /** The CONNECT that has caused the claim, and the one that waits for it now. */
  readonly first: WaitingConnect
  last: WaitingConnect
  /** It counts for limits and quotas while it waits. */
  reserved: SessionUsage
  /** The last CONNECT with each other mark (`markOf`). They claim afterwards. */
  others: Map<string | null, WaitingConnect> | null
}

const superseded: ConnectionEvent = {
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: takenOverElsewhere
}

const startOf = ({ connect: { cleanStart, will }, connection, expiryMillis }: OpenRequest): Start =>
  !cleanStart ? "resume" : expiryMillis === 0 && will === undefined && !isRestricted(connection) ? "plain" : "clean"

const isStored = (session: Session | undefined): boolean => session !== undefined && session.durable !== null

export class WaitingConnects {
  private readonly registry: ConnectingRegistry
  private readonly claims = new Map<string, Claim>()

  constructor(registry: ConnectingRegistry) {
    this.registry = registry
  }

  get size(): number {
    return this.claims.size
  }

  /** True while a CONNECT waits for its claim, or the response waits in the mailbox. */
  has(clientId: string): boolean {
    return this.claims.has(clientId)
  }

  connectionOf(clientId: string): ClientConnection | undefined {
    return this.claims.get(clientId)?.last.connection
  }

  clientIds(): Iterable<string> {
    return this.claims.keys()
  }

  chargedOwner(clientId: string): Owner | undefined {
    return this.claims.get(clientId)?.reserved.owner
  }

  /**
   * Returns undefined if the client with this mark may take the session. If a client waits here for the session, the
   * session counts as that client's.
   */
  objectionTo(clientId: string, mark: string): Objection | undefined {
    const { services: { settings }, transfers } = this.registry
    const session = transfers.current(clientId)
    const waiting = this.connectionOf(clientId)
    const [digest = "", word, binding] = mark.split(" ")
    const login = fencedLogins.find((one) => one === word)
    if (login === undefined || settings.authentication.takeover === "same_user") {
      const claimant = { digest, isBound: binding === bound }
      const holder = session === undefined
        ? waiting && userAgainst(userOf(waiting), claimant)
        : holderAgainst(session, claimant)
      if (holder !== undefined) return { holder }
    }
    if (login === undefined || session === undefined) return undefined
    const isSameUser = session.userName === undefined || userDigest(verifiedUserOf(session)) === digest
    return keepsOut(session, login, isSameUser) ? {} : undefined
  }

  /** Another node wants the session for this client (`markOf`). A registry that is too busy says no. */
  authorizeUser(clientId: string, mark: string, reply: (objection: Objection | undefined) => void): void {
    if (!this.registry.inTurn(() => reply(this.objectionTo(clientId, mark)))) reply({})
  }

  /** An open claim may have got the client id already, so the end of an older session must not release it. */
  releaseIfUnused(clientId: string): void {
    const { registry, registry: { remote, services: { pendingEnds } } } = this
    if (remote === null || registry.get(clientId) !== undefined || this.has(clientId)) return
    if (!pendingEnds.has(clientId)) return remote.ended(clientId)
    // As long as this node holds the client id, another node has to ask here before it accepts the client.
    pendingEnds.after(clientId, () => registry.inTurn(() => this.releaseIfHeld(clientId)))
  }

  private releaseIfHeld(clientId: string): void {
    if (this.registry.remote?.tokenOf(clientId) !== 0) this.releaseIfUnused(clientId)
  }

  add(request: OpenRequest): void {
    const { admission, remote, services: { cluster } } = this.registry
    if (this.has(request.clientId) || remote?.holds(request.clientId, startOf(request)) === false) {
      return this.enter({ ...request, askedAt: request.arrivalToken ?? cluster.reconciler?.arrivalToken() ?? 0 })
    }
    const added = admission.admit(request)
    if (added !== undefined) this.open(request, added.owner, undefined)
  }

  private enter(waiting: WaitingConnect): void {
    const { admission, services: { tallies } } = this.registry
    const { clientId, connection } = waiting
    const claim = this.claims.get(clientId)
    if (claim !== undefined && markOf(claim.last.connection) !== markOf(connection)) {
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
  private queue(claim: Claim, waiting: WaitingConnect): void {
    if (this.registry.admission.refusesSession(waiting)) return
    const mark = markOf(waiting.connection)
    claim.others ??= new Map()
    claim.others.get(mark)?.connection.post(superseded)
    claim.others.set(mark, waiting)
  }

  private onResponse(clientId: string, claimed: Claimed): void {
    const claim = this.claims.get(clientId)
    if (claim === undefined) return
    this.registry.opening = claim.last.connection
    this.claims.delete(clientId)
    this.registry.services.tallies.release(claim.reserved)
    this.conclude(claim, claimed)
    claim.others?.forEach((other) => this.enter(other))
    this.registry.opening = null
    this.registry.remote?.changed?.(clientId)
    this.releaseIfHeld(clientId)
  }

  private conclude({ first, last, reserved }: Claim, claimed: Claimed): void {
    const { admission, services: { cluster, counters }, transfers } = this.registry
    if (claimed._tag === "Granted" && claimed.state !== null) {
      transfers.install(claimed.state, last.connection.services.zone, claimed.installed ?? (() => {}))
    }
    if (needsOwnClaim(first, last, claimed)) return this.enter({ ...last, isAdmitted: true })
    switch (claimed._tag) {
      case "Granted":
        return admission.refusesSession(last) ? undefined : this.open(last, reserved.owner, claimed.token)
      case "Superseded":
        return last.connection.post(superseded)
      case "Refused": {
        const { connection } = first
        const mayRepeat = first.secondMark === undefined && isByUser(connection) && userOf(connection) !== null
        const mark = mayRepeat ? markOf(connection) : null
        const secondMark = mark === null ? undefined : cluster.secondMark?.(mark, claimed)
        return secondMark === undefined
          ? refuseOtherUser(last.connection, claimed.holder)
          : this.enter({ ...last, isAdmitted: true, secondMark })
      }
      case "Unavailable":
        counters.sessions_unavailable_total++
        return last.connection.post({
          _tag: "Refused",
          reasonCode: ReasonCode.ServerUnavailable,
          reason: claimed.reason,
          blame: claimed.isPlanned === true ? "nobody" : "broker"
        })
      default:
        return claimed satisfies never
    }
  }

  private claim(waiting: WaitingConnect, reserved: SessionUsage): void {
    const { registry } = this
    const { askedAt, clientId, connect: { cleanStart }, connection, expiryMillis } = waiting
    this.claims.set(clientId, { first: waiting, last: waiting, reserved, others: null })
    registry.services.counters.sessions_claimed_total++
    registry.remote?.claim({
      clientId,
      cleanStart,
      // Even for a clean start, the session has to move here if this node must check its user.
      resume: !cleanStart || isRestricted(connection),
      mark: waiting.secondMark ?? markOf(connection),
      askedAt,
      isDurable: expiryMillis > 0,
      isAbandoned: () => this.connectionOf(clientId)?.hasClosed === true
    }, (claimed) => registry.inTurn(() => this.onResponse(clientId, claimed)))
  }

  /** The connection attaches in a later turn, so the session has its token by then. */
  private open(request: OpenRequest, owner: Owner, granted: number | undefined): void {
    const { registry, registry: { remote, services: { cluster: { reconciler }, journal }, transfers } } = this
    const { clientId, connect } = request
    const present = registry.get(clientId)
    if (granted === undefined || reconciler?.policy.grantOverrulesRecords !== true) present?.move.applyRecord()
    const outdated = transfers.takeOutdated(clientId)
    // Copies stay in the store for a while. A clean start ends them with a tombstone, or a crash would bring them back.
    // An absent member may have a copy too. But clean sessions have to work while the store does not.
    const endsCopies = connect.cleanStart && (isStored(outdated) || transfers.of(clientId).some(isStored) ||
      (reconciler?.mayMissCopy(granted !== undefined) === true && !journal.isStalled))
    if (endsCopies) registry.awaitEnd(clientId, journal.barrier())
    const session = registry.open(request, owner)
    if (session !== present) transfers.outdate(clientId)
    const { isOfClient, move } = session
    move.token = granted ?? Math.max(move.token, remote?.attached(clientId, startOf(request)) ?? 0)
    if (isOfClient && (endsCopies || reconciler?.isUnsettled === true)) {
      // The token is stored with its record. Otherwise a crash would leave a record that outdates this session.
      session.save()
      reconciler?.connected(clientId, move.token, connect.cleanStart)
    }
    if (outdated !== undefined) transfers.mergeAtHome(outdated)
  }
}

/** The last word in the mark of a fenced login that is bound to its client id. */
const bound = "bound"

/** Null for a bound login. It gets every session from other nodes, and then the admission decides. */
const userMarkOf = (connection: ClientConnection): string | null =>
  isByUser(connection) && connection.subject.isBoundToClientId !== true ? userDigest(userOf(connection)) : null

/** Clients with equal marks may take the same sessions. */
const markOf = (connection: ClientConnection): string | null => {
  const login = fencedLoginOf(connection)
  if (login === undefined) return userMarkOf(connection)
  const { digest, isBound } = claimantOf(connection)
  return isBound ? `${digest} ${login} ${bound}` : `${digest} ${login}`
}

/** True if the client has connected to another node after this CONNECT. Such a CONNECT makes no claim. */
export const isSuperseded = (
  records: Pick<Reconciler, "node" | "recordOf">,
  { askedAt, clientId }: Pick<WaitingConnect, "askedAt" | "clientId">
): boolean => {
  const { node, token } = records.recordOf(clientId)
  return node !== records.node && token > askedAt
}

/** True if `last` has come after the claim for `first`, and the response does not hold for it. */
const needsOwnClaim = (first: WaitingConnect, last: WaitingConnect, { _tag }: Claimed): boolean => {
  // A refusal holds for all CONNECTs of its user.
  if (first === last || _tag === "Refused") return false
  if (_tag !== "Granted") return last.connection.hasClosed !== true
  return first.connect.cleanStart !== last.connect.cleanStart || first.expiryMillis !== last.expiryMillis
}
