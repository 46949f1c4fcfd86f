// Reads a session out, page by page, so that the cluster can move it to another node. The client has gone, but the
// session still takes messages. A durable session is read from the store, others from memory. Made by the Session in
// its turn. Invariants: no page repeats a delivery of an earlier one. Until `finish` the session is complete and can
// still stay on this node.
import type { Owner } from "../../ledger/Owner.ts"
import { Message } from "../../mqtt/Message.ts"
import type { Route } from "../../router/Route.ts"
import { DeliveryState, hasMore, type StoredDelivery } from "../../store/Engine.ts"
import { contentOf } from "../../store/storedMessage.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import type { SessionCommand } from "../ClientConnection.ts"
import { type DurableState, userColumns } from "../DurableState.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { Delivery } from "../outgoing/OutgoingQueue.ts"
import type { Readout, SessionHead } from "./RemoteSessions.ts"
import type { SessionMove } from "./SessionMove.ts"
import type { SessionServices } from "../SessionServices.ts"
import { subscriptionRow, type Subscriptions } from "../subscriptions/Subscriptions.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { isShared } from "../subscriptions/isShared.ts"

const smallPage = 128
/** Each read waits for a commit. So a long queue needs large pages to shrink while new messages come. */
const largePage = 1_024
const longQueue = 10_000

/** The session, as its readout sees it. */
export interface DepartingSession extends Subscriber {
  readonly clientId: string
  readonly userName: string | null | undefined
  readonly owner: Owner
  readonly expiresAt: number
  readonly expiryMillis: number
  readonly subscriptions: Subscriptions | null
  readonly openReceipts: SessionHead["awaitingPubrel"]
  readonly durable: DurableState | null
  readonly move: SessionMove
  readonly outgoing: Outgoing
  readonly services: Pick<SessionServices, "groups" | "zone">
  command(command: SessionCommand): void
  /** The token and the flag `outdated` for the session's row. */
  readonly clusterColumns: Pick<SessionHead["row"], "outdated" | "token">
  /** A will that waits for its delay moves with the session. */
  readonly willRow: SessionHead["row"]["will"]
  /** Another node has the session now. */
  outdate(): void
  /** All of the session is on the other node, so it ends here. Returns the batch of the store that has its end. */
  departed(): number
  /**
   * The move has failed, so the session stays and a client may attach again. `done` is called in a turn of the
   * registry, which has the session again.
   */
  stay(done: () => void): void
}

/** The cluster or the registry calls the methods. They post steps to the session, which does not answer after its end. */
export class SessionReadout implements Readout {
  readonly head: SessionHead
  readonly session: number
  private readonly departing: DepartingSession
  private readonly services: Pick<SessionServices, "journal" | "reads" | "router">
  /** For a durable session, the sequence of the last delivery that was read out. */
  private after = 0
  /** Deliveries up to this sequence are read out. */
  private marked: number
  /** For a session in memory, the last delivery that was read out, and whether there was a first page. */
  private last: Delivery | undefined
  private begun = false
  private over = false
  /** The origins whose messages the session still took after an earlier move. Null: all. */
  private readonly accepted: SessionMove["accepts"]
  /** Steps that wait until the session has left its shared groups. */
  private afterSeal: Array<() => void> | null = null

  constructor(session: DepartingSession, services: Pick<SessionServices, "journal" | "reads" | "router">) {
    this.head = headOf(session)
    this.session = session.durable?.number ?? 0
    this.departing = session
    this.accepted = session.move.accepts
    this.services = services
    this.marked = session.durable?.lastSequence ?? 0
  }

  read(reply: (page: ReadonlyArray<StoredDelivery>, more: boolean) => void): void {
    this.step(() => {
      const { durable } = this.departing
      if (durable === null) return reply(this.readMemory(), false)
      const { journal, reads } = this.services
      const { lastSequence } = durable
      const pageSize = this.departing.outgoing.owed > longQueue ? largePage : smallPage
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
            reply(rows, this.after < this.marked)
          }
        })
      })
    })
  }

  mark(): void {
    this.step(() => (this.marked = this.departing.durable?.lastSequence ?? 0))
  }

  accepts(origin: (name: string) => boolean): void {
    if (this.over) return
    // If the session has skipped messages of an origin, later ones would overtake them on the other node.
    const { accepted } = this
    this.departing.move.accepts = accepted === null ? origin : (name) => accepted(name) && origin(name)
    this.step(() => this.departing.outdate())
  }

  seal(): void {
    const { departing } = this
    this.accepts(() => false)
    const shared = departing.subscriptions?.topicFilters().filter(isShared) ?? []
    if (this.over || shared.length === 0) return
    this.afterSeal = []
    const goOn = () => {
      const steps = this.afterSeal ?? []
      this.afterSeal = null
      for (const run of steps) this.step(run)
    }
    this.services.router.unsubscribe(departing, shared, () => departing.services.groups.bequeath(departing, goOn))
  }

  get hasUnread(): boolean {
    const { durable, outgoing } = this.departing
    return durable === null
      ? outgoing.queue.size > 0 && outgoing.queue.toArray().at(-1) !== this.last
      : durable.lastSequence > this.after
  }

  lingers(): void {
    this.departing.move.isLingering = true
  }

  finish(done?: (batch: number) => void): void {
    this.step(() => {
      this.over = true
      const batch = this.departing.departed()
      done?.(batch)
    })
  }

  /** The other node does not answer, so the session stays as it is. */
  abort(done: () => void): void {
    this.step(() => {
      this.over = true
      this.departing.stay(done)
    })
  }

  private step(run: () => void): void {
    if (this.afterSeal !== null) return void this.afterSeal.push(run)
    this.departing.command({
      _tag: "Step",
      run: () => {
        if (!this.over) run()
      }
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

const headOf = (
  {
    clientId,
    clusterColumns,
    durable,
    expiresAt,
    expiryMillis,
    move,
    openReceipts,
    owner,
    services,
    subscriptions,
    userName,
    willRow
  }: DepartingSession
): SessionHead => ({
  row: {
    clientId,
    expiryMillis,
    expiresAt,
    connected: false,
    will: willRow,
    zone: services.zone,
    ...userColumns({ owner, userName }),
    ...clusterColumns
  },
  subscriptions: Array.from(subscriptions?.values() ?? [], subscriptionRow),
  awaitingPubrel: openReceipts,
  restored: durable?.storedSequence ?? 0,
  seen: move.places,
  taken: move.takenRanges,
  received: move.receipts?.state
})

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
