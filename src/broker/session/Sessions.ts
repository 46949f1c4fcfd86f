// The registry maps each client id to its session. A connection asks it to open a session. The registry then makes a
// new one or resumes the one that is there, and ends a session that the client does not want. Invariant: a client id
// names at most one session that is not over [MQTT-3.1.3-2] [MQTT5-3.1.3-2].
// Here and in the cluster, `clientId` is the id of a session, which also gives its kind (config/sessionIds.ts).
import { MailboxActor } from "../../base/otp/MailboxActor.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { invariant } from "../../base/std/invariant.ts"
import { kindOf, sessionIdOf, sessionIdOfRow, type SessionKind } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { zonedSettings } from "../../config/zonedSettings.ts"
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { StoredSession } from "../../store/Engine.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import type { Subscriber } from "../router/Route.ts"
import type { Subscription } from "../router/Subscription.ts"
import {
  describeUser,
  epochColumn,
  isForeign,
  mayResume,
  restoreEpoch,
  setUser,
  userOf
} from "./access/sessionHolder.ts"
import { Admission, type AdmittingRegistry, type NodeOverload, type OpenRequest } from "./Admission.ts"
import { sessionLost } from "./alerts.ts"
import { BridgeRegister } from "./bridges/BridgeRegister.ts"
import { BridgeSession } from "./bridges/BridgeSession.ts"
import { changeOwner, charge } from "./charges.ts"
import type { ClientConnection } from "./ClientConnection.ts"
import { KeptQueues } from "./KeptQueues.ts"
import { type Attach, sameClientId } from "./life/attachment.ts"
import { endInStore } from "./life/end.ts"
import { restoreSession } from "./life/restore.ts"
import { clientReturned } from "./life/wills.ts"
import type { RemoteSessions } from "./move/RemoteSessions.ts"
import { type TransferringRegistry, Transfers } from "./move/Transfers.ts"
import { type ConnectingRegistry, WaitingConnects } from "./move/WaitingConnects.ts"
import { reportDrops } from "./reportDrops.ts"
import { Session, type SessionRegistry } from "./Session.ts"
import type { SessionServices } from "./SessionServices.ts"

export type SessionsMessage =
  | OpenRequest
  | { readonly _tag: "Step"; readonly run: () => void }
  | { readonly _tag: "Ended"; readonly session: Session }
  | { readonly _tag: "End"; readonly clientId: string; readonly reasonCode: number; readonly reason: string }

export type MakeSession = (clientId: string, services: SessionServices, owner: SessionRegistry) => Session

const makeSession: MakeSession = (clientId, services, owner) => new Session(clientId, services, owner)

const mailboxCapacity = 1_048_576

/** The client of this session has not asked for its end, so the loss of its messages raises an alert. */
const reportForeignEnd = (session: Session, connection: ClientConnection): void => {
  if (session.expiryMillis === 0 || session.pending === 0 || !session.isOfClient) return
  if (!isForeign(session, connection)) return
  const reason = `${describeUser(userOf(connection))} has ended the session of another login`
  reportDrops(session.services, session, { kind: sessionLost, count: session.countPromised(), reason })
}

/** Returns a function that gives the session back to its present user. Undefined: its user does not change. */
const userRestorer = (session: Session, nextUser: string | null, nextOwner: Owner): (() => void) | undefined => {
  const { owner, userName } = session
  if (userName === nextUser && owner === nextOwner) return undefined
  const { userEpoch = 0 } = epochColumn(session)
  return () => {
    session.userName = userName
    if (userEpoch > 0 || epochColumn(session).userEpoch !== undefined) restoreEpoch(session, { userEpoch })
    changeOwner(session, owner)
  }
}

export class Sessions extends MailboxActor<SessionsMessage>
  implements AdmittingRegistry, ConnectingRegistry, SessionRegistry, TransferringRegistry {
  readonly bridges: BridgeRegister
  readonly kept: KeptQueues
  readonly services: SessionServices
  private readonly supervisor: Supervisor
  private serial = 0
  /** The connection whose CONNECT is being handled. After a crash it gets a refusal instead of waiting for ever. */
  opening: ClientConnection | null = null
  private readonly byClientId = new Map<string, Session>()
  /** The ids in `byClientId` that belong to bridges and message rules. */
  private readonly ownIds = new Set<string>()
  /** The sessions of bridges and message rules take only some of the messages. `RuleSessions` adds its maker. */
  readonly makers: Map<SessionKind, MakeSession> = new Map([
    ["bridge", (clientId, services, registry) => new BridgeSession(clientId, services, registry, this.bridges)]
  ])
  /** The batches that end replaced sessions, by client id, until they are committed. */
  private readonly unstoredEnds = new Map<string, number>()
  /** The sessions of one zone share their services. */
  private readonly zones = new Map<string, SessionServices>()
  /** Set before the broker listens. Its `remote` changes when the cluster changes over to database ownership. */
  readonly cluster = new SetOnce<{ readonly remote: RemoteSessions }>()
  readonly admission: Admission
  readonly claiming: WaitingConnects = new WaitingConnects(this)
  readonly transfers: Transfers = new Transfers(this)

  /** Each session is a child of `supervisor`. */
  constructor(services: SessionServices, supervisor: Supervisor, overload: NodeOverload) {
    super("sessions", services.scheduler, mailboxCapacity)
    this.services = services
    this.supervisor = supervisor
    this.admission = new Admission(this, overload)
    this.bridges = new BridgeRegister(services.journal)
    this.kept = new KeptQueues(this.bridges, () => this.ofBridgesAndRules())
    this.bridges.follow(() => this.changeSettings(services.settings))
  }

  /** Null: there are no other nodes. */
  get remote(): RemoteSessions | null {
    return this.cluster.value?.remote ?? null
  }

  /** The number of sessions of all kinds. */
  get size(): number {
    return this.byClientId.size
  }

  get clientCount(): number {
    return this.byClientId.size - this.ownIds.size
  }

  get departingCount(): number {
    return this.transfers.leaving.length
  }

  get isStopping(): boolean {
    return !this.supervisor.isRunning
  }

  get(clientId: string): Session | undefined {
    return this.byClientId.get(clientId)
  }

  /** Takes a client id from outside. It never finds the session of a bridge or a rule. */
  ofClient(clientId: string): Session | undefined {
    return this.byClientId.get(sessionIdOf(clientId))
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

  /** A CONNECT overtakes other requests, because a take-over has to be quick. Returns false if the mailbox is full. */
  request(message: OpenRequest): boolean {
    if (!this.cast(message)) return false
    this.wakeNext()
    return true
  }

  /** Runs the task in the registry's turn. Returns false if the mailbox is full. */
  inTurn(run: () => void): boolean {
    return this.cast({ _tag: "Step", run })
  }

  sessionEnded(session: Session): void {
    this.cast({ _tag: "Ended", session })
  }

  reopen({ connect, connection, expiryMillis }: Attach, clientId: string): void {
    this.cast({ _tag: "Open", clientId, connection, connect, expiryMillis, isAdmitted: true })
  }

  protected handle(message: SessionsMessage): void {
    switch (message._tag) {
      case "Open":
        this.opening = message.connection
        this.onOpen(message)
        this.opening = null
        return
      case "Step":
        return message.run()
      case "Ended":
        this.remote?.changed?.(message.session.clientId)
        if (this.transfers.delete(message.session)) return
        if (this.byClientId.get(message.session.clientId) === message.session) {
          this.remove(message.session.clientId)
          this.claiming.releaseIfUnused(message.session.clientId)
        }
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
    if (this.remote !== null) return this.claiming.add(request)
    const added = this.admission.admit(request)
    if (added !== undefined) this.open(request, added.owner)
  }

  open(request: OpenRequest, owner: Owner): Session {
    const { clientId, connect, expiryMillis, connection } = request
    const { counters } = this.services
    if (!connect.cleanStart) this.transfers.setAsideIfHeld(clientId)
    const present = this.byClientId.get(clientId)
    let session = present?.isFinished === true ? undefined : present
    // [MQTT-3.1.4-3] [MQTT5-3.1.4-4] [MQTT-3.1.2-6] [MQTT5-3.1.2-4] A clean start ends the present session. Any CONNECT
    // ends a session that was meant to end with its connection.
    const resume = session !== undefined && !connect.cleanStart && session.expiryMillis > 0 &&
      mayResume(session, connection)
    if (session !== undefined && !resume) {
      reportForeignEnd(session, connection)
      clientReturned(session)
      session.command({
        _tag: "End",
        reasonCode: ReasonCode.SessionTakenOver,
        reason: "taken over by a new connection",
        detail: sameClientId(connection.remoteAddress)
      })
      this.remove(clientId)
      session = undefined
    }
    const batch = resume ? 0 : this.forget(clientId, present)
    if (session === undefined) {
      // [MQTT-3.1.2-4] [MQTT5-3.1.2-6] [MQTT31-8] There is no session, so the client gets a new one.
      session = this.create(clientId, connection.services.zone, owner)
      // Another CONNECT may come before the session's first turn. Setting the expiry now keeps that CONNECT from ending
      // the session. In a cluster, this would also end the client's older sessions.
      session.expiryMillis = expiryMillis
      if (session.isOfClient) counters.sessions_created_total++
    } else if (session.isOfClient) {
      // [MQTT-3.1.2-4] [MQTT5-3.1.2-5]
      counters.sessions_resumed_total++
    }
    const undo = resume ? userRestorer(session, connection.subject.userName ?? null, owner) : undefined
    setUser(session, connection.subject.userName ?? null)
    changeOwner(session, owner)
    charge(session, "connection")
    // [MQTT-3.2.2-1] [MQTT-3.2.2-2] [MQTT-3.2.2-3] [MQTT5-3.2.2-2] [MQTT5-3.2.2-3] session present
    session.command({ _tag: "Attach", connection, connect, expiryMillis, sessionPresent: resume, batch, undo })
    return session
  }

  /**
   * Ends the replaced session in the store. Returns the batch for which CONNACK has to wait. That may be the batch of an
   * earlier CONNECT that the client has given up, because a crash would still bring its session back.
   */
  forget(clientId: string, session: Session | undefined): number {
    const batch = session === undefined ? 0 : endInStore(session, "new session")
    this.awaitEnd(clientId, batch)
    return this.unstoredEnds.get(clientId) ?? batch
  }

  /** This batch ends a session of the client. No new one is confirmed before its commit. */
  awaitEnd(clientId: string, batch: number): void {
    const { services: { journal }, unstoredEnds } = this
    if (batch <= journal.committed || batch <= (unstoredEnds.get(clientId) ?? 0)) return
    unstoredEnds.set(clientId, batch)
    whenCommitted(journal, batch, () => void (unstoredEnds.get(clientId) === batch && unstoredEnds.delete(clientId)))
  }

  // --- the start of the broker -------------------------------------------------------------------------------------

  /** Before the broker listens, makes a session from its rows in the store. Its deadlines run from `beginRestored` on. */
  restore(stored: StoredSession, subscriptions: ReadonlyArray<Subscription>, committedAt: number): Session {
    const clientId = sessionIdOfRow(stored.row)
    const earlier = this.byClientId.get(clientId)
    this.remove(clientId)
    const session = this.create(clientId, stored.row.zone ?? "")
    restoreSession(session, stored, subscriptions, committedAt)
    if (earlier !== undefined) this.transfers.restoredTwice(earlier, session)
    return session
  }

  /** Gives new settings of the node to all sessions and groups. */
  changeSettings(settings: Settings): void {
    this.services.settings = settings
    for (const [zone, services] of this.zones) {
      services.settings = zonedSettings(settings, zone, this.bridges.capacityOf(zone))
    }
  }

  /** If this node's settings do not have the zone, the limits of the node apply. */
  private servicesOf(zone: string): SessionServices {
    if (zone === "") return this.services
    const known = this.zones.get(zone)
    if (known !== undefined) return known
    const settings = zonedSettings(this.services.settings, zone, this.bridges.capacityOf(zone))
    const services = { ...this.services, zone, settings, drops: this.services.zoneDrops.of(zone) }
    this.zones.set(zone, services)
    return services
  }

  // --- the table, for this file and for the transfers ---------------------------------------------------------------

  create(clientId: string, zone: string, owner: Owner = noOwner): Session {
    invariant(this.byClientId.get(clientId)?.isFinished !== false, "a client id names one session that is not over")
    const session = this.start(clientId, zone)
    session.owner = owner
    this.enter(session)
    return session
  }

  /** Makes a session that is not in the table. */
  start(clientId: string, zone: string): Session {
    const make = this.makers.get(kindOf(clientId)) ?? makeSession
    const session = make(clientId, this.servicesOf(zone), this)
    // The child's id is a number, because a former session of the same client may still be ending.
    this.supervisor.startChild({ id: ++this.serial, kind: "worker", restart: "transient", start: session })
    return session
  }

  enter(session: Session): void {
    this.byClientId.set(session.clientId, session)
    charge(session, session.connected ? "connection" : "session")
    if (!session.isOfClient) this.ownIds.add(session.clientId)
  }

  remove(clientId: string): void {
    const former = this.byClientId.get(clientId)
    if (former !== undefined) charge(former, "nothing")
    this.byClientId.delete(clientId)
    this.ownIds.delete(clientId)
  }
}
