// Puts the sessions of other nodes into the registry, takes leaving ones out, and merges two sessions of one client. A
// part of the registry, in its turns. The cluster calls the methods of the first section in its own turn.
// Invariant: if the store has two sessions of one client and the messages of both count, one is marked as outdated. So
// a crash during a move or a merge loses none of them.
import { invariant } from "../../../base/std/invariant.ts"
import { sessionIdOf } from "../../../config/sessionIds.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import { parseOwner } from "../../../metrics/ledger/Owner.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { whenCommitted, whenCommittedOrStalled } from "../../../store/whenCommitted.ts"
import { checkInherited } from "../access/applyRules.ts"
import { epochColumn, restoreEpoch, verifiedUserOf } from "../access/sessionHolder.ts"
import { reachColumn, restoreReach } from "../access/tenantReach.ts"
import { sessionLost } from "../alerts.ts"
import { changeOwner } from "../charges.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { expiryOf, isHeld } from "../doubt/sessionEnd.ts"
import { DurableState, leftAtOf } from "../DurableState.ts"
import { LastWill } from "../LastWill.ts"
import { setTimer } from "../life/deadlines.ts"
import { clientReturned } from "../life/wills.ts"
import { restoreStale } from "../outgoing/StaleIdentifiers.ts"
import { reportDrops } from "../reportDrops.ts"
import type { Session } from "../Session.ts"
import type { SessionServices } from "../SessionServices.ts"
import { takeSubscriptions } from "../subscriptions/subscriptionRequests.ts"
import type { MovedMessages } from "./MovedMessages.ts"
import { PageBudget } from "./PageBudget.ts"
import { type ConnectionRecord, type RemoteSessions, type SessionState, takenOverElsewhere } from "./RemoteSessions.ts"
import { sentKind } from "./SessionMove.ts"
import { beginReadout, pageCost, type SessionReadout } from "./SessionReadout.ts"
import { hasLongQueue, Staging, type StagingHost } from "./Staging.ts"
import { decodeTaken, isSameSession, takenKind } from "./TakenDeliveries.ts"

/** The registry, as the transfers see it. */
export interface TransferringRegistry {
  readonly services: SessionServices
  readonly remote: RemoteSessions | null
  readonly claiming: { connectionOf(clientId: string): ClientConnection | undefined }
  inTurn(run: () => void): boolean
  get(clientId: string): Session | undefined
  create(clientId: string, zone: string): Session
  start(clientId: string, zone: string): Session
  enter(session: Session): void
  remove(clientId: string): void
  forget(clientId: string, session: Session | undefined): number
}

const none: ReadonlyArray<Session> = []

/** All sessions that leave this node or merge on it have pages of this cost in memory. */
const readoutBytes = 8 * pageCost

const stagingOf = (session: Session | undefined): Staging | undefined => {
  const staging = session?.movedMessages?.staging
  return staging instanceof Staging ? staging : undefined
}

/**
 * True if a donor only has the staged messages of this outdated session. Such a donor must merge into the session, and
 * not the other way round: its window could not tell the owner which session the old queue belongs to.
 */
const isStagedFor = ({ move, subscriptions }: Session, donor: { token: number; subscriptions: number }): boolean =>
  donor.subscriptions === 0 && subscriptions !== null && donor.token <= move.token

export class Transfers {
  private readonly registry: TransferringRegistry
  /** The sessions that have left the registry, for another node or for a merge on this one. */
  private readonly departing = new Map<string, ReadonlyArray<Session>>()
  /** Held sessions (doubt/sessionEnd.ts) whose clients have got new ones. The router does not know them. */
  private readonly held = new Set<Session>()
  private lazyBudget: PageBudget | undefined
  private readonly stagingHost: StagingHost = {
    inTurn: (run) => this.registry.inTurn(run),
    isRegistered: (session) => this.living(session.clientId) === session,
    makeDonor: ({ clientId, services }) => {
      const donor = this.registry.start(clientId, services.zone)
      this.add(donor)
      return donor
    },
    merge: (donor, onMerged) => this.mergeDonor(donor, onMerged),
    giveUp: (donor) => {
      this.stayed(donor)
      this.registry.remote?.stayed(donor.clientId)
    }
  }

  constructor(registry: TransferringRegistry) {
    this.registry = registry
  }

  /** The registry makes this part before it has its services. */
  private get budget(): PageBudget {
    return this.lazyBudget ??= new PageBudget(readoutBytes, this.registry.services.memory.collector)
  }

  *all(): Iterable<Session> {
    for (const sessions of this.departing.values()) yield* sessions
  }

  /** The departing sessions, without copies that only relay messages. */
  get leaving(): ReadonlyArray<Session> {
    return [...this.all()].filter(({ move }) => !move.messages.isLingering)
  }

  of(clientId: string): ReadonlyArray<Session> {
    return this.departing.get(clientId) ?? none
  }

  /** Finds the session that its client may resume, even on its way to another node. Otherwise it finds a donor. */
  current(clientId: string): Session | undefined {
    const present = this.living(clientId)
    if (present !== undefined && present.inCluster?.isOutdated !== true) return present
    return this.of(clientId).find(({ isFinished, move }) => !isFinished && !move.isOutdated) ?? present
  }

  /** True while messages of the client's session wait beside it. They would be overtaken if it moved now. */
  isStaging(clientId: string): boolean {
    const session = this.living(clientId)
    return stagingOf(session) !== undefined && session?.move.isOutdated === false
  }

  // --- requests of the cluster -------------------------------------------------------------------------------------

  /** The client has connected to another node. With `end`, the session only ends. Null: there is nothing to move. */
  yieldTo(clientId: string, end: boolean, reply: (readout: SessionReadout | null) => void): void {
    if (!this.registry.inTurn(() => this.yieldUp(clientId, end, reply))) reply(null)
  }

  /** Takes a session from another node, although no client waits for it here. `done` gets the batch that has it. */
  adopt(state: SessionState, done: (batch: number) => void): void {
    this.registry.inTurn(() => this.install(state, state.row.zone ?? "", done))
  }

  /** Takes an early part of a bridge's long queue. Returns false if the registry's mailbox is full. */
  takeEarly(state: SessionState): boolean {
    return this.registry.inTurn(() => {
      const session = this.living(state.row.clientId) ?? this.beginEmpty(state)
      session.command({ _tag: "Step", run: () => session.move.messages.takeEarly(state) })
    })
  }

  /** Runs in the turn of the session. Undefined: there is no session of this client id. */
  with(clientId: string, run: (messages: MovedMessages | undefined) => void): void {
    this.registry.inTurn(() => {
      const session = this.living(clientId)
      if (session === undefined) run(undefined)
      else session.command({ _tag: "Step", run: () => run(session.move.messages) })
    })
  }

  /** The cluster has a new connection record of this client id. Without `record`, the reconciler has it. */
  reconcile(clientId: string, record?: ConnectionRecord): void {
    const { registry } = this
    if (registry.get(clientId) !== undefined) registry.inTurn(() => registry.get(clientId)?.move.applyRecord(record))
  }

  // --- a session comes ---------------------------------------------------------------------------------------------

  /** `done` gets the batch that has the session. */
  install(state: SessionState, zone: string, done: (batch: number) => void): void {
    const { registry } = this
    const { clientId, outdated, token } = state.row
    const present = this.living(clientId)
    if (present !== undefined) {
      present.move.applyRecord()
      const isStaged = outdated === true &&
        isStagedFor(present, { token: token ?? 0, subscriptions: state.subscriptions.length })
      const isNewer = (present.move.isOutdated && !isStaged) ||
        (present.isOfClient && outdated !== true && (token ?? 0) > present.move.token)
      if (!isNewer && state.remainder !== undefined) this.stage(present)
      if (!isNewer) return this.merge(present, state, done)
      present.move.outdate()
      registry.remove(clientId)
    }
    if (outdated !== true) this.outdate(clientId)
    const session = registry.create(clientId, zone)
    session.move.token = (session.isOfClient ? token : undefined) ?? registry.remote?.tokenOf(clientId) ?? 0
    recreate(session, state, done)
    session.move.applyRecord()
    if (session.move.messages.isOwed) this.stage(session)
    registry.remote?.changed?.(clientId)
    if (present === undefined) return
    const staging = stagingOf(session)
    // If this node owes a part of the queue, its donor has that part, and must not wait for it.
    if (staging === undefined || session.move.messages.isOwedByThisNode) return this.mergeAtHome(present)
    // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] The copy of a refused move has messages that are newer than the arriving queue.
    this.add(present)
    staging.putFirst(present)
  }

  /** A long queue arrives for the session. Only the session that a client uses needs its new messages in order. */
  private stage(session: Session, restored?: ReadonlyArray<Session>): void {
    const { durable, expiryMillis, isOfClient, move, move: { messages } } = session
    const isInUse = isOfClient && expiryMillis > 0 && !move.isOutdated && !move.startedClean
    if (durable === null || !isInUse) return messages.letInboxFlow()
    const staging = messages.staging = stagingOf(session) ?? new Staging(session, this.stagingHost, restored)
    staging.open()
  }

  /** The session begins without subscriptions, so new messages still join the end of the queue on the other node. */
  private beginEmpty(state: SessionState): Session {
    const { clientId } = state.row
    const zone = this.registry.claiming.connectionOf(clientId)?.services.zone ?? state.row.zone ?? ""
    const nothing = { subscriptions: [], deliveries: [], seen: [], received: undefined, from: { node: "", session: 0 } }
    const session = this.registry.create(clientId, zone)
    session.move.token = this.registry.remote?.tokenOf(clientId) ?? 0
    recreate(session, { ...state, ...nothing }, () => {})
    session.move.messages.stopHolding()
    session.move.messages.awaitsSubscriptions = true
    return session
  }

  // --- a session goes ----------------------------------------------------------------------------------------------

  private yieldUp(clientId: string, end: boolean, reply: (readout: SessionReadout | null) => void): void {
    const session = this.living(clientId)
    const { journal } = this.registry.services
    const earlierEnd = end ? this.registry.forget(clientId, undefined) : 0
    const replyNone = () => whenCommitted(journal, earlierEnd, () => reply(null))
    if (session === undefined) return replyNone()
    this.registry.remove(clientId)
    // Until its end is on disk, a crash would bring the session and its will back. A will alone is no reason to make
    // the client wait for a store that is down.
    const wait = session.durable === null ? whenCommittedOrStalled : whenCommitted
    const isStored = session.durable !== null || session.lastWill !== null
    const ended = () => wait(journal, isStored ? journal.barrier() : 0, replyNone)
    if (end) {
      clientReturned(session)
      this.registry.forget(clientId, session)
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    }
    this.depart(session, (readout) => readout === null ? ended() : reply(readout))
  }

  private depart(session: Session, reply: (readout: SessionReadout | null) => void): void {
    const onStay = (done: () => void) =>
      this.registry.inTurn(() => {
        this.stayed(session)
        done()
      })
    this.add(session)
    session.command({
      _tag: "Step",
      run: () => reply(beginReadout(session, this.budget, onStay)),
      onEnded: () => reply(null)
    })
  }

  /** The session could not leave. If its client has come back meanwhile, the new session gets its messages. */
  private stayed(session: Session): void {
    if (!this.delete(session) || session.isFinished) return
    session.move.applyRecord()
    const present = this.living(session.clientId)
    if (present === undefined) return this.registry.enter(session)
    const isStaged = isStagedFor(session, {
      token: present.move.token,
      subscriptions: present.subscriptions?.size ?? 0
    })
    if (!present.move.isOutdated || (session.move.isOutdated && !isStaged)) return this.mergeAtHome(session)
    this.registry.remove(session.clientId)
    this.registry.enter(session)
    this.mergeAtHome(present)
  }

  /** Returns false if the session was not departing. */
  delete(session: Session): boolean {
    const { clientId } = session
    if (this.held.delete(session)) return true
    const before = this.of(clientId)
    if (!before.includes(session)) return false
    if (before.length === 1) this.departing.delete(clientId)
    else this.departing.set(clientId, before.filter((other) => other !== session))
    return true
  }

  private add(session: Session): void {
    const before = this.of(session.clientId)
    if (!before.includes(session)) this.departing.set(session.clientId, [...before, session])
  }

  // --- two sessions of one client ----------------------------------------------------------------------------------

  /** The client gets another session on this node, although a former one has not finished its move. */
  outdate(clientId: string): void {
    for (const session of this.of(clientId)) if (session.isLeaving) session.move.outdate()
  }

  /** Removes the session of this client id from the registry if no client may resume it. */
  takeOutdated(clientId: string): Session | undefined {
    const session = this.living(clientId)
    if (session?.move.isOutdated !== true) return undefined
    this.registry.remove(clientId)
    return session
  }

  /** The client of a held session gets a new one, which takes the old messages if the clock is corrected. */
  setAsideIfHeld(clientId: string): void {
    const session = this.living(clientId)
    if (session === undefined || !session.isOfClient || !isHeld(session)) return
    this.registry.remove(clientId)
    clientReturned(session)
    session.lastWill = null
    session.move.isOutdated = true
    session.save()
    this.setAside(session)
  }

  private setAside(session: Session): void {
    this.delete(session)
    this.held.add(session)
    this.registry.services.router.removeSubscriber(session, session.subscriptions?.topicFilters() ?? [])
  }

  /** The downtimes have changed. A session whose expiry has become certain ends by its own timer. */
  releaseHeld(): void {
    const { remote, services: { router, scheduler } } = this.registry
    for (const session of [...this.held]) {
      if (session.isFinished || expiryOf(session) <= scheduler.now) continue
      this.held.delete(session)
      if (this.living(session.clientId) === undefined && remote === null) {
        session.move.isOutdated = false
        session.save()
        router.subscribe(session, [...session.subscriptions?.values() ?? []], () => {})
      }
      this.add(session)
      this.stayed(session)
      if (this.registry.get(session.clientId) === session) remote?.stayed(session.clientId)
    }
  }

  /** The store has two sessions of one client, and the registry has the later one. */
  restoredTwice(earlier: Session, later: Session): void {
    if (earlier.move.isOutdated || (earlier.kind === "bridge" && earlier.move.token > 0)) return this.add(earlier)
    if (later.move.isOutdated) {
      this.registry.remove(later.clientId)
      this.registry.enter(earlier)
      return this.add(later)
    }
    // The broker was killed just after one session had replaced the other.
    earlier.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: "" })
  }

  /** Before the broker listens, restores what a session has taken from sessions of other nodes. */
  restoreTaken(number: string, value: Uint8Array): void {
    const { clientId, notes } = decodeTaken(value)
    // The record has no zone, which `sessionIdOfRow` would need.
    const session = [clientId, sessionIdOf(clientId)]
      .flatMap((id) => [this.registry.get(id), ...this.of(id)])
      .find((one) => String(one?.durable?.number) === number)
    if (session !== undefined) session.move.messages.restoreTaken(notes)
    else this.registry.services.journal.deleteRecordLazily(takenKind, number)
  }

  /** Before the broker listens, restores to which node a session was sent. */
  restoreSent(clientId: string, value: Uint8Array): void {
    if (this.registry.get(clientId)?.move.restoreSent(value) === true) return
    this.registry.services.journal.deleteRecordLazily(sentKind, clientId)
  }

  /** Before the first link is up, lets the new messages of a session wait again if its long queue was arriving. */
  restoreStaging(session: Session): void {
    const donors = this.of(session.clientId)
    const hasStaged = donors.some(({ subscriptions }) => subscriptions === null)
    if (session.move.isOutdated || !(hasStaged || session.movedMessages?.isOwed === true)) return
    this.stage(session, donors.filter(({ subscriptions }) => subscriptions === null))
    this.with(session.clientId, (messages) => messages?.releaseUnlessArriving())
  }

  /** Begins the merges that the end of the former process has interrupted. Called once the records are restored. */
  mergeRestored(): void {
    for (const session of [...this.all()]) {
      if (!session.isLeaving && stagingOf(this.living(session.clientId))?.has(session) !== true) this.stayed(session)
    }
  }

  /**
   * Merges a session that is not in the registry into the one that its client has now, page by page. The older session
   * ends only after all its deliveries are stored for the newer one. If the newer one leaves or ends before that, the
   * older one goes back to the registry.
   */
  mergeAtHome(older: Session): void {
    if (isHeld(older)) return this.setAside(older)
    const newer = this.registry.get(older.clientId)
    if (newer !== undefined && hasLongQueue(older)) this.stage(newer)
    this.mergeDonor(older, () => {})
  }

  private mergeDonor(older: Session, onMerged: () => void): void {
    const newer = this.registry.get(older.clientId)
    if (newer === undefined) return
    const release = () =>
      newer.command({
        _tag: "Step",
        run: () => {
          onMerged()
          newer.movedMessages?.releaseUnlessArriving()
        }
      })
    this.depart(older, (readout) => readout === null ? release() : this.mergePage({ readout, newer, release }, true))
  }

  private mergePage(merging: Merging, isFirst: boolean): void {
    const { newer, readout } = merging
    const { journal, settings } = newer.services
    const from = { node: settings.node.name, session: readout.session }
    const onStored = (more: boolean) => {
      if (isFirst && readout.head.received !== undefined) this.mergeRest(merging)
      else if (more) this.mergePage(merging, false)
      else finishMerge(merging, from)
    }
    readout.read((deliveries, more) => {
      if (this.abortsMerge(merging)) return
      // Another node may be owed this queue. The remainder keeps the range that lets the newer session pay that debt.
      const remainder = more ? readout.remainder : undefined
      const page = { ...readout.head, deliveries, from, isPartial: more, remainder }
      const done = (batch: number) => whenCommitted(journal, batch, () => onStored(more))
      this.merge(newer, page, done, () => this.abortsMerge(merging))
    })
  }

  /** The newer session may have got its subscriptions only with the first page. So the older one is read again. */
  private mergeRest(merging: Merging): void {
    if (this.abortsMerge(merging)) return
    merging.readout.seal()
    merging.readout.mark()
    this.mergePage(merging, false)
  }

  /** Returns true if the newer session has left the registry. */
  private abortsMerge({ newer, readout }: Merging): boolean {
    if (this.living(newer.clientId) === newer) return false
    readout.abort(() => this.registry.remote?.stayed(newer.clientId))
    return true
  }

  /** `done` gets the batch that has everything. */
  private merge(present: Session, state: SessionState, done: (batch: number) => void, onEnded = () => {}): void {
    if (this.isAnothers(present, state)) giveUp(present, state, done)
    else present.command({ _tag: "Step", run: () => mergeInto(present, state, done), onEnded })
  }

  private isAnothers(present: Session, { from, row }: SessionState): boolean {
    if (row.reachesTenants === true && reachColumn(present).reachesTenants === false) return true
    if (this.registry.services.settings.authentication.takeover !== "same_user" || !present.isOfClient) return false
    // The present user was allowed to take that very session.
    if (present.movedMessages?.descendsFrom(from) === true) return false
    const user = verifiedUserOf(row)
    if (user !== null && present.userName !== undefined && user !== verifiedUserOf(present)) return true
    return row.userName === present.userName && (row.userEpoch ?? 0) < (epochColumn(present).userEpoch ?? 0)
  }

  private living(clientId: string): Session | undefined {
    const session = this.registry.get(clientId)
    return session?.isFinished === false ? session : undefined
  }
}

/** A merge on this node. `release` lets the newer session go on with its own messages. */
interface Merging {
  readonly readout: SessionReadout
  readonly newer: Session
  readonly release: () => void
}

const finishMerge = ({ newer, readout, release }: Merging, from: SessionState["from"]): void => {
  const { move: { messages }, services: { journal } } = newer
  const inNewer = (run: () => void) => newer.command({ _tag: "Step", run })
  release()
  readout.finish((ended) => whenCommitted(journal, ended, () => inNewer(() => messages.forgetTaken(from))))
}

/**
 * Makes a new session what it was on another node, before its client attaches. When the router has its subscriptions,
 * `done` gets the batch that stores it.
 */
const recreate = (session: Session, state: SessionState, done: (batch: number) => void): void => {
  invariant(!session.connected && session.pending === 0, "an arriving session has no connection and no messages")
  const { awaitingPubrel, from, row, subscriptions } = state
  const { clientId, move, services, services: { counters, journal, log } } = session
  counters.sessions_moved_in_total++
  log.history.record(clientId, { event: "session_arrived" })
  session.userName = row.userName
  restoreReach(session, row)
  restoreEpoch(session, row)
  changeOwner(session, parseOwner(row.owner))
  session.expiryMillis = row.expiryMillis
  session.expiresAt = row.expiresAt
  session.expirySetting = row.expirySetting
  session.leftAt = Math.min(session.leftAt, leftAtOf(row) ?? Infinity)
  move.isOutdated = row.outdated === true
  move.isConfirmed = false
  if (row.will !== null) session.lastWill = LastWill.restore(row.will, row, services, from.node)
  move.willChanges()
  if (journal.enabled) session.durable = new DurableState(journal, unusedNumber(services, state), 0)
  restoreStale(session.durable, row)
  session.save()
  if (awaitingPubrel.length > 0) session.awaitingPubrel.takeOver(awaitingPubrel)
  move.messages.install(state)
  setTimer(session)
  const { batch } = journal
  takeSubscriptions(session, row, subscriptions, () => done(batch))
}

/** A node with a new store counts from 1 again, but the session may still know a number of its former store. */
const unusedNumber = ({ journal, settings: { node } }: SessionServices, { taken }: SessionState): number => {
  for (;;) {
    const session = journal.nextSession()
    if (!taken.some((range) => isSameSession(range, { node: node.name, session }))) return session
  }
}

// --- the merge of two sessions ---------------------------------------------------------------------------------------
// Merges an older session of a client into its present one. The present session takes the
// messages. If it has never subscribed, it also takes the subscriptions: the client has asked to resume them, and may
// have missed the CONNACK that said there was no session.

/**
 * Two users had a session of this client id while their nodes did not see each other. Neither gets the messages of
 * the other.
 */
const giveUp = (present: Session, { deliveries, row }: SessionState, done: (batch: number) => void): void => {
  const { counters, journal, log } = present.services
  counters.deliveries_dropped_denied_total += deliveries.length
  reportDrops(present.services, { clientId: present.clientId, connected: false, leftAt: leftAtOf(row) }, {
    kind: sessionLost,
    count: deliveries.filter(({ qos }) => qos > 0).length,
    reason: "another user took the client id while the nodes did not see each other"
  })
  log.warning("session of another user dropped: its client id was taken meanwhile", () => ({
    client_id: row.clientId,
    user_name: row.userName ?? undefined,
    current_user_name: present.userName ?? undefined,
    deliveries: deliveries.length
  }), raisedBeside)
  present.command({
    _tag: "Step",
    run: () => {
      present.move.messages.keepOut()
      present.move.messages.giveUpAll(deliveries, "denied", row)
      done(journal.barrier())
    }
  })
}

const mergeInto = (session: Session, state: SessionState, done: (batch: number) => void): void => {
  const { move, services: { journal } } = session
  // If the other session is newer than the clean start, the clean start does not apply to it.
  if (state.row.token !== undefined && state.row.token >= (move.cleanToken ?? Infinity)) move.cleanToken = null
  if (!inherits(session, state)) return move.messages.merge(state, done)
  let open = 2
  const partDone = () => {
    if (--open === 0) done(journal.barrier())
  }
  if (session.isOfClient) checkInherited(session, state.subscriptions.map(({ topicFilter }) => topicFilter))
  takeSubscriptions(session, state.row, state.subscriptions, partDone)
  move.messages.merge(state, partDone)
}

const inherits = (session: Session, { from, row, subscriptions }: SessionState): boolean =>
  session.subscriptions === null && subscriptions.length > 0 &&
  (session.isOfClient || session.move.messages.awaitsSubscriptions) && !session.move.startedClean &&
  row.userName === session.userName && !session.move.messages.descendsFrom(from)
