// Reads a session out, page by page, so that the cluster can move it to another node. The client has gone, but the
// session still takes messages. A durable session is read from the store, others from memory.
// No page repeats a delivery of an earlier one. Until `finish` the session is complete and can
// still stay on this node.
import { invariant } from "../../../base/std/invariant.ts"
import { Message } from "../../../mqtt/Message.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { deliveryPageBytes, DeliveryState, hasMore, type StoredDelivery } from "../../../store/Engine.ts"
import { contentOf } from "../../../store/storedMessage.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import type { Route } from "../../router/Route.ts"
import { isShared } from "../../router/Subscription.ts"
import type { DurableState } from "../DurableState.ts"
import { expiryOf } from "../doubt/sessionEnd.ts"
import { loseConnection } from "../life/attachment.ts"
import { setTimer } from "../life/deadlines.ts"
import { discard } from "../life/end.ts"
import { sessionRowOf } from "../life/restore.ts"
import { costOf } from "../outgoing/MemoryHolder.ts"
import type { QueuedDelivery } from "../outgoing/OutgoingQueue.ts"
import type { Session } from "../Session.ts"
import { addRoutes } from "../subscriptions/subscriptionRequests.ts"
import { subscriptionRow } from "../subscriptions/Subscriptions.ts"
import type { MovedMessages } from "./MovedMessages.ts"
import type { PageBudget, Release } from "./PageBudget.ts"
import { type SessionHead, takenOverElsewhere } from "./RemoteSessions.ts"
import type { QueueRemainder } from "./TakenDeliveries.ts"

/** Each read waits for a commit. So a long queue needs large pages to shrink while new messages come. */
const pageSize = 1_024

/** The memory of a full page. Only a single message can be larger. */
export const pageCost = costOf(deliveryPageBytes, pageSize)

/** Gives a session that could not leave back to the registry. `done` is called in a turn of the registry. */
type OnStay = (done: () => void) => void

/**
 * The client has connected to another node [MQTT-3.1.4-2] [MQTT5-3.1.4-3]. Runs in the session's turn. Returns null if
 * nothing of the session outlives its connection.
 */
export const beginReadout = (session: Session, budget: PageBudget, onStay: OnStay): SessionReadout | null => {
  const { client, clientId, move, services, services: { counters, scheduler } } = session
  if (client !== null && session.isOfClient) counters.sessions_taken_over_total++
  if (session.expiryMillis === 0 || move.isLeaving) {
    session.terminate(ReasonCode.SessionTakenOver, takenOverElsewhere)
    return null
  }
  move.messages.stopHolding()
  move.messages.keepDedup()
  move.willChanges()
  // A will that waits for its delay moves with the session.
  const will = client === null ? null : session.lastWill
  if (client !== null) {
    session.lastWill = null
    client.post({ _tag: "Close", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    loseConnection(session)
    session.expiresAt = scheduler.now + session.expiryMillis
  }
  move.isLeaving = true
  session.save()
  setTimer(session)
  will?.arm(services, clientId, scheduler.now, Infinity)
  return new SessionReadout(session, budget, onStay)
}

/** The cluster or the registry calls the methods. They post steps to the session, which is silent after its end. */
export class SessionReadout {
  readonly head: SessionHead
  /** The number of the session in the store. 0: no store has it. */
  readonly session: number
  /** True while the next page waits for memory. */
  awaitsBudget = false
  private readonly departing: Session
  private readonly budget: PageBudget
  private releasePage: Release | null = null
  /** The number of deliveries that were read out, and whether one of them was no open exchange. */
  private count = 0
  private hasReadQueued = false
  private readonly onStay: OnStay
  /** For a durable session, the sequence of the last delivery that was read out. */
  private after = 0
  /** Deliveries up to this sequence are read out. */
  private marked: number
  /** For a session in memory, the last delivery that was read out, and whether there was a first page. */
  private last: QueuedDelivery | undefined
  private begun = false
  private over = false
  /** The origins whose messages the session still took after an earlier move. Null: all. */
  private readonly accepted: MovedMessages["accepts"]
  /** Steps that wait until the session has left its shared groups. */
  private afterSeal: Array<() => void> | null = null

  constructor(session: Session, budget: PageBudget, onStay: OnStay) {
    this.budget = budget
    this.head = headOf(session)
    this.session = session.durable?.number ?? 0
    this.departing = session
    this.accepted = session.move.messages.accepts
    this.onStay = onStay
    this.marked = session.durable?.lastSequence ?? 0
  }

  /**
   * Reads the next page of the deliveries up to the last mark. `more` says that another page follows. The page counts
   * in the budget until `passedOn` or the next read.
   */
  read(reply: (page: ReadonlyArray<StoredDelivery>, more: boolean) => void): void {
    this.step(() => {
      const { durable, outgoing: { inflight, pending, storedBytes } } = this.departing
      if (durable === null) return reply(this.readMemory(), false)
      this.passedOn()
      const cost = durable.lastSequence <= this.after ? 0 : costOf(storedBytes + inflight.bytes, pending)
      this.awaitsBudget = true
      this.releasePage = this.budget.request(Math.min(cost, pageCost), () => {
        this.awaitsBudget = false
        this.readStored(durable, reply)
      })
    })
  }

  private readStored(durable: DurableState, reply: Parameters<SessionReadout["read"]>[0]): void {
    const { cluster, journal, reads } = this.departing.services
    const { lastSequence } = durable
    whenCommitted(journal, Math.max(durable.changedIn, durable.deliveredIn), () => {
      // The store reads one page at a time. So many moves must not queue up there for pages that are empty.
      if (lastSequence <= this.after) return reply([], this.after < this.marked)
      reads.request({
        session: durable.number,
        after: this.after,
        limit: pageSize,
        reply: (rows) => {
          const read = rows[rows.length - 1]?.sequence ?? 0
          // The other deliveries were finished before they were written.
          this.after = Math.max(this.after, read, hasMore(rows, pageSize) ? 0 : lastSequence)
          this.count += rows.length
          this.hasReadQueued ||= rows.some(({ state }) => state === DeliveryState.Queued)
          const [named, more] = [this.departing.move.messages.named(rows), this.after < this.marked]
          const mayStayOwner = cluster.reconciler?.policy.sentCopiesMayServe === true
          const hasNames = mayStayOwner && named.some((row, at) => row !== rows[at])
          // After a crash this session stays the owner. It has to know the names when the other node's copy returns.
          if (hasNames) whenCommitted(journal, journal.barrier(), () => reply(named, more))
          else reply(named, more)
        }
      })
    })
  }

  /** The last page needs no memory any more. */
  passedOn(): void {
    this.awaitsBudget = false
    this.releasePage?.()
    this.releasePage = null
  }

  /** The unread deliveries. Undefined while they may have an open exchange, which the client needs with its CONNACK. */
  get remainder(): QueueRemainder | undefined {
    const { durable, outgoing: { inflight, storedMessages } } = this.departing
    const hasUnreadExchange = inflight.inOrder().some(({ record }) => (record?.sequence ?? 0) > this.after)
    if (durable === null || !this.hasReadQueued || hasUnreadExchange) return undefined
    return { last: durable.lastSequence, count: Math.max(0, storedMessages + inflight.size - this.count) }
  }

  hasRead(sequence: number): boolean {
    return this.after >= sequence
  }

  /** The other node has the deliveries up to this sequence from an earlier attempt. Call it between two pages. */
  skipThrough(sequence: number): void {
    this.after = Math.max(this.after, sequence)
  }

  /** Deliveries from now on are not read out: they reach the other node by another way. */
  mark(): void {
    this.step(() => (this.marked = this.departing.durable?.lastSequence ?? 0))
  }

  /**
   * The other node has the session. From now on this copy takes messages only from nodes that do not know of the move.
   * The origin "" is this node.
   */
  accepts(takes: NonNullable<MovedMessages["accepts"]>): void {
    if (this.over) return
    // If the session has skipped messages of an origin, later ones would overtake them on the other node.
    const { accepted } = this
    this.departing.move.messages.accepts = (name, hasId) => accepted?.(name, hasId) !== false && takes(name, hasId)
    this.step(() => this.departing.move.outdate())
  }

  /** The session takes no more messages, not even those of its shared groups. */
  seal(): void {
    const { departing } = this
    this.accepts(() => false)
    const shared = departing.subscriptions?.topicFilters().filter(isShared) ?? []
    if (this.over || shared.length === 0) return
    this.afterSeal = []
    const resume = () => {
      const steps = this.afterSeal ?? []
      this.afterSeal = null
      for (const run of steps) this.step(run)
    }
    departing.services.router.unsubscribe(
      departing,
      shared,
      () => departing.services.groups.handOver(departing, resume)
    )
  }

  get hasUnread(): boolean {
    const { durable, outgoing } = this.departing
    return durable === null
      ? outgoing.queue.size > 0 && outgoing.queue.toArray().at(-1) !== this.last
      : durable.lastSequence > this.after
  }

  /** The move is complete, but this copy stays to relay messages. */
  lingers(): void {
    this.departing.move.messages.isLingering = true
  }

  /** The other node has all of the session, so it ends here. `done` gets the batch that has its end. */
  finish(done?: (batch: number) => void): void {
    this.step(() => {
      this.over = true
      this.passedOn()
      const { clientId, isLeaving, services: { counters, log } } = this.departing
      invariant(isLeaving, "a session ends without its will only if it has moved")
      counters.sessions_moved_out_total++
      log.history.record(clientId, { event: "session_left" })
      // The end has to be on disk soon: until then a crash would bring back a session that is on another node.
      const batch = discard(this.departing)
      done?.(batch)
    })
  }

  /**
   * The other node does not respond, so the session stays as it is. `done` is called in a turn of the registry, which
   * has the session again.
   */
  abort(done: () => void): void {
    this.step(() => {
      this.over = true
      this.passedOn()
      const { departing, departing: { move, subscriptions } } = this
      invariant(move.isLeaving, "only a session that was leaving can stay")
      move.isLeaving = move.messages.isLingering = false
      move.messages.keepSequence()
      move.willChanges()
      setTimer(departing)
      // It may have left its shared groups already.
      const shared = [...subscriptions?.values() ?? []].filter(({ group }) => group !== undefined)
      if (shared.length > 0) addRoutes(departing, shared, () => {})
      this.onStay(done)
    })
  }

  private step(run: () => void): void {
    if (this.afterSeal !== null) return void this.afterSeal.push(run)
    this.departing.command({
      _tag: "Step",
      run: () => {
        if (!this.over) run()
      },
      onEnded: () => this.passedOn()
    })
  }

  private readMemory(): ReadonlyArray<StoredDelivery> {
    const { outgoing } = this.departing
    const rows: Array<StoredDelivery> = []
    if (!this.begun) {
      this.begun = true
      for (const { message, packetIdentifier, qos, retain, route, state } of outgoing.inflight.inOrder()) {
        if (qos === 0) continue
        rows.push(rowOf(message ?? acknowledged, route, qos, retain, state as DeliveryState, packetIdentifier))
      }
    }
    const queued = outgoing.queue.toArray()
    for (const delivery of queued.slice(this.last === undefined ? 0 : queued.indexOf(this.last) + 1)) {
      const { message, route } = delivery
      const qos = message.qos < route.qos ? message.qos : route.qos
      this.last = delivery
      if (qos === 0) continue
      rows.push(rowOf(message, route, qos, route.retainAsPublished && message.retain, DeliveryState.Queued, 0))
    }
    return rows
  }
}

const headOf = (session: Session): SessionHead => {
  const { durable, lazyAwaitingPubrel, move: { messages }, subscriptions } = session
  return {
    row: { ...sessionRowOf(session), expiresAt: expiryOf(session) },
    subscriptions: Array.from(
      subscriptions?.values() ?? [],
      (one) => subscriptionRow(one, subscriptions?.owedQosOf(one.topicFilter))
    ),
    awaitingPubrel: lazyAwaitingPubrel?.toArray() ?? [],
    restored: durable?.storedSequence ?? 0,
    seen: messages.lastIds,
    taken: messages.takenRanges,
    received: messages.dedup?.state,
    hasMissedClient: messages.hasMissedClient
  }
}

/** A placeholder for a message whose PUBREC has come. After PUBREC only the packet identifier is needed. */
const acknowledged = Message.make({
  topic: "-",
  payload: new Uint8Array(0),
  qos: 2,
  retain: false,
  publisher: "",
  properties: null,
  now: 0
})

const rowOf = (
  message: Message,
  route: Route | null,
  qos: 1 | 2,
  retain: boolean,
  state: DeliveryState,
  packetIdentifier: number
): StoredDelivery => ({
  session: 0,
  sequence: 0,
  message: 0,
  qos,
  retain,
  topicFilter: route?.topicFilter ?? "",
  subscriptionIdentifiers: route?.subscriptionIdentifiers ?? [],
  state,
  packetIdentifier,
  stored: { message: 0, ...contentOf(message) }
})
