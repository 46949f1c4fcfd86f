// Decides whether a CONNECT gets a session: by the store, the user of the session, the quotas, the node's limit and
// its memory. A part of the registry, in its turns.
// Limits and quotas are checked before the claim, because a claim ends or moves the session on another node.
import { SetOnce } from "../../base/std/hooks.ts"
import { isOfClient } from "../../config/sessionIds.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { limitAlertOf } from "../../metrics/ledger/limitAlertOf.ts"
import { noOwner, type Owner, ownerOf, shownOwner } from "../../metrics/ledger/Owner.ts"
import type { Connect } from "../../mqtt/Packet.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { claimantOf, describeUser, holderAgainst, isByUser, userOf } from "./access/sessionHolder.ts"
import { fencedLoginOf, keepsOut, whyKeptOut } from "./access/tenantReach.ts"
import { clientIdTaken } from "./alerts.ts"
import type { ClientConnection } from "./ClientConnection.ts"
import type { Session } from "./Session.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { SessionUsage } from "./SessionTallies.ts"

/** Says whether the connection and the session of a client id already belong to an owner. */
export interface OwnPart {
  readonly connections: boolean
  readonly sessions: boolean
}

export interface Found extends OwnPart {
  /** The peers that have not responded in time. */
  readonly silent: ReadonlyArray<string>
}

/** A connection asks the registry for a session with this request, after its CONNECT has passed all checks. */
export interface OpenRequest {
  readonly _tag: "Open"
  readonly clientId: string
  readonly connection: ClientConnection
  readonly connect: Connect
  readonly expiryMillis: number
  /** Set if the CONNECT is older than its request, because it has waited through a pause of the process. */
  readonly arrivalToken?: number | undefined
  /** The request comes again, and has passed the limits and quotas before. */
  readonly isAdmitted?: boolean
  /** A limit or a quota is reached, so the peers were asked about this client id. */
  readonly found?: Found
}

export type ClusterResource = "connections" | "sessions"

/** Counts the connections and sessions of owners on the other nodes. The cluster implements it. */
export interface RemoteUsage {
  /** By the latest reports of the peers, without those in `except`. */
  countOf(resource: ClusterResource, owner: Owner, except?: ReadonlyArray<string>): number
  /** Asks all peers about this client id. */
  find(clientId: string, owner: Owner, done: (found: Found) => void): void
}

/** The registry, as the admission sees it. */
export interface AdmittingRegistry {
  readonly services: SessionServices
  readonly claiming: { chargedOwner(clientId: string): Owner | undefined }
  readonly transfers: { current(clientId: string): Session | undefined }
  get(clientId: string): Session | undefined
  request(request: OpenRequest): boolean
}

/** The node's admission control, as the registry sees it. `listener/Overload.ts` implements it. */
export interface NodeOverload {
  /** True above the watermark. Then a client gets in only if it resumes its own session. */
  readonly isMemoryHigh: boolean
  /** Counts a refusal, and returns it. */
  refuseForMemory(): MqttRefusal
  /** Counts a refusal at another limit, and shows that limit to the operator. */
  refuse(now: number, setting: string, reasonCode: number): MqttRefusal
}

export class Admission {
  /** The other nodes of a cluster. */
  readonly remote = new SetOnce<RemoteUsage>()
  private readonly registry: AdmittingRegistry
  private readonly overload: NodeOverload

  constructor(registry: AdmittingRegistry, overload: NodeOverload) {
    this.overload = overload
    this.registry = registry
  }

  /**
   * Returns what the CONNECT adds to this node. Undefined: it is refused, or it comes to the registry again when the
   * peers have responded.
   */
  admit(request: OpenRequest): SessionUsage | undefined {
    const { clientId, connection } = request
    if (this.refusesSession(request)) return undefined
    if (!isOfClient(clientId)) return { owner: noOwner, connections: 0, sessions: 0, subscriptions: 0 }
    const owner = ownerOf(connection.subject)
    const session = this.registry.get(clientId)
    const present = session?.isFinished === false ? session.usage : undefined
    if (request.isAdmitted !== true && this.stopsAtLimit(request, owner, present)) return undefined
    const isOwn = present?.owner === owner
    return { owner, connections: isOwn ? 1 - present.connections : 1, sessions: isOwn ? 0 : 1, subscriptions: 0 }
  }

  /** A clean start resumes nothing. So it is refused before its password check, which takes memory too. */
  refusalBeforeLogin({ cleanStart }: Connect): MqttRefusal | undefined {
    return cleanStart && this.overload.isMemoryHigh ? this.overload.refuseForMemory() : undefined
  }

  /** Returns true if it has refused the CONNECT. These reasons hold even after a claim. */
  refusesSession(request: OpenRequest): boolean {
    const { clientId, connection, expiryMillis } = request
    if (this.registry.services.journal.failing !== null && expiryMillis > 0) return refuse(request, storeIsClosed)
    if (!isRestricted(connection)) return false
    const session = this.registry.transfers.current(clientId)
    if (session === undefined) return false
    const holder = isByUser(connection) ? holderAgainst(session, claimantOf(connection)) : undefined
    const login = fencedLoginOf(connection)
    // The row of a session need not name its user.
    const isSameUser = session.userName === undefined || session.userName === (connection.subject.userName ?? null)
    if (holder === undefined && (login === undefined || !keepsOut(session, login, isSameUser))) return false
    refuseOtherUser(connection, holder)
    return true
  }

  /** A session without an owner counts as that of its next client. */
  ownPartOf(clientId: string, owner: Owner): OwnPart {
    if (this.registry.claiming.chargedOwner(clientId) === owner) return { connections: true, sessions: true }
    const session = this.registry.transfers.current(clientId)
    const isOwn = session !== undefined && (session.owner === owner || session.owner === noOwner)
    return { connections: isOwn && session.usage.connections > 0, sessions: isOwn }
  }

  private stopsAtLimit(request: OpenRequest, owner: Owner, present: SessionUsage | undefined): boolean {
    const { claiming, services: { journal, ledger: { hasQuota }, log, scheduler, tallies } } = this.registry
    const { clientId, expiryMillis } = request
    const isNew = present === undefined
    tallies.relax()
    // A flood of new client ids must not use up the reserve of a full disk.
    if (isNew && journal.admission.isReserveLow && expiryMillis > 0) return refuse(request, storeIsClosed)
    const { overload } = this
    if (overload?.isMemoryHigh === true && !this.resumes(request, owner)) {
      if (!this.looksUp(request, owner)) refuseWith(request, overload.refuseForMemory())
      return true
    }
    let isFull = isNew && !tallies.admitsSession(owner) && claiming.chargedOwner(clientId) === undefined
    if (isFull && tallies.admitsResumedSession) {
      if (this.looksUp(request, owner)) return true
      isFull = !this.resumes(request, owner)
    }
    const limit = isFull ? "session.max_sessions" : present && tallies.takeoverLimit(owner, present)
    if (limit !== undefined) {
      log.warning(
        "connection refused: too many sessions",
        { client_id: clientId, limit, owner: shownOwner(owner) },
        isFull ? raisedBeside : limitAlertOf(owner, limit)
      )
      if (isFull) overload?.refuse(scheduler.now, limit, ReasonCode.QuotaExceeded)
      return refuse(request, "too many sessions")
    }
    return (hasQuota.connections || hasQuota.sessions) && this.stopsAtQuota(request, owner)
  }

  /** The owner is what authentication has verified. So the client id alone gives no right. */
  private resumes({ clientId, connect, found }: OpenRequest, owner: Owner): boolean {
    return !connect.cleanStart && (found?.sessions === true || this.ownPartOf(clientId, owner).sessions)
  }

  /** Returns true if it asks the peers for the session that the client wants to resume. */
  private looksUp(request: OpenRequest, owner: Owner): boolean {
    return !request.connect.cleanStart && this.askPeers(request, owner, () => refuseWith(request, busy))
  }

  /** Returns false if there is nobody left to ask. Otherwise the request comes again, or `onDropped` is called. */
  private askPeers(request: OpenRequest, owner: Owner, onDropped: () => void): boolean {
    const { registry, remote: { value: remote } } = this
    if (remote === undefined || request.found !== undefined) return false
    remote.find(request.clientId, owner, (found) => {
      // A client that has given up may have a later connection by now.
      if (request.connection.hasClosed === true || !registry.request({ ...request, found })) onDropped()
    })
    return true
  }

  private stopsAtQuota(request: OpenRequest, owner: Owner): boolean {
    const { registry: { services: { counters, log, tallies } }, remote } = this
    const { clientId, found } = request
    const own = this.ownPartOf(clientId, owner)
    const exceeded = (resource: ClusterResource) =>
      own[resource] || found?.[resource] === true
        ? undefined
        : tallies.exceededQuota(resource, owner, 1 + (remote.value?.countOf(resource, owner, found?.silent) ?? 0))
    const limit = exceeded("connections") ?? exceeded("sessions")
    if (limit === undefined) return false
    const refuseAtQuota = () => {
      counters.quota_exceeded_total++
      log.about(
        owner,
        "warning",
        "connection refused: quota exceeded",
        { client_id: clientId, limit, owner: shownOwner(owner) },
        limitAlertOf(owner, limit)
      )
      return refuse(request, `quota exceeded (${limit})`)
    }
    return this.askPeers(request, owner, refuseAtQuota) || refuseAtQuota()
  }
}

const storeIsClosed = "the store takes no changes: no session can be kept"

const busy: MqttRefusal = { reasonCode: ReasonCode.ServerBusy, reason: "the registry of sessions is overloaded" }

const refuseWith = ({ connection }: OpenRequest, { reason, reasonCode }: MqttRefusal): void =>
  connection.post({ _tag: "Refused", reasonCode, reason })

const refuse = (request: OpenRequest, reason: string): true => {
  request.connection.services.counters.sessions_refused_total++
  refuseWith(request, { reasonCode: ReasonCode.QuotaExceeded, reason })
  return true
}

// --- the user of a session (access/sessionHolder.ts) -----------------------------------------------------------------

/** True if some sessions are closed to this client. */
export const isRestricted = (connection: ClientConnection): boolean =>
  isByUser(connection) || fencedLoginOf(connection) !== undefined

/** Without `holder`, the fence of tenants keeps the client out, or the node that has refused gives no reason. */
export const refuseOtherUser = (connection: ClientConnection, holder: string | undefined): void => {
  const { services: { counters, log }, sessionId } = connection
  counters.sessions_refused_total++
  counters.takeovers_refused_total++
  const isFenced = holder === undefined && fencedLoginOf(connection) !== undefined
  if (!isFenced) {
    const client = describeUser(userOf(connection))
    const detail = `The session belongs to ${holder ?? "another user"}, so the broker has refused ${client}.`
    log.alerts.reportOfClient(clientIdTaken, sessionId, detail)
  }
  // The client may get this reason, so it does not name the holder.
  const reason = isFenced
    ? whyKeptOut(connection)
    : "another user has the session of this client id (authentication.takeover)"
  connection.post({ _tag: "Refused", reasonCode: ReasonCode.ClientIdentifierNotValid, reason })
}
