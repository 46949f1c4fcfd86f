// The registry maps each client id to its session. A connection asks it to open a session. The registry then makes a
// new one or resumes the one that is there, and ends a session that the client does not want. Invariant: a client id
// names at most one session that is not over [MQTT-3.1.3-2] [MQTT5-3.1.3-2].
// Here and in the cluster, `clientId` is the id of a session, which also gives its kind (config/sessionIds.ts).
import { kindOf, sessionIdOf, sessionIdOfRow, type SessionKind } from "../config/sessionIds.ts"
import { withMadeBridges } from "../config/madeBridges.ts"
import type { Settings } from "../config/Settings.ts"
import { zonedSettings } from "../config/zonedSettings.ts"
import { noOwner, type Owner } from "../ledger/Owner.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { invariant } from "../otp/invariant.ts"
import { MailboxActor } from "../otp/MailboxActor.ts"
import type { Supervisor } from "../otp/Supervisor.ts"
import type { Subscriber, Subscription } from "../router/Subscriber.ts"
import type { StoredSession } from "../store/Engine.ts"
import { Admission, type AdmittingRegistry } from "./Admission.ts"
import { BridgeRegister } from "./bridges/BridgeRegister.ts"
import type { ClientConnection, SessionCommand } from "./ClientConnection.ts"
import { applyFact } from "./move/applyFact.ts"
import { type GrantedToken, tokenOfConnection } from "./move/outdatedConnect.ts"
import type { ClientFact } from "./move/Reconciler.ts"
import type { Claimed, Readout, RemoteSessions, SessionState } from "./move/RemoteSessions.ts"
import type { SessionMove } from "./move/SessionMove.ts"
import { decodeTaken, takenKind } from "./move/TakenDeliveries.ts"
import { type TransferringRegistry, Transfers } from "./move/Transfers.ts"
import { type ConnectingRegistry, WaitingConnects } from "./move/WaitingConnects.ts"
import type { OpenRequest } from "./OpenRequest.ts"
import { userOf } from "./sameUser.ts"
import { sameClientId, Session, type SessionRegistry } from "./Session.ts"
import type { SessionServices } from "./SessionServices.ts"
import { userDigest } from "./userDigest.ts"

export type SessionsMessage =
  | OpenRequest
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

export type MakeSession = (clientId: string, services: SessionServices, owner: SessionRegistry) => Session

const makeSession: MakeSession = (clientId, services, owner) => new Session(clientId, services, owner)

const mailboxCapacity = 1_048_576

/** A CONNECT needs no claim if this node holds its client id. */
const unclaimed: GrantedToken = { token: 0 }

export class Sessions extends MailboxActor<SessionsMessage>
  implements AdmittingRegistry, ConnectingRegistry, SessionRegistry, TransferringRegistry {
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
  /** The sessions of one zone share their services. */
  private readonly zones = new Map<string, SessionServices>()
  /** Null: there are no other nodes. Set before the broker listens. */
  remote: RemoteSessions | null = null
  readonly admission: Admission = new Admission(this)
  readonly claiming: WaitingConnects = new WaitingConnects(this)
  readonly transfers: Transfers = new Transfers(this)

  /** Each session is a child of `supervisor`. */
  constructor(services: SessionServices, supervisor: Supervisor) {
    super("sessions", services.scheduler, mailboxCapacity)
    this.services = services
    this.supervisor = supervisor
    this.bridges = new BridgeRegister(services.journal)
    this.bridges.follow(() => this.changeSettings(services.settings))
    services.tallies.sessions = () => this.all()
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
    for (const { move } of this.transfers.all()) if (!move.isLingering) count++
    return count
  }

  get isStopping(): boolean {
    return !this.supervisor.isRunning
  }

  get hasClaims(): boolean {
    return this.claiming.size > 0
  }

  get isBridgeDeparting(): boolean {
    return [...this.transfers.all()].some(({ kind, move }) => !move.isLingering && kind === "bridge")
  }

  get(clientId: string): Session | undefined {
    return this.byClientId.get(clientId)
  }

  /** Also finds a session that is on its way to another node. */
  current(clientId: string): Session | undefined {
    const session = this.byClientId.get(clientId)
    if (session?.isFinished === false) return session
    return this.transfers.of(clientId).find(({ isFinished, isOutdated }) => !isFinished && !isOutdated)
  }

  /** Takes a client id from outside. It never finds the session of a bridge or a rule. */
  ofClient(clientId: string): Session | undefined {
    return this.byClientId.get(sessionIdOf(clientId))
  }

  /** True while a CONNECT waits for its claim, or the answer waits in the mailbox. */
  isClaiming(clientId: string): boolean {
    return this.claiming.connectionOf(clientId) !== undefined
  }

  /** All sessions with their subscriptions, from which a router that has crashed rebuilds its table. */
  *subscriptions(): Iterable<[Subscriber, Iterable<Subscription>]> {
    for (const session of this.withDeparting()) {
      if (session.subscriptions !== null) yield [session, session.subscriptions.values()]
    }
  }

  clientIds(): Iterable<string> {
    return this.byClientId.keys()
  }

  all(): Iterable<Session> {
    return this.byClientId.values()
  }

  /** Also the sessions that have left the registry and are not over yet. */
  *withDeparting(): Iterable<Session> {
    yield* this.byClientId.values()
    yield* this.transfers.all()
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

  /** The ids whose clients may find a session to resume on this node, also if a move fails or a claim brings one. */
  resumableIds(): ReadonlyArray<string> {
    const found = [...this.claiming.clientIds()]
    for (const session of this.withDeparting()) {
      if (session.isOfClient && session.expiryMillis > 0 && !session.isOutdated) found.push(session.clientId)
    }
    return found
  }

  /** A CONNECT overtakes other requests, because a take-over has to be quick. Returns false if the mailbox is full. */
  request(message: OpenRequest): boolean {
    if (!this.cast(message)) return false
    this.wakeNext()
    return true
  }

  claimed(clientId: string, claimed: Claimed): void {
    this.cast({ _tag: "Claimed", clientId, claimed })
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
      expiryMillis: attach.expiryMillis,
      isAdmitted: true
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
        this.onOpen(message)
        this.opening = null
        return
      case "Claimed":
        this.opening = this.claiming.connectionOf(message.clientId) ?? null
        this.claiming.answered(message.clientId, message.claimed)
        this.opening = null
        if (this.remote?.tokenOf(message.clientId) !== 0) this.releaseIfUnused(message.clientId)
        return
      case "Yield":
        return this.transfers.yieldUp(message.clientId, message.end, message.reply)
      case "Judge":
        return message.reply(this.isUsers(message.clientId, message.mark))
      case "With":
        return this.runWith(message.clientId, message.run)
      case "Adopt":
        return this.transfers.install(message.state, this.servicesOf(message.state.row.zone ?? ""), message.done)
      case "Early":
        return this.takeEarlyPart(message.state)
      case "Reconcile":
        return applyFact(this.byClientId.get(message.clientId), message.fact)
      case "Stays":
        this.transfers.stayed(message.session)
        return message.done()
      case "Ended":
        if (this.transfers.delete(message.session)) return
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

  // --- a client connects -------------------------------------------------------------------------------------------

  private onOpen(request: OpenRequest): void {
    if (this.needsClaim(request.clientId)) return this.claiming.add(request)
    const added = this.admission.admit(request)
    if (added !== undefined) this.open(request, added.owner, unclaimed)
  }

  open(request: OpenRequest, owner: Owner, granted: GrantedToken): void {
    const { clientId, connect, expiryMillis, connection } = request
    const { cluster: { reconciler }, counters } = this.services
    if (granted.isFinal !== true) applyFact(this.byClientId.get(clientId))
    const outdated = reconciler === null ? undefined : this.transfers.takeOutdated(clientId)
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
      this.transfers.outdate(clientId)
      session = this.create(clientId, connection.services, owner)
      session.userName = connection.subject.userName ?? null
      // Another CONNECT may come before the session's first turn. Setting the expiry now keeps that CONNECT from ending
      // the session. In a cluster, this would also end the client's older sessions.
      session.expiryMillis = expiryMillis
      if (session.isOfClient) counters.sessions_created_total++
    } else if (session.isOfClient) {
      // [MQTT-3.1.2-4] [MQTT5-3.1.2-5]
      counters.sessions_resumed_total++
    }
    session.changeOwner(owner)
    session.charge("connection")
    if (this.remote !== null) session.token = tokenOfConnection(reconciler, this.remote, session, granted)
    if (reconciler?.isUnsettled === true && session.isOfClient) {
      reconciler.connected(clientId, session.token, connect.cleanStart)
    }
    // [MQTT-3.2.2-1] [MQTT-3.2.2-2] [MQTT-3.2.2-3] [MQTT5-3.2.2-2] [MQTT5-3.2.2-3] session present
    session.command({ _tag: "Attach", connection, connect, expiryMillis, sessionPresent: resume, batch })
    if (outdated !== undefined) this.transfers.mergeAtHome(outdated)
  }

  // --- other nodes -------------------------------------------------------------------------------------------------

  private needsClaim(clientId: string): boolean {
    return this.remote !== null && (this.isClaiming(clientId) || !this.remote.holds(clientId))
  }

  /** An open claim may have got the client id already, so the end of an older session must not release it. */
  private releaseIfUnused(clientId: string): void {
    if (this.byClientId.has(clientId) || this.isClaiming(clientId)) return
    const { pendingEnds } = this.services
    // As long as this node holds the client id, another node has to ask here before it accepts the client.
    if (pendingEnds.has(clientId)) {
      pendingEnds.after(clientId, () => this.cast({ _tag: "Reported", clientId }))
    } else this.remote?.ended(clientId)
  }

  /**
   * Returns true if the session belongs to this user or to nobody. If a client waits here for the session, the session
   * counts as that client's.
   */
  isUsers(clientId: string, mark: string): boolean {
    const session = this.current(clientId)
    const waiting = this.claiming.connectionOf(clientId)
    const userName = session !== undefined ? session.userName : waiting === undefined ? undefined : userOf(waiting)
    return userName === undefined || userDigest(userName) === mark
  }

  private takeEarlyPart(state: SessionState): void {
    const { clientId, zone = "" } = state.row
    this.transfers.installEarly(state, this.claiming.connectionOf(clientId)?.services ?? this.servicesOf(zone))
  }

  private runWith(clientId: string, run: (move: SessionMove | undefined) => void): void {
    const session = this.byClientId.get(clientId)
    if (session === undefined || session.isFinished) return run(undefined)
    session.command({ _tag: "Step", run: () => run(session.move) })
  }

  // --- the start of the broker -------------------------------------------------------------------------------------

  /** Before the broker listens, makes a session from its rows in the store. Its deadlines run from `begin` on. */
  restore(stored: StoredSession, subscriptions: ReadonlyArray<Subscription>, committedAt: number): Session {
    const clientId = sessionIdOfRow(stored.row)
    const earlier = this.byClientId.get(clientId)
    this.remove(clientId)
    const session = this.create(clientId, this.servicesOf(stored.row.zone ?? ""))
    session.restore(stored, subscriptions, committedAt)
    if (earlier !== undefined) this.transfers.restoredTwice(earlier, session)
    return session
  }

  /** Before the broker listens, restores what a session has taken from sessions of other nodes. */
  restoreTaken(number: string, value: Uint8Array): void {
    const { clientId, notes } = decodeTaken(value)
    // The record has no zone, which `sessionIdOfRow` would need.
    const session = [clientId, sessionIdOf(clientId)]
      .flatMap((id) => [this.get(id), ...this.transfers.of(id)])
      .find((one) => String(one?.durable?.number) === number)
    if (session !== undefined) session.move.restoreTaken(notes)
    else this.services.journal.deleteRecordLazily(takenKind, number)
  }

  /** Gives new settings of the node to all sessions and groups. */
  changeSettings(settings: Settings): void {
    this.services.settings = settings
    const all = withMadeBridges(settings, this.bridges.made)
    for (const [zone, services] of this.zones) services.settings = zonedSettings(all, zone)
  }

  /** If this node's settings do not have the zone, the limits of the node apply. */
  private servicesOf(zone: string): SessionServices {
    if (zone === "") return this.services
    const known = this.zones.get(zone)
    if (known !== undefined) return known
    const settings = zonedSettings(withMadeBridges(this.services.settings, this.bridges.made), zone)
    const services = { ...this.services, zone, settings, drops: this.services.zoneDrops.of(zone) }
    this.zones.set(zone, services)
    return services
  }

  // --- the table, for this file and for the transfers ---------------------------------------------------------------

  create(clientId: string, { zone }: SessionServices, owner: Owner = noOwner): Session {
    invariant(this.byClientId.get(clientId)?.isFinished !== false, "a client id names one session that is not over")
    const make = this.makers.get(kindOf(clientId)) ?? makeSession
    const session = make(clientId, this.servicesOf(zone), this)
    session.owner = owner
    // The child's id is a number, because a former session of the same client may still be ending.
    this.supervisor.startChild({ id: ++this.serial, kind: "worker", restart: "transient", start: session })
    this.enter(session)
    return session
  }

  enter(session: Session): void {
    this.byClientId.set(session.clientId, session)
    session.charge(session.connected ? "connection" : "session")
    if (!session.isOfClient) this.ownIds.add(session.clientId)
  }

  remove(clientId: string): void {
    this.byClientId.get(clientId)?.charge("nothing")
    this.byClientId.delete(clientId)
    this.ownIds.delete(clientId)
  }
}
