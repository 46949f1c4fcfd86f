// Takes deliveries from other nodes into a session, and decides which messages another node delivers. A session gets
// this part when it begins to move, or when another node sends something for it. On a node without a cluster it never
// has one. The methods run in the session's turn. Invariants: the session gets no message twice, although a message can
// arrive in two ways. While deliveries of the other node are arriving, messages of the router wait in the inbox, so
// they come after those deliveries.
import type { Place } from "../../router/RemoteRoutes.ts"
import { Route } from "../../router/Route.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { DeliveryState, type StoredDelivery } from "../../store/Engine.ts"
import { messageOf } from "../../store/storedMessage.ts"
import type { DurableState } from "../DurableState.ts"
import type { Inbox } from "../Inbox.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionState } from "./RemoteSessions.ts"
import { SameMessages } from "./SameMessages.ts"
import { TakenDeliveries, type TakenFrom, takenKind, type TakenRange } from "./TakenDeliveries.ts"

/** The session, as its move sees it. */
export interface MovingSession extends Subscriber {
  readonly durable: DurableState | null
  readonly inbox: Inbox
  readonly isFinished: boolean
  /** A client is attached that has not got its CONNACK yet. */
  readonly awaitsConnack: boolean
  /** The session began with a clean start, so it takes nothing of an older session. */
  readonly startedClean: boolean
  readonly outgoing: Outgoing
  readonly keepsExchanges: boolean
  wake(): void
}

export class SessionMove {
  /** True from the order to leave until the session is on the other node, or stays after all. */
  isLeaving = false
  /** True while deliveries of another node are on their way: messages of the router wait in the inbox. */
  isHolding = false
  /**
   * While the session is leaving, it takes only messages of nodes for which this returns true. All other nodes send to
   * its new node. The origin "" is this node. Null: the session takes messages of all nodes. It may be set in any turn.
   */
  accepts: ((origin: string) => boolean) | null = null
  private readonly session: MovingSession
  private readonly services: SessionServices
  /**
   * On its former node, the session got the messages of each node up to these positions. The same messages may reach
   * this node later.
   */
  private seen: ReadonlyArray<Place> | null = null
  /** The deliveries that came from the other node while the session was holding its messages. */
  private came: SameMessages | null = null
  /** True if another user had the session on the other node: nothing of it is taken. */
  private refusesAll = false
  private taken: TakenDeliveries | null = null
  /** Steps that wait for CONNACK. */
  private deferred: Array<() => void> | null = null

  constructor(session: MovingSession, services: SessionServices) {
    this.session = session
    this.services = services
  }

  // --- messages that other nodes have for the session --------------------------------------------------------------

  /**
   * Returns true if the message that the router is delivering reaches the session on another node, or has reached it
   * there.
   */
  isElsewhere(): boolean {
    if (this.accepts === null && this.seen === null) return false
    const { remote } = this.services.router
    const { origin } = remote
    if (origin === undefined) return false
    if (this.accepts?.(origin ?? "") === false) return true
    if (this.seen === null) return false
    if (remote.wasSeen(this.seen)) return true
    const behind = remote.behind(this.seen)
    this.seen = behind.length === 0 ? null : behind
    return false
  }

  /** The last position of each node whose messages the session has got. */
  get places(): ReadonlyArray<Place> {
    const { remote } = this.services.router
    const places = remote.places()
    if (this.seen === null) return places
    // The session has got messages on its former node that have not reached this node yet.
    const ahead = remote.behind(this.seen)
    return [...places.filter(({ node }) => ahead.every((one) => one.node !== node)), ...ahead]
  }

  get takenRanges(): ReadonlyArray<TakenRange> {
    return this.taken?.all ?? []
  }

  // --- what comes from another node --------------------------------------------------------------------------------

  /** Begins this session as it was on another node. It holds until `release`. */
  install({ deliveries, from, seen, taken }: SessionState): void {
    for (const delivery of deliveries) this.take(delivery)
    this.note(taken, from, deliveries, true)
    const behind = this.services.router.remote.behind(seen)
    if (behind.length > 0) this.seen = behind
    this.isHolding = true
  }

  /** Takes what came to the other node after the client had left it. `done` gets the batch of the store that has it. */
  arrive(from: TakenFrom, rows: ReadonlyArray<StoredDelivery>, done: (batch: number) => void): void {
    if (this.defers(() => this.arrive(from, rows, done))) return
    const { isFinished, startedClean } = this.session
    if (!isFinished && !startedClean && !this.refusesAll && rows.length > 0) {
      const unknown = this.taken?.unknown(from, rows) ?? rows
      this.came ??= new SameMessages()
      for (const row of unknown) {
        this.came.add(messageOf(row.stored, this.services.topics))
        this.take(row)
      }
      this.note([], from, unknown, false)
    }
    done(this.came === null ? 0 : this.services.journal.barrier())
  }

  /**
   * Takes the messages of another session of this client id, which this node did not know. The client was told that
   * there is no such session, so its open exchanges start again with new identifiers. `done` gets the batch of the
   * store that has all messages.
   */
  merge(
    { deliveries, from, restored, taken }: Pick<SessionState, "deliveries" | "from" | "restored" | "taken">,
    done: (batch: number) => void
  ): void {
    const { session } = this
    if (!session.isFinished) this.isHolding = true
    if (this.defers(() => this.merge({ deliveries, from, restored, taken }, done))) return
    if (!session.isFinished && !session.startedClean) {
      this.taken?.offered(from, restored)
      const unknown = this.taken?.unknown(from, deliveries) ?? deliveries
      const owed = this.owedMessages()
      for (const row of unknown) {
        if (session.keepsExchanges && row.state !== DeliveryState.Queued) {
          this.take(row)
          continue
        }
        if (row.state === DeliveryState.AwaitingPubcomp || owed.take(messageOf(row.stored, this.services.topics))) {
          continue
        }
        this.take({ ...row, state: DeliveryState.Queued, packetIdentifier: 0 })
      }
      this.note(taken, from, unknown, false)
    }
    done(this.services.journal.barrier())
    session.wake()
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
    const { came, session } = this
    if (session.isFinished || this.defers(() => this.release())) return
    if (came !== null) session.inbox.placeBehind(session.durable, (message) => came.take(message))
    this.came = null
    this.isHolding = false
    this.refusesAll = false
    session.wake()
  }

  private owedMessages(): SameMessages {
    const { inflight, queue } = this.session.outgoing
    const owed = new SameMessages()
    for (const { message } of inflight.inOrder()) if (message !== null) owed.add(message)
    for (const { message } of queue.toArray()) owed.add(message)
    return owed
  }

  /** An open exchange keeps its packet identifier, because the client knows it. */
  private take(row: StoredDelivery): void {
    const { durable, outgoing } = this.session
    const { journal, topics } = this.services
    const message = messageOf(row.stored, topics)
    const route = Route.stored(this.session, row)
    const record = durable?.deliver(message, route, row.retain) ?? null
    if (row.state === DeliveryState.Queued) return outgoing.deliver(message, route, record)
    if (record !== null) journal.exchange(record, row.state, row.packetIdentifier)
    if (!outgoing.resume(message, route, record, row)) outgoing.deliver(message, route, record)
  }

  // --- steps that wait for CONNACK ---------------------------------------------------------------------------------

  /** [MQTT-3.2.0-1] [MQTT5-3.2.0-1] Nothing may go out before CONNACK. Returns true if the step will run after it. */
  private defers(step: () => void): boolean {
    if (!this.session.awaitsConnack) return false
    this.deferred ??= []
    this.deferred.push(step)
    return true
  }

  /** CONNACK was sent, or the client has gone. */
  runDeferred(): void {
    const steps = this.deferred
    this.deferred = null
    for (const step of steps ?? []) step()
  }

  // --- which deliveries were taken, for the store ------------------------------------------------------------------

  /** Reads back, before the broker listens, what the session had taken. */
  restoreTaken(ranges: ReadonlyArray<TakenRange>): void {
    this.taken = new TakenDeliveries(ranges)
  }

  /** The session on the other node has ended, so nothing of it is offered again. */
  forgetTaken(from: TakenFrom): void {
    if (this.taken?.forget(from) === true) this.saveTaken()
    if (this.taken?.all.length === 0) this.taken = null
  }

  /** The session has ended. */
  dropTaken(): void {
    const { durable } = this.session
    if (durable !== null && this.taken !== null) {
      this.services.journal.deleteRecordLazily(takenKind, String(durable.number))
    }
    this.taken = null
  }

  /** `descends` means that this session continues the one on the other node. */
  private note(
    known: ReadonlyArray<TakenRange>,
    from: TakenFrom,
    rows: ReadonlyArray<StoredDelivery>,
    descends: boolean
  ): void {
    const sequence = rows[rows.length - 1]?.sequence ?? 0
    const isFrom = from.session > 0 && (sequence > 0 || descends)
    if (known.length === 0 && !isFrom) return
    this.taken ??= new TakenDeliveries([])
    for (const one of known) this.taken.add(one, one.sequence, descends && one.descends)
    if (isFrom) this.taken.add(from, sequence, descends)
    this.saveTaken()
  }

  private saveTaken(): void {
    const { clientId, durable } = this.session
    if (durable !== null) this.taken?.save(this.services.journal, clientId, durable.number)
  }
}
