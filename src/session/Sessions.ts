// The registry maps each client id to its session. A connection asks it to open a session. The registry then makes a
// new one or resumes the one that is there, and ends a session that the client does not want. Invariant: a client id
// names at most one session that is not over [MQTT-3.1.3-2] [MQTT5-3.1.3-2].
// Here and in the cluster, `clientId` is the id of a session, which also gives its kind (config/sessionIds.ts).
import { isOfClient, kindOf, sessionIdOf, sessionIdOfRow, type SessionKind } from "../config/sessionIds.ts"
import { withMadeBridges } from "../config/madeBridges.ts"
import type { Connect } from "../mqtt/Packet.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { invariant } from "../otp/invariant.ts"
import { MailboxActor } from "../otp/MailboxActor.ts"
import type { Supervisor } from "../otp/Supervisor.ts"
import type { Subscriber, Subscription } from "../router/Subscriber.ts"
import type { StoredSession } from "../store/Engine.ts"
import { BridgeRegister } from "./bridges/BridgeRegister.ts"
import type { ClientConnection, ConnectionEvent, SessionCommand } from "./ClientConnection.ts"
import type { ClientFact } from "./move/Reconciler.ts"
import {
  type Claimed,
  type Readout,
  type RemoteSessions,
  type SessionState,
  takenOverElsewhere
} from "./move/RemoteSessions.ts"
import { type SessionServices, zonedServices } from "./SessionServices.ts"
import { sameClientId, Session, type SessionOwner } from "./Session.ts"
import { whenCommitted } from "../store/whenCommitted.ts"
import type { SessionMove } from "./move/SessionMove.ts"
import { decodeTaken, takenKind } from "./move/TakenDeliveries.ts"
import { userDigest } from "./userDigest.ts"
import { mergeOnNode } from "./move/mergeOnNode.ts"
import { mergeInto } from "./move/mergeInto.ts"

export type SessionsMessage =
  | {
    readonly _tag: "Open"
    readonly clientId: string
    readonly connection: ClientConnection
    readonly connect: Connect
    readonly expiryMillis: number
  }
  | { readonly _tag: "Claimed"; readonly clientId: string; readonly claimed: Claimed }
  /** Another node has claimed the client id. With `end`, the session only has to end here. */
  | {
    readonly _tag: "Yield"
    readonly clientId: string
    readonly end: boolean
    readonly reply: (readout: Readout | null) => void
  }
  /** Another node wants the session for this user (userDigest.ts). */
  | {
    readonly _tag: "Judge"
    readonly clientId: string
    readonly mark: string
    readonly reply: (may: boolean) => void
  }
  /** Runs in the turn of the session. Undefined: there is no session of this client id. */
  | { readonly _tag: "With"; readonly clientId: string; readonly run: (move: SessionMove | undefined) => void }
  /** A session comes from another node, although no client waits for it here. */
  | { readonly _tag: "Adopt"; readonly state: SessionState; readonly done: (batch: number) => void }
  | { readonly _tag: "Early"; readonly state: SessionState }
  /** The cluster has a new fact about this client id. Without `fact`, the reconciler has it. */
  | { readonly _tag: "Reconcile"; readonly clientId: string; readonly fact: ClientFact | undefined }
  | { readonly _tag: "Stays"; readonly session: Session; readonly done: () => void }
  | { readonly _tag: "Ended"; readonly session: Session }
  /** The reports about the end of the client's last connection have arrived. */
  | { readonly _tag: "Reported"; readonly clientId: string }
  | { readonly _tag: "End"; readonly clientId: string; readonly reasonCode: number; readonly reason: string }

const superseded: ConnectionEvent = {
  _tag: "Close",
  reasonCode: ReasonCode.SessionTakenOver,
  reason: takenOverElsewhere
}

export type MakeSession = (clientId: string, services: SessionServices, owner: SessionOwner) => Session

const makeSession: MakeSession = (clientId, services, owner) => new Session(clientId, services, owner)

type Open = Extract<SessionsMessage, { readonly _tag: "Open" }>

/** The CONNECTs that wait until the cluster has granted their client id. The times are tokens from their arrival. */
interface Claiming {
  /** The CONNECT that has caused the claim. */
  readonly first: Open
  readonly firstAskedAt: number
  last: Open
  askedAt: number
}

const mailboxCapacity = 1_048_576

const anotherUsers: ConnectionEvent = {
  _tag: "Refused",
  reasonCode: ReasonCode.ClientIdentifierNotValid,
  reason: "another user has the session of this client id (authentication.takeover)"
}

const isByUser = (connection: ClientConnection): boolean =>
  connection.services.settings.authentication.takeover === "same_user"

const userOf = (connection: ClientConnection): string | null => connection.subject.userName ?? null

const mayTakeOver = ({ userName }: Session, connection: ClientConnection): boolean =>
  !isByUser(connection) || userName === undefined || userName === userOf(connection)

export class Sessions extends MailboxActor<SessionsMessage> implements SessionOwner {
  readonly bridges: BridgeRegister
  readonly services: SessionServices
  private readonly supervisor: Supervisor
  private serial = 0
  /** The connection whose CONNECT is being handled. After a crash it gets a refusal instead of waiting for ever. */
  private opening: ClientConnection | null = null
  private readonly byClientId = new Map<string, Session>()
  /** The ids in `byClientId` that belong to bridges and message rules. */
  private readonly ownIds = new Set<string>()
  /** The sessions of bridges and message rules take only some of the messages. Set before sessions are restored. */
  readonly makers = new Map<SessionKind, MakeSession>()
  /** Restored sessions of one zone share their services. */
  private readonly zones = new Map<string, SessionServices>()
  /** Null: there are no other nodes. Set before the broker listens. */
  remote: RemoteSessions | null = null
  private readonly claiming = new Map<string, Claiming>()
  /** Sessions that are leaving for another node. */
  private readonly departing = new Set<Session>()

  /** Each session is a child of `supervisor`. */
  constructor(services: SessionServices, supervisor: Supervisor) {
    super("sessions", services.scheduler, mailboxCapacity)
    this.services = services
    this.supervisor = supervisor
    this.bridges = new BridgeRegister(services.journal)
  }

  /** The number of sessions of all kinds. */
  get size(): number {
    return this.byClientId.size
  }

  /** The number of sessions of clients. */
  get clientCount(): number {
    return this.byClientId.size - this.ownIds.size
  }

  /** How many sessions are leaving for other nodes, without copies that only relay messages. */
  get departingCount(): number {
    let count = 0
    for (const { move } of this.departing) if (!move.isLingering) count++
    return count
  }

  get isStopping(): boolean {
    return !this.supervisor.isRunning
  }

  get hasClaims(): boolean {
    return this.claiming.size > 0
  }

  get isBridgeDeparting(): boolean {
    return [...this.departing].some(({ kind, move }) => !move.isLingering && kind === "bridge")
  }

  get(clientId: string): Session | undefined {
    return this.byClientId.get(clientId)
  }

  /** Takes a client id from outside. It never finds the session of a bridge or a rule. */
  ofClient(clientId: string): Session | undefined {
    return this.byClientId.get(sessionIdOf(clientId))
  }

  /** True while a CONNECT waits for its claim, or the answer waits in the mailbox. */
  isClaiming(clientId: string): boolean {
    return this.claiming.has(clientId)
  }

  /** All sessions with their subscriptions, from which a router that has crashed rebuilds its table. */
  *subscriptions(): Iterable<[Subscriber, Iterable<Subscription>]> {
    for (const session of this.byClientId.values()) {
      if (session.subscriptions !== null) yield [session, session.subscriptions.values()]
    }
    for (const session of this.departing) {
      if (session.subscriptions !== null) yield [session, session.subscriptions.values()]
    }
  }

  clientIds(): Iterable<string> {
    return this.byClientId.keys()
  }

  all(): Iterable<Session> {
    return this.byClientId.values()
  }

  *ofClients(): Iterable<Session> {
    for (const session of this.byClientId.values()) if (session.isOfClient) yield session
  }

  *ofBridgesAndRules(): Iterable<Session> {
    for (const id of this.ownIds) {
      const session = this.byClientId.get(id)
      if (session !== undefined) yield session
    }
  }

  /** The ids of connected clients whose sessions outlive their connections. */
  keptOfClients(): ReadonlyArray<string> {
    const found: Array<string> = []
    for (const { clientId, connected, expiryMillis } of this.ofClients()) {
      if (connected && expiryMillis > 0) found.push(clientId)
    }
    return found
  }

  /** A CONNECT overtakes other requests, because a take-over has to be quick. Returns false if the mailbox is full. */
  request(message: Open): boolean {
    if (!this.cast(message)) return false
    this.wakeNext()
    return true
  }

  sessionEnded(session: Session): void {
    this.cast({ _tag: "Ended", session })
  }

  stays(session: Session, done: () => void): void {
    this.cast({ _tag: "Stays", session, done })
  }

  reopen(attach: Extract<SessionCommand, { readonly _tag: "Attach" }>, clientId: string): void {
    this.cast({
      _tag: "Open",
      clientId,
      connection: attach.connection,
      connect: attach.connect,
      expiryMillis: attach.expiryMillis
    })
  }

  /**
   * The client has connected to another node. The reply is null if there is nothing to move. With `end`, the session
   * only has to end here.
   */
  yieldTo(clientId: string, end: boolean, reply: (readout: Readout | null) => void): void {
    if (!this.cast({ _tag: "Yield", clientId, end, reply })) reply(null)
  }

  /**
   * Asks whether another node may have the session for this user (userDigest.ts). A registry that is too busy says no.
   */
  judge(clientId: string, mark: string, reply: (may: boolean) => void): void {
    if (!this.cast({ _tag: "Judge", clientId, mark, reply })) reply(false)
  }

  /** Runs in the turn of the session. Undefined: there is no session of this client id. */
  with(clientId: string, run: (move: SessionMove | undefined) => void): void {
    this.cast({ _tag: "With", clientId, run })
  }

  /** Takes a session from another node, although no client waits for it here. `done` gets the batch that has it. */
  adopt(state: SessionState, done: (batch: number) => void): void {
    this.cast({ _tag: "Adopt", state, done })
  }

  /** Takes an early part of a bridge's long queue from another node. Returns false if the mailbox is full. */
  takeEarly(state: SessionState): boolean {
    return this.cast({ _tag: "Early", state })
  }

  reconcile(clientId: string, fact?: ClientFact): void {
    if (this.byClientId.has(clientId)) this.cast({ _tag: "Reconcile", clientId, fact })
  }

  protected handle(message: SessionsMessage): void {
    switch (message._tag) {
      case "Open":
        this.opening = message.connection
        if (this.remote !== null && (this.claiming.has(message.clientId) || !this.remote.holds(message.clientId))) {
          this.claim(this.remote, message)
        } else this.open(message)
        this.opening = null
        return
      case "Claimed":
        this.claimed(message.clientId, message.claimed)
        if (this.remote?.tokenOf(message.clientId) !== 0) this.releaseIfUnused(message.clientId)
        return
      case "Yield":
        return this.yieldUp(message.clientId, message.end, message.reply)
      case "Judge":
        return message.reply(this.isUsers(message.clientId, message.mark))
      case "With":
        return this.runWith(message.clientId, message.run)
      case "Adopt":
        return this.install(message.state, this.servicesOf(message.state.row.zone ?? ""), message.done)
      case "Early":
        return this.passEarly(message.state)
      case "Reconcile":
        return this.applyFact(this.byClientId.get(message.clientId), message.fact)
      case "Stays":
        return this.stayed(message.session, message.done)
      case "Ended":
        if (this.departing.delete(message.session)) return
        if (this.byClientId.get(message.session.clientId) === message.session) {
          this.remove(message.session.clientId)
          this.releaseIfUnused(message.session.clientId)
        }
        return
      case "Reported":
        if (this.remote?.tokenOf(message.clientId) !== 0) this.releaseIfUnused(message.clientId)
        return
      case "End":
        this.byClientId.get(message.clientId)?.command(message)
        return
      default:
        return message satisfies never
    }
  }

  protected override restarted(): void {
    super.restarted()
    this.opening?.post({ _tag: "Refused", reasonCode: ReasonCode.ServerUnavailable, reason: "the registry crashed" })
    this.opening = null
  }

  /** Returns true if the CONNECT was refused. */
  private refused({ clientId, expiryMillis, connection }: Open): boolean {
    const { counters, journal, log, settings } = this.services
    if (journal.failing !== null && expiryMillis > 0) {
      counters.sessions_refused_total++
      connection.post({
        _tag: "Refused",
        reasonCode: ReasonCode.QuotaExceeded,
        reason: "the store takes no changes: no session can be kept"
      })
      return true
    }
    const present = this.byClientId.get(clientId)
    if (present !== undefined && !present.isFinished && !mayTakeOver(present, connection)) {
      this.refuseOtherUser(connection)
      return true
    }
    if (present !== undefined || !isOfClient(clientId) || this.clientCount < settings.session.maxSessions) return false
    counters.sessions_refused_total++
    log.warning("connection refused: too many sessions", { client_id: clientId, limit: "session.max_sessions" })
    connection.post({ _tag: "Refused", reasonCode: ReasonCode.QuotaExceeded, reason: "too many sessions" })
    return true
  }

  private refuseOtherUser(connection: ClientConnection): void {
    const { counters } = this.services
    counters.sessions_refused_total++
    counters.takeovers_refused_total++
    connection.post(anotherUsers)
  }

  private refuseForNow(connection: ClientConnection, reason: string): void {
    this.services.counters.sessions_unavailable_total++
    connection.post({ _tag: "Refused", reasonCode: ReasonCode.ServerUnavailable, reason })
  }

  /** `token` is that of the claim. 0: there was none. */
  private open(message: Open, token = 0): void {
    if (this.refused(message)) return
    const { clientId, connect, expiryMillis, connection } = message
    const { cluster: { reconciler }, counters } = this.services
    const outdated = reconciler === null ? undefined : this.takeOutdated(clientId)
    const present = this.byClientId.get(clientId)
    let session = present?.isFinished === true ? undefined : present
    // [MQTT-3.1.4-3] [MQTT5-3.1.4-4] [MQTT-3.1.2-6] [MQTT5-3.1.2-4] A clean start ends the present session. Any CONNECT
    // ends a session that was meant to end with its connection.
    let batch = 0
    const resume = session !== undefined && !connect.cleanStart && session.expiryMillis > 0
    if (session !== undefined && !resume) {
      session.returned()
      session.command({
        _tag: "End",
        reasonCode: ReasonCode.SessionTakenOver,
        reason: "taken over by a new connection",
        detail: sameClientId(connection.peer)
      })
      this.remove(clientId)
      session = undefined
    }
    if (!resume && present !== undefined) batch = present.forget()
    if (session === undefined) {
      // [MQTT-3.1.2-4] [MQTT5-3.1.2-6] [MQTT31-8] There is no session, so the client gets a new one.
      session = this.create(clientId, connection.services)
      session.userName = connection.subject.userName ?? null
      // Another CONNECT may come before the session's first turn. Setting the expiry now keeps that CONNECT from ending
      // the session. In a cluster, this would also end the client's older sessions.
      session.expiryMillis = expiryMillis
      if (session.isOfClient) counters.sessions_created_total++
    } else if (session.isOfClient) {
      // [MQTT-3.1.2-4] [MQTT5-3.1.2-5]
      counters.sessions_resumed_total++
    }
    if (this.remote !== null) session.token = this.tokenFor(this.remote, session, token)
    if (reconciler?.isUnsettled === true && session.isOfClient) {
      reconciler.connected(clientId, session.token, connect.cleanStart)
    }
    // [MQTT-3.2.2-1] [MQTT-3.2.2-2] [MQTT-3.2.2-3] [MQTT5-3.2.2-2] [MQTT5-3.2.2-3] session present
    session.command({ _tag: "Attach", connection, connect, expiryMillis, sessionPresent: resume, batch })
    if (outdated !== undefined) this.mergeAtHome(outdated)
  }

  // --- other nodes -------------------------------------------------------------------------------------------------

  /**
   * Chooses the token of a connection. After a long wait, the claim's token may be older than that of another
   * connection of the client.
   */
  private tokenFor(remote: RemoteSessions, { clientId, token }: Session, claimed: number): number {
    const fact = this.services.cluster.reconciler?.factOf(clientId)
    const latest = Math.max(token, fact?.token ?? 0, fact?.endedBefore ?? 0)
    return claimed > latest ? claimed : Math.max(token, claimed, remote.attached(clientId))
  }

  /** Applies the cluster's fact about a client to its session here: the session or its will may be outdated. */
  private applyFact(session: Session | undefined, given?: ClientFact): void {
    const { cluster: { reconciler }, settings } = this.services
    if (reconciler === null || session === undefined || session.isFinished || !session.isOfClient) return
    const { clientId, token } = session
    const fact = given ?? reconciler.factOf(clientId)
    const dismiss = (reasonCode: number, reason: string) =>
      session.command({ _tag: "Step", run: () => session.dismiss(reasonCode, reason) })
    if (token < fact.endedBefore) {
      if (token < fact.token) session.outdate()
      session.move.isOutdated = true
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    } else if (token < fact.token && fact.node !== settings.node.name) {
      session.outdate()
      dismiss(ReasonCode.SessionTakenOver, takenOverElsewhere)
    } else if (token < fact.willsBefore || reconciler.hasWillOvertaken(clientId, token)) {
      dismiss(ReasonCode.UnspecifiedError, "another node has published its will while this node was out of reach")
    }
  }

  /** Removes the session of this client id from the registry if no client may resume it. */
  private takeOutdated(clientId: string): Session | undefined {
    const session = this.byClientId.get(clientId)
    this.applyFact(session)
    if (session === undefined || session.isFinished || !session.isOutdated) return undefined
    this.remove(clientId)
    return session
  }

  private claim(remote: RemoteSessions, message: Open, since?: number): void {
    const { clientId } = message
    const askedAt = since ?? this.services.cluster.reconciler?.arrivalToken() ?? 0
    const waiting = this.claiming.get(clientId)
    if (waiting !== undefined) {
      // If two users wait, the first one gets the session. If one user waits twice, the later connection gets it.
      if (isByUser(message.connection) && userOf(waiting.last.connection) !== userOf(message.connection)) {
        return this.refuseOtherUser(message.connection)
      }
      waiting.last.connection.post(superseded)
      waiting.last = message
      waiting.askedAt = askedAt
      return
    }
    if (this.refused(message)) return
    this.claiming.set(clientId, { first: message, firstAskedAt: askedAt, last: message, askedAt })
    this.services.counters.sessions_claimed_total++
    // Even for a clean start, the session has to move here if this node must check its user.
    const byUser = isByUser(message.connection)
    const mark = byUser ? userDigest(userOf(message.connection)) : null
    remote.claim(
      {
        clientId,
        resume: !message.connect.cleanStart || byUser,
        mark,
        askedAt,
        isDurable: message.expiryMillis > 0,
        isAbandoned: () => this.claiming.get(clientId)?.last.connection.hasClosed === true
      },
      (claimed) => this.cast({ _tag: "Claimed", clientId, claimed })
    )
  }

  private claimed(clientId: string, claimed: Claimed): void {
    const waiting = this.claiming.get(clientId)
    this.claiming.delete(clientId)
    const message = waiting?.last
    if (waiting !== undefined && this.remote !== null && this.needsOwnClaim(waiting, claimed)) {
      return this.claim(this.remote, waiting.last, waiting.askedAt)
    }
    if (claimed._tag !== "Granted") {
      if (message === undefined) return
      if (claimed._tag === "Unavailable") return this.refuseForNow(message.connection, claimed.reason)
      return claimed._tag === "Refused" ? this.refuseOtherUser(message.connection) : message.connection.post(superseded)
    }
    const { state } = claimed
    if (state !== null) {
      this.install(
        state,
        message?.connection.services ?? this.services,
        (batch) => claimed.installed?.(batch)
      )
    }
    if (message === undefined) return
    this.opening = message.connection
    const askedAt = waiting?.askedAt ?? 0
    // The client may have abandoned this CONNECT long ago. Its new session must not outrank a session that the client
    // has used since then.
    const { reconciler } = this.services.cluster
    const isLate = state === null && reconciler !== null && reconciler.hasWaitedLong(askedAt)
    const token = isLate ? askedAt : claimed.token
    // A connection that is gone must not begin a session that outranks the one of a later connection.
    const isAbandoned = message.connection.hasClosed === true && reconciler?.isSuperseded(clientId, askedAt) === true
    const isOvertaken = state === null && reconciler?.isSuperseded(clientId, token) === true &&
      !this.hasEndedOther(clientId, claimed.from)
    if (claimed.isFinal === true) this.open(message, claimed.token)
    else if (isAbandoned || isOvertaken) message.connection.post(superseded)
    else this.open(message, token)
    this.opening = null
  }

  /** An open claim may have got the client id already, so the end of an older session must not release it. */
  private releaseIfUnused(clientId: string): void {
    if (this.byClientId.has(clientId) || this.claiming.has(clientId)) return
    const { pendingEnds } = this.services
    // As long as this node holds the client id, another node has to ask here before it accepts the client.
    if (pendingEnds.has(clientId)) {
      pendingEnds.after(clientId, () => this.cast({ _tag: "Reported", clientId }))
    } else this.remote?.ended(clientId)
  }

  /** True if another CONNECT has come after the claim, and the answer does not hold for it. */
  private needsOwnClaim({ first, firstAskedAt, last }: Claiming, claimed: Claimed): boolean {
    if (first === last) return false
    if (claimed._tag !== "Granted") return true
    if (claimed.isFinal === true) {
      return first.connect.cleanStart !== last.connect.cleanStart || first.expiryMillis !== last.expiryMillis
    }
    // The client may have taken its session to another node between the two CONNECTs.
    return claimed.state === null && !this.hasEndedOther(last.clientId, claimed.from) &&
      this.services.cluster.reconciler?.isSuperseded(last.clientId, firstAskedAt) === true
  }

  /**
   * True if the client's latest session has ended on the node that a claim has asked. The claim itself may have caused
   * that, so the CONNECT here has to be served. Otherwise the client would lose both connections.
   */
  private hasEndedOther(clientId: string, asked: string | undefined): boolean {
    const fact = this.services.cluster.reconciler?.factOf(clientId)
    return fact !== undefined && fact.token < fact.endedBefore && fact.node === asked
  }

  /**
   * Returns true if the session belongs to this user or to nobody. If a client waits here for the session, the session
   * counts as that client's.
   */
  private isUsers(clientId: string, mark: string): boolean {
    const session = this.byClientId.get(clientId)
    const waiting = this.claiming.get(clientId)?.last.connection
    const there = session !== undefined && !session.isFinished
    const userName = there ? session.userName : waiting === undefined ? undefined : userOf(waiting)
    return userName === undefined || userDigest(userName) === mark
  }

  private install(state: SessionState, services: SessionServices, done: (batch: number) => void): void {
    const { clientId, outdated, token } = state.row
    const found = this.byClientId.get(clientId)
    const present = found?.isFinished === false ? found : undefined
    this.applyFact(present)
    if (present !== undefined) {
      const isNewer = present.isOutdated || (present.isOfClient && outdated !== true && (token ?? 0) > present.token)
      if (!isNewer) return this.merge(present, state, done)
      present.outdate()
      this.remove(clientId)
    }
    const session = this.create(clientId, services)
    session.token = (session.isOfClient ? token : undefined) ?? this.remote?.tokenOf(clientId) ?? 0
    session.install(state, done)
    this.applyFact(session)
    if (present !== undefined) this.mergeAtHome(present)
  }

  /** A new session begins without subscriptions. So new messages still join the end of the queue on the other node. */
  private passEarly(state: SessionState): void {
    const { clientId, zone = "" } = state.row
    if (this.byClientId.get(clientId)?.isFinished !== false) {
      const services = this.claiming.get(clientId)?.last.connection.services ?? this.servicesOf(zone)
      const nothing = {
        subscriptions: [],
        deliveries: [],
        seen: [],
        received: undefined,
        from: { node: "", session: 0 }
      }
      const session = this.create(clientId, services)
      session.token = this.remote?.tokenOf(clientId) ?? 0
      session.install({ ...state, ...nothing }, () => {})
      session.move.stopHolding()
      session.move.awaitsSubscriptions = true
    }
    this.runWith(clientId, (move) => move?.takeEarly(state))
  }

  private merge(present: Session, state: SessionState, done: (batch: number) => void): void {
    if (this.isAnothers(present, state)) return this.giveUp(present, state, done)
    present.command({ _tag: "Step", run: () => mergeInto(present, state, done) })
  }

  private isAnothers({ userName }: Session, { row }: SessionState): boolean {
    return this.services.settings.authentication.takeover === "same_user" && row.userName !== undefined &&
      userName !== undefined && row.userName !== userName
  }

  /**
   * Two users had a session of this client id while their nodes did not see each other. Neither gets the messages of
   * the other.
   */
  private giveUp(present: Session, { deliveries, row }: SessionState, done: (batch: number) => void): void {
    const { counters, log } = this.services
    counters.deliveries_dropped_denied_total += deliveries.length
    log.warning("session of another user dropped: its client id was taken meanwhile", () => ({
      client_id: row.clientId,
      user_name: row.userName ?? undefined,
      current_user_name: present.userName ?? undefined,
      deliveries: deliveries.length
    }))
    present.command({
      _tag: "Step",
      run: () => {
        present.move.keepOut()
        done(this.services.journal.barrier())
      }
    })
  }

  private yieldUp(clientId: string, end: boolean, reply: (readout: Readout | null) => void): void {
    const session = this.byClientId.get(clientId)
    if (session === undefined || session.isFinished) return reply(null)
    this.remove(clientId)
    const { journal } = this.services
    // Until its end is on disk, a crash would bring the session and its will back.
    const isStored = session.durable !== null || session.details.will !== null
    const ended = () => whenCommitted(journal, isStored ? journal.barrier() : 0, () => reply(null))
    if (end) {
      session.returned()
      session.forget()
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    }
    this.departing.add(session)
    session.command({ _tag: "Depart", reply: (readout) => readout === null ? ended() : reply(readout) })
  }

  private runWith(clientId: string, run: (move: SessionMove | undefined) => void): void {
    const session = this.byClientId.get(clientId)
    if (session === undefined || session.isFinished) return run(undefined)
    session.command({ _tag: "Step", run: () => run(session.move) })
  }

  /**
   * The session could not leave. If its client has come back meanwhile, the new session gets the messages of this one.
   */
  private stayed(session: Session, done: () => void): void {
    if (this.departing.delete(session) && !session.isFinished) {
      this.applyFact(session)
      const present = this.byClientId.get(session.clientId)
      if (present === undefined || present.isFinished) this.enter(session)
      else if (present.isOutdated && !session.isOutdated) {
        this.enter(session)
        this.mergeAtHome(present)
      } else this.mergeAtHome(session)
    }
    done()
  }

  /** Merges a session that is not in the registry into the one that its client has now. */
  private mergeAtHome(older: Session): void {
    const { clientId } = older
    const newer = this.byClientId.get(clientId)
    if (newer === undefined) return
    this.departing.add(older)
    mergeOnNode({
      older,
      newer,
      isCurrent: () => this.byClientId.get(clientId) === newer && !newer.isFinished,
      merge: (state, done) => this.merge(newer, state, done)
    })
  }

  /** Before the broker listens, makes a session from its rows in the store. Its deadlines run from `begin` on. */
  restore(stored: StoredSession, subscriptions: ReadonlyArray<Subscription>, committedAt: number): Session {
    const clientId = sessionIdOfRow(stored.row)
    // The store has two sessions of this client, because the broker was killed just after one replaced the other.
    this.byClientId.get(clientId)?.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: "" })
    this.remove(clientId)
    const session = this.create(clientId, this.servicesOf(stored.row.zone ?? ""))
    session.restore(stored, subscriptions, committedAt)
    return session
  }

  /** Before the broker listens, restores what a session has taken from sessions of other nodes. */
  restoreTaken(number: string, value: Uint8Array): void {
    const { clientId, notes } = decodeTaken(value)
    // The record has no zone, which `sessionIdOfRow` would need.
    const session = [this.get(clientId), this.ofClient(clientId)].find((one) => String(one?.durable?.number) === number)
    if (session !== undefined) session.move.restoreTaken(notes)
    else this.services.journal.deleteRecordLazily(takenKind, number)
  }

  /** If this node's settings do not have the zone, the limits of the node apply. */
  private servicesOf(zone: string): SessionServices {
    if (zone === "") return this.services
    const known = this.zones.get(zone)
    if (known !== undefined) return known
    const services = zonedServices(this.services, withMadeBridges(this.services.settings, this.bridges.made), zone)
    this.zones.set(zone, services)
    return services
  }

  private create(clientId: string, services: SessionServices): Session {
    invariant(this.byClientId.get(clientId)?.isFinished !== false, "a client id names one session that is not over")
    const make = this.makers.get(kindOf(clientId)) ?? makeSession
    const session = make(clientId, services, this)
    // The child's id is a number, because a former session of the same client may still be ending.
    this.supervisor.startChild({ id: ++this.serial, kind: "worker", restart: "transient", start: session })
    this.enter(session)
    return session
  }

  private enter(session: Session): void {
    this.byClientId.set(session.clientId, session)
    if (!session.isOfClient) this.ownIds.add(session.clientId)
  }

  private remove(clientId: string): void {
    this.byClientId.delete(clientId)
    this.ownIds.delete(clientId)
  }
}
