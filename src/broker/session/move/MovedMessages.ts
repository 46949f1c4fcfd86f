// Takes deliveries from other nodes into a session, and skips the messages that the session gets on another node. A
// session gets this part when it begins to move, or when another node sends something for it (SessionMove.ts). The
// methods run in the session's turn, but the registry sets up an arriving session in its own turn, and the cluster
// renews and ends deduplication windows in its turn.
// The session gets no message twice, although a message can arrive in two ways. While deliveries of the
// other node are arriving, messages of the router wait in the inbox, so they come after those deliveries. For a long
// queue they wait on disk instead (Staging.ts).
import { sumOf } from "../../../base/std/collections.ts"
import { trackRefusal } from "../../../metrics/DeliveryTracker.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { deliveryPageBytes, DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import { recordedId, setMessageId } from "../../../store/messageId.ts"
import { messageOf } from "../../../store/storedMessage.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import { Route } from "../../router/Route.ts"
import { moveIncomplete, sessionLost } from "../alerts.ts"
import { costOf } from "../outgoing/MemoryHolder.ts"
import { reportDrops, unwantedEnd } from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionView } from "../SessionView.ts"
import { CopiesOfPage, RoutedCopies } from "./Copies.ts"
import { type DedupState, DedupWindow } from "./DedupWindow.ts"
import { arrivalOf, idOfRow, keyOf, mayHaveName, nameOfExchange, newName, renamed } from "./deliveryIds.ts"
import { giveUpRows } from "./giveUpRows.ts"
import type { SessionState } from "./RemoteSessions.ts"
import { SameMessages } from "./SameMessages.ts"
import {
  hasDebts,
  isSameSession,
  TakenDeliveries,
  type TakenFrom,
  takenKind,
  type TakenRange
} from "./TakenDeliveries.ts"

/** The session, as its moved messages see it. */
export interface ReceivingSession extends SessionView {
  /** The attached client has not got its CONNACK yet. */
  readonly awaitsConnack: boolean
  readonly move: { readonly isLeaving: boolean; readonly isOutdated: boolean; readonly startedClean: boolean }
  readonly keepsExchanges: boolean
}

/** The new messages of a session that wait on disk. Staging.ts implements it. */
export interface StagedMessages {
  /** Takes a new message with QoS 1 or 2. Returns false if the last ones have to wait in the inbox. */
  add(message: Message, route: Route, id: MessageId | undefined): boolean
  /** Returns true if this message of a donor would overtake staged ones. */
  isOvertakenBy(id: MessageId): boolean
  /** A page of an old queue arrives. */
  progressed(isOfDonor: boolean): void
  /** Merges the next staged messages if their time has come. Returns false if none are left. */
  advance(): boolean
  /** The session leaves the registry, so the staged messages follow it as donors. */
  follow(): void
  /** The session has ended. */
  drop(): void
}

export class MovedMessages {
  /** True while the session is on the other node, and this copy only relays messages. */
  isLingering = false
  /** True if the session was made for the early parts of a long queue. Its subscriptions come with the last part. */
  awaitsSubscriptions = false
  /** Null: the session does not record which messages it gets. */
  dedup: DedupWindow | null = null
  /** The ids of the messages that wait in the inbox while the session holds messages back. */
  private held: Set<string> | null = null
  /** True while deliveries of another node are on their way: messages of the router wait in the inbox. */
  isHolding = false
  /** True if the session holds messages back for another node, and not only for a merge on this one. */
  awaitsNode = false
  /** True while a long queue arrives, because the inbox could not hold the messages of that time. */
  private isInboxFlowing = false
  staging: StagedMessages | null = null
  /** True from a slow move until the client gets a CONNACK. */
  hasMissedClient = false
  /** Until this time or its client's next CONNACK, no CONNECT on another node takes the session away. */
  pinnedUntil = 0
  /** True if rows of a donor are staged. Its window knows them, so they would be skipped if this window included it. */
  private hasStagedRows = false
  /** The batch that has the last page of a remainder. */
  private pageIn = 0
  /**
   * While the session is leaving, it takes only messages of nodes for which this returns true. All other nodes send to
   * its new node. The origin "" is this node. `hasId` is true if that node would recognize a second copy. Null: the
   * session takes messages of all nodes. This field may be set in any turn.
   */
  accepts: ((origin: string, hasId: boolean) => boolean) | null = null
  private readonly session: ReceivingSession
  private readonly services: SessionServices
  /**
   * On its former node, the session got the messages of each node up to these positions. The same messages may reach
   * this node later.
   */
  private seen: ReadonlyArray<MessageId> | null = null
  /** The deliveries that came from the other node while the session was holding its messages. */
  private came: SameMessages | null = null
  /** True if another user had the session on the other node: nothing of it is taken. */
  private refusesAll = false
  private taken: TakenDeliveries | null = null
  private readonly routed = new RoutedCopies()
  /** Steps that wait for CONNACK. */
  private deferred: Array<() => void> | null = null

  constructor(session: ReceivingSession, services: SessionServices) {
    this.session = session
    this.services = services
  }

  // --- messages that other nodes have for the session --------------------------------------------------------------

  /** A clean start ends the session in the store before its actor learns of it. From then on, it records no delivery. */
  private get hasEnded(): boolean {
    return this.session.isFinished || this.session.durable?.isOver === true
  }

  get holdsInbox(): boolean {
    return this.isHolding && !this.isInboxFlowing
  }

  /** True if the former node still has a part of the queue. */
  get isOwed(): boolean {
    return this.taken !== null && this.taken.debts.length > 0
  }

  /** True if the session has returned to a node that still has a part of its queue. */
  get isOwedByThisNode(): boolean {
    return this.taken?.debts.some(({ node }) => node === this.services.settings.node.name) === true
  }

  /**
   * Returns true if the session must skip this message of the router, because it gets or got the message on another
   * node, or has staged it.
   */
  isElsewhere(message: Message, route: Route): boolean {
    const { dedup } = this
    const id = dedup === null ? undefined : this.services.cluster.reconciler?.idOf(message)
    if (this.comesAnotherWay(id !== undefined)) return true
    const isFirstCopy = id !== undefined && !this.routed.continues(route, id)
    if (isFirstCopy && (dedup?.isEarlier(id) === true || dedup?.has(id) === true)) return true
    if (isFirstCopy) this.routed.begin(route, id)
    if (message.qos > 0 && route.qos > 0 && this.staging?.add(message, route, id) === true) return true
    if (!isFirstCopy) return false
    this.record(id)
    if (this.holdsInbox) (this.held ??= new Set()).add(keyOf(id))
    return false
  }

  /** Adds the id to the window. Returns false if it was there. */
  private record(id: MessageId): boolean {
    if (this.dedup?.add(id) === false) return false
    this.recordArrival(id)
    return true
  }

  /** The ids of a long queue must not displace all others from the window. */
  private recordArrival(id: MessageId): void {
    const { dedup, taken } = this
    if (dedup === null || taken === null || dedup.isHalfFull) return
    for (const debt of taken.debts) dedup.add(arrivalOf(id, debt))
  }

  private comesAnotherWay(hasId: boolean): boolean {
    if (this.accepts === null && this.seen === null) return false
    const { remote } = this.services.router
    const { origin } = remote
    if (origin === undefined) return false
    if (this.accepts?.(origin ?? "", hasId) === false) return true
    if (this.seen === null) return false
    if (remote.wasSeen(this.seen)) return true
    this.see(this.seen)
    return false
  }

  /** The last position of each node counts. */
  private see(ids: ReadonlyArray<MessageId>): void {
    const behind = new Map(this.services.router.remote.behind(ids).map((id) => [id.node, id]))
    this.seen = behind.size === 0 ? null : [...behind.values()]
  }

  /** The last position of each node whose messages the session has got. */
  get lastIds(): ReadonlyArray<MessageId> {
    const { remote } = this.services.router
    const ids = remote.lastIds()
    if (this.seen === null) return ids
    // The session has got messages on its former node that have not reached this node yet.
    const ahead = remote.behind(this.seen)
    return [...ids.filter(({ node }) => ahead.every((one) => one.node !== node)), ...ahead]
  }

  get takenRanges(): ReadonlyArray<TakenRange> {
    return this.taken?.all ?? []
  }

  /**
   * The session records its messages from now on, if it does not do so already. `state` has the messages that it has
   * received before.
   */
  keepDedup(state?: DedupState): void {
    const { durable, isOfClient, keepsExchanges } = this.session
    if (durable === null || !(isOfClient || keepsExchanges)) return
    const { cluster: { reconciler }, journal } = this.services
    if (reconciler === null) return
    reconciler.windows.add(this)
    if (this.dedup !== null) return
    this.dedup = new DedupWindow(
      state ?? { before: this.lastIds, blocks: [] },
      durable.number,
      journal,
      reconciler.windows
    )
    this.dedup.save()
  }

  /** The session stays, but another node may have a part of it. `atLeast` is the sequence from before a restart. */
  keepSequence(atLeast = 0): void {
    const { durable } = this.session
    durable?.continueAfter(atLeast)
    this.dedup?.keepSequence(durable?.lastSequence ?? 0)
  }

  /**
   * Keeps the deduplication window for another full period, as if the session had just moved. Returns false if there is
   * none. It may be called in any turn.
   */
  renewDedup(): boolean {
    if (this.dedup !== null) this.keepDedup()
    return this.dedup !== null
  }

  /** All members have been present for the whole period of the window. So no other node has a part of the queue. */
  expireDedup(): void {
    if (this.awaitsNode && this.staging !== null) return this.keepDedup()
    const { session, taken } = this
    if (taken !== null) {
      for (const debt of taken.closeRemainders()) if (!session.move.isOutdated) this.reportLoss(debt)
      this.saveTaken()
      if (taken.all.length === 0) this.taken = null
    }
    if (this.staging === null) return this.endDedup()
    // The staged messages need the window.
    this.keepDedup()
    session.command({ _tag: "Step", run: () => this.releaseUnlessArriving() })
  }

  private reportLoss({ node, remainder }: TakenRange): void {
    const { services, session } = this
    const [count, reason] = [remainder?.count ?? 0, `${node} has lost its store while the queue moved from there`]
    services.counters.deliveries_dropped_move_incomplete_total += count
    reportDrops(services, session, { kind: moveIncomplete, count, reason })
    services.log.history.record(session.clientId, { event: "messages_dropped", reason }, count)
  }

  private endDedup(): void {
    if (this.dedup === null) return
    this.services.cluster.reconciler?.windows.remove(this)
    this.dedup.end()
    this.dedup = null
  }

  /**
   * True if this session has taken the deliveries of the given session. Always true if that session is in no store,
   * because nothing is remembered about it.
   */
  hasTaken({ node, session }: TakenFrom): boolean {
    return session === 0 || this.takenRanges.some((range) => range.node === node && range.session === session)
  }

  /** True if this session continues the given session of another node. */
  descendsFrom({ node, session }: TakenFrom): boolean {
    return this.takenRanges.some((range) => range.descends && range.node === node && range.session === session)
  }

  /**
   * Names the open QoS 2 exchanges of shared subscriptions and streams before they leave, because they have no id. A
   * broken move can leave a copy of them on the other node, and the deduplication window has to recognize it. The copy
   * may come by way of a third node, or with a database be the later one. So the unsent QoS 2 messages of groups need
   * names too.
   */
  named(rows: ReadonlyArray<StoredDelivery>): ReadonlyArray<StoredDelivery> {
    return rows.map((row) => {
      if (!mayHaveName(row) || idOfRow(row) !== undefined) return row
      if (row.state === DeliveryState.Queued && this.dedup?.isHalfFull !== false) return row
      const [own] = this.services.router.remote.lastIds()
      if (own === undefined || this.dedup === null || !this.session.isOfClient) return row
      const name = nameOfExchange(row) ?? newName(own.node, row)
      this.dedup.add(name)
      return renamed(row, name)
    })
  }

  // --- what comes from another node --------------------------------------------------------------------------------

  /** Begins this session as it was on another node. It holds the router's messages back until `release`. */
  install(state: SessionState): void {
    const { deliveries, received, seen } = state
    this.keepDedup(received ?? { before: seen, blocks: [] })
    this.note(state, true)
    this.hasMissedClient = state.hasMissedClient === true
    const copies = new CopiesOfPage(this.dedup)
    for (const delivery of deliveries) {
      copies.admits(delivery, idOfRow(delivery), true)
      const id = idOfRow(delivery) ?? nameOfExchange(delivery)
      if (id !== undefined && !this.record(id)) this.recordArrival(id)
      this.take(delivery)
    }
    if (this.mayGetCopies(state)) copies.expectMore()
    if (this.dedup === null) this.see(seen)
    this.isHolding = this.awaitsNode = true
  }

  private mayGetCopies(
    { deliveries, subscriptions }: Pick<SessionState, "deliveries"> & Partial<SessionState>
  ): boolean {
    const { services, session } = this
    const hasIdentifiers = deliveries.some((row) => row.subscriptionIdentifiers.length > 0) ||
      [...subscriptions ?? session.subscriptions?.values() ?? []].some((one) => one.subscriptionIdentifier !== 0)
    return hasIdentifiers && services.router.getsCopies(session.clientId)
  }

  /**
   * Takes the messages that reached the other node after the client had left it. `done` gets the batch of the store
   * that has these messages.
   */
  arrive(
    from: TakenFrom,
    rows: ReadonlyArray<StoredDelivery>,
    former: SessionState["row"] | undefined,
    done: (batch: number) => void
  ): void {
    if (this.defers(() => this.arrive(from, rows, former, done))) return
    if (!this.hasEnded && !this.session.move.startedClean && !this.refusesAll && rows.length > 0) {
      const came = this.came ??= new SameMessages()
      this.takeUnknown({ from, deliveries: rows, taken: [] }, (row, isSure) => {
        if (!isSure) came.add(messageOf(row.stored, this.services.topics))
        this.take(row)
      })
      this.note({ from, deliveries: rows, taken: [] }, false)
      // Without a window, the positions of the rows tell which of them the router has still to bring.
      if (this.dedup === null) this.see([...this.seen ?? [], ...rows.flatMap((row) => idOfRow(row) ?? [])])
    } else if (rows.length > 0) {
      this.giveUpAll(rows, this.refusesAll ? "denied" : "session_ended", former)
      this.pageIn = this.services.journal.barrier()
    }
    done(this.came === null ? this.pageIn : this.services.journal.barrier())
  }

  /**
   * Takes a page of a long queue whose first part this session has. `done` gets the batch that has the page, or
   * undefined if the session lacks the pages before it.
   */
  takePage(page: SessionState, done: (batch: number | undefined) => void): void {
    if (this.defers(() => this.takePage(page, done))) return
    if (this.refusesAll) {
      this.services.counters.deliveries_dropped_denied_total += page.deliveries.length
      const reason = "another user took the client id while the nodes did not see each other"
      reportDrops(this.services, this.session, { kind: sessionLost, count: page.deliveries.length, reason })
      this.giveUpAll(page.deliveries, "denied", page.row)
      return done(0)
    }
    if (!this.session.move.startedClean && !this.hasTaken(page.from)) return done(undefined)
    this.merge(page, (batch) => done(this.pageIn = batch))
  }

  /** `reply` gets the batch that has all pages so far, and the sequence up to which the session needs no further one. */
  afterPages(from: TakenFrom, reply: (batch: number, through: number) => void): void {
    if (this.defers(() => this.afterPages(from, reply))) return
    reply(this.services.journal.barrier(), this.taken?.arrivedThrough(from) ?? 0)
  }

  /**
   * Takes the messages of another session of this client id, which this node did not know. The client was told that
   * there is no such session, so its open exchanges start again with new identifiers. `done` gets the batch of the
   * store that has all messages.
   */
  merge(state: SessionState, done: (batch: number) => void): void {
    const { from, isPartial, received, restored, subscriptions, taken } = state
    const { session } = this
    if (!this.hasEnded && !session.move.isLeaving) {
      if (!this.isHolding) this.beginHolding()
      if (from.node !== this.services.settings.node.name) this.awaitsNode = true
    }
    if (this.defers(() => this.merge(state, done))) return
    if (!this.hasEnded && !session.move.startedClean) {
      this.taken?.offered(from, restored)
      this.staging?.progressed(state.row.outdated === true)
      let pending: SameMessages | undefined
      this.takeUnknown(state, (row, isSure) => {
        if (!isSure) pending ??= this.pendingMessages()
        if (session.keepsExchanges && row.state !== DeliveryState.Queued) return this.take(row)
        if (nameOfExchange(row) !== undefined) return this.take(row)
        if (row.state === DeliveryState.AwaitingPubcomp) return
        if (!isSure && pending?.take(messageOf(row.stored, this.services.topics)) === true) return
        this.take({ ...row, state: DeliveryState.Queued, packetIdentifier: 0 })
      })
      // The knowledge of the other session holds here only once all its deliveries are here.
      this.note(isPartial === true ? { ...state, taken: [] } : state, false)
      if (received !== undefined && isPartial !== true && !hasDebts(taken) && !this.hasStagedRows) {
        const theirs = new Set(subscriptions.map(({ topicFilter }) => topicFilter))
        const hadAll = theirs.size > 0 && session.subscriptions?.topicFilters().every((one) => theirs.has(one)) === true
        this.dedup?.include(received, hadAll)
      }
      if (isPartial === true) this.leavePagesOnDisk()
    } else this.giveUpAll(state.deliveries, "session_ended", state.row)
    done(this.services.journal.barrier())
    session.wake()
  }

  /**
   * The session does not take these rows, and their former session ends. They become dead letters of that session's
   * user, if `former` names it.
   */
  giveUpAll(rows: ReadonlyArray<StoredDelivery>, loss: "denied" | "session_ended", former?: SessionState["row"]): void {
    const { services, session } = this
    for (const row of rows) trackRefusal(services.observers, session, messageOf(row.stored, services.topics), row, loss)
    giveUpRows(services, former, loss === "denied" ? "session_conflict" : "clean_start", rows)
  }

  private leavePagesOnDisk(): void {
    const { durable, outgoing } = this.session
    const { bytes, qos0Bytes, qos0Size, size } = outgoing.queue
    const isLong = costOf(bytes - qos0Bytes, size - qos0Size) > deliveryPageBytes
    if (durable !== null && outgoing.backlog === null && isLong) outgoing.leaveOnDisk(durable, 0)
  }

  /** A long queue arrives. New messages are staged, or pass it if the session cannot stage them. */
  letInboxFlow(): void {
    this.isHolding = this.isInboxFlowing = true
    this.held = null
    this.session.wake()
  }

  /** The staged messages are next, so the older ones in the inbox go first. */
  emptyInbox(): void {
    const { inbox, outgoing } = this.session
    this.dropSecondCopies()
    this.letInboxFlow()
    inbox.deliverTo(outgoing)
  }

  /** The last staged messages merge. New ones wait in the inbox. */
  holdInbox(): void {
    this.isInboxFlowing = false
    this.beginHolding()
  }

  /** Messages may wait in the inbox already, for example for CONNACK. Later ones must not overtake them. */
  private beginHolding(): void {
    this.isHolding = true
    for (const { recorded } of this.session.inbox.unsharedMessages) {
      const id = recordedId(recorded)
      if (id !== undefined) (this.held ??= new Set()).add(keyOf(id))
    }
  }

  /**
   * Takes an early part of a bridge's long queue. The last part comes through `merge`. The session remembers these rows
   * only by their sequence, because so many rows would displace all else from the deduplication window.
   */
  takeEarly(state: SessionState): void {
    if (this.defers(() => this.takeEarly(state)) || this.hasEnded) return
    const { deliveries, from, received } = state
    const { dedup } = this
    if (dedup !== null) this.keepDedup()
    const known = this.takenRanges.find(({ node, session }) => node === from.node && session === from.session)
    for (const row of deliveries) {
      const id = idOfRow(row)
      const isCopy = id !== undefined && dedup !== null &&
        (dedup.has(id) || dedup.isEarlier(id, received))
      if (!isCopy && row.sequence > (known?.sequence ?? 0)) this.take(row)
    }
    this.note({ from, deliveries, taken: [] }, false)
  }

  /**
   * Calls `take` for each row that is new to the session. `isSure` is false if the window cannot tell whether it is
   * new. A message that also waits in the inbox is taken from the rows and removed from the inbox, because the rows
   * have the right order.
   */
  private takeUnknown(
    { deliveries, from, received, taken }: Pick<SessionState, "deliveries" | "from" | "received" | "taken">,
    take: (row: StoredDelivery, isSure: boolean) => void
  ): void {
    const hadDedup = this.dedup !== null
    this.keepDedup({ before: [], blocks: [] })
    const { held, dedup, session } = this
    const arrived = this.taken?.arrivedThrough(from) ?? 0
    const rows = arrived === 0 ? deliveries : deliveries.filter(({ sequence }) => sequence > arrived)
    const untaken = new Set(this.taken?.unknown(from, rows) ?? rows)
    const overtaken = new Set<string>()
    const debt = this.taken?.debts.find((one) => isSameSession(one, from))
    const paid = this.taken?.debtsPaidBy(taken) ?? []
    const copies = new CopiesOfPage(dedup)
    for (const row of rows) {
      const id = idOfRow(row)
      const name = nameOfExchange(row)
      if (debt?.remainder !== undefined && row.sequence <= debt.remainder.last) {
        if (copies.admits(row, id, this.isStillOwed(id ?? name, [debt]))) this.take(row)
        continue
      }
      if (id !== undefined && paid.length === 0 && this.staging?.isOvertakenBy(id) === true) {
        this.stage(row, id)
        continue
      }
      if (paid.length > 0 && (id ?? name) !== undefined) {
        if (copies.admits(row, id, this.isStillOwed(id ?? name, paid))) take(row, true)
        continue
      }
      const isNew = id !== undefined && dedup?.isEarlier(id, received) === false && this.record(id)
      if (id === undefined || !hadDedup) {
        if (name !== undefined && !this.record(name)) continue
        if (!copies.admits(row, id, untaken.has(row))) continue
        // An outdated session passes the exchange on with its name, because the client may have completed it elsewhere.
        take(name === undefined || session.move.isOutdated ? row : renamed(row, undefined), false)
        continue
      }
      const isHeld = !isNew && held?.delete(keyOf(id)) === true
      if (isHeld) overtaken.add(keyOf(id))
      if (copies.admits(row, id, isNew || isHeld)) take(row, true)
    }
    if (this.mayGetCopies({ deliveries })) copies.expectMore()
    if (held === null || rows.length === 0) return
    this.removeFromInbox(({ recorded }, { group }) => {
      const id = recordedId(recorded)
      return id !== undefined && group === undefined && overtaken.has(keyOf(id))
    })
  }

  private removeFromInbox(hasCome: (message: Message, route: Route) => boolean): void {
    const { services: { observers }, session } = this
    session.inbox.placeBehind(session.durable, (message, route) => {
      const isCopy = hasCome(message, route)
      if (isCopy) observers.note?.(session, message, route, "moved")
      return isCopy
    })
  }

  private stage(row: StoredDelivery, id: MessageId): void {
    const message = messageOf(row.stored, this.services.topics)
    this.hasStagedRows = true
    this.staging?.add(message, Route.stored(this.session, row), id)
    setMessageId(message, id)
  }

  /**
   * The inherited window knows an owed message before it arrives. So its arrival has a record of its own, because the
   * message can also come by way of a third node. Returns false if it has arrived before.
   */
  private isStillOwed(id: MessageId | undefined, debts: ReadonlyArray<TakenRange>): boolean {
    if (id === undefined) return true
    if (debts.some((debt) => this.dedup?.has(arrivalOf(id, debt)) === true)) return false
    if (this.dedup?.isHalfFull === false || this.dedup?.isEarlier(id) === false) this.dedup.add(id)
    this.recordArrival(id)
    return true
  }

  /** The messages that were held back move with the session, even if other messages are still missing. */
  stopHolding(): void {
    this.isHolding =
      this.awaitsNode =
      this.isInboxFlowing =
      this.hasStagedRows =
        false
    this.held = null
    this.staging?.follow()
    this.staging = null
  }

  /** Until `release`, nothing that comes from the other node is taken. */
  keepOut(): void {
    this.refusesAll = true
  }

  /**
   * The other node has sent everything. The session continues with the waiting messages, except those that it has also
   * got from there.
   */
  release(): void {
    const { session } = this
    if (this.hasEnded || this.defers(() => this.release())) return
    this.awaitsNode = this.refusesAll = false
    if (this.staging?.advance() === true) return
    this.staging = null
    this.dropSecondCopies()
    this.stopHolding()
    this.giveBack()
    session.wake()
  }

  private dropSecondCopies(): void {
    const { came, session } = this
    if (came !== null && !session.move.isLeaving) {
      this.removeFromInbox((message) => came.take(message))
    }
    this.came = null
  }

  /** A move from another node releases the session when it ends. */
  releaseUnlessArriving(): void {
    if (!this.awaitsNode) this.release()
  }

  /** Shared groups take back the messages of an absent client, once its session is complete. */
  giveBack(): void {
    const { session } = this
    if (!this.isHolding && !session.connected && !session.move.isOutdated) session.giveBack()
  }

  private pendingMessages(): SameMessages {
    const { inflight, queue } = this.session.outgoing
    const pending = new SameMessages()
    for (const { message } of inflight.inOrder()) if (message !== null) pending.add(message)
    for (const { message } of queue.toArray()) pending.add(message)
    return pending
  }

  /** An open exchange keeps its packet identifier, because the client knows it. */
  private take(row: StoredDelivery): void {
    const { durable, outgoing } = this.session
    const { journal, observers, topics } = this.services
    const message = messageOf(row.stored, topics)
    const route = Route.stored(this.session, row)
    const record = durable?.deliver(message, route, row.retain) ?? null
    setMessageId(message, row.stored.id)
    if (row.state !== DeliveryState.AwaitingPubcomp) {
      observers.queued?.(this.session, message, row, record !== null)
    }
    if (row.state === DeliveryState.Queued) return outgoing.takeOver(message, route, record)
    if (record !== null) journal.exchange(record, row.state, row.packetIdentifier)
    if (!outgoing.resume(message, route, record, row)) outgoing.takeOver(message, route, record)
  }

  // --- steps that wait for CONNACK ---------------------------------------------------------------------------------

  /** [MQTT-3.2.0-1] [MQTT5-3.2.0-1] Nothing may go out before CONNACK. Returns true if the step will run after it. */
  private defers(step: () => void): boolean {
    // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] Just after CONNACK, earlier steps may still wait.
    if (!this.session.awaitsConnack && this.deferred === null) return false
    this.deferred ??= []
    this.deferred.push(step)
    return true
  }

  /** CONNACK was sent, or the client has gone. */
  runDeferred(): void {
    if (this.hasMissedClient && this.session.connected) {
      this.hasMissedClient = false
      this.pinnedUntil = 0
    }
    const steps = this.deferred
    this.deferred = null
    for (const step of steps ?? []) step()
  }

  // --- which deliveries were taken, for the store ------------------------------------------------------------------

  /** Restores the ranges that the session had taken. Called before the broker listens. */
  restoreTaken(ranges: ReadonlyArray<TakenRange>): void {
    this.taken = new TakenDeliveries(ranges)
  }

  /**
   * The session on the other node has ended, so nothing of it is offered again. But another session of the client may
   * be owed its long queue. The range then tells that this session has it, and goes with the deduplication window.
   */
  forgetTaken(from: TakenFrom): void {
    const mayMeetOwed = this.session.move.isOutdated || this.services.cluster.reconciler?.isUnsettled === true
    const wasLong = (this.taken?.arrivedThrough(from) ?? 0) > 0
    if (this.dedup !== null && wasLong && mayMeetOwed) return
    if (this.taken?.forget(from) === true) this.saveTaken()
    if (this.taken?.all.length === 0) this.taken = null
  }

  end(): void {
    this.endDedup()
    this.staging?.drop()
    this.staging = null
    const { durable, move: { isLeaving, isOutdated } } = this.session
    const end = this.isOwed && !isLeaving && !isOutdated ? unwantedEnd(this.session) : undefined
    const count = sumOf(this.taken?.debts ?? [], ({ remainder }) => remainder?.count ?? 0)
    if (end !== undefined) reportDrops(this.services, this.session, { ...end, kind: sessionLost, count })
    if (durable !== null && this.taken !== null) {
      this.services.journal.deleteRecordLazily(takenKind, String(durable.number))
    }
    this.taken = null
  }

  /** `descends` means that this session continues the one on the other node. */
  private note(
    state: Pick<SessionState, "deliveries" | "from" | "isPartial" | "remainder" | "taken">,
    descends: boolean
  ): void {
    const { deliveries, from, isPartial = false, remainder, taken } = state
    if (taken.length === 0 && from.session === 0) return
    this.taken ??= new TakenDeliveries([])
    // A copy of this session knows it as its source.
    const self = { node: this.services.settings.node.name, session: this.session.durable?.number ?? 0 }
    for (const one of taken) if (!isSameSession(one, self)) this.taken.inherit(one, descends)
    this.taken.add(from, deliveries, descends, isPartial)
    const through = deliveries.at(-1)?.sequence ?? 0
    if (remainder !== undefined) this.taken.expect(from, { ...remainder, through, isInherited: descends })
    this.saveTaken()
  }

  private saveTaken(): void {
    const { clientId, durable } = this.session
    if (durable !== null) this.taken?.save(this.services.journal, clientId, durable.number)
  }
}
