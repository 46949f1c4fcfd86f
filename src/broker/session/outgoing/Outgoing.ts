// The sending half of a session. It decides for each message whether it goes now, waits in the queue, or is dropped.
// Plain code, owned by one Session and called in its turn. `deliver` takes messages and `pump` sends them. Exchanges.ts
// handles the acknowledgements of QoS 1 and 2, and eviction.ts frees memory and disk.
// Messages with QoS 1 and 2 leave in the order in which they came [MQTT-4.6.0-5] [MQTT-4.6.0-6]
// [MQTT5-4.6.0-5] [MQTT5-4.6.0-6]. One with QoS 0 may pass those of other topics (TopicOrder.ts). Each message that is
// dropped is counted.
import { baseCapacity } from "../../../config/sections/queue.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import { noOwner, type Owner } from "../../../metrics/ledger/Owner.ts"
import { expiryGraceMillis, type Message } from "../../../mqtt/Message.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import { Shape } from "../../../mqtt/publishLayout.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import type { Waiter } from "../../../store/Journal.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { Subscription } from "../../router/Subscription.ts"
import type { ReadingSession } from "../../stream/ReaderCounts.ts"
import type { ReadAuthorizer } from "../access/ReadAuthorizer.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { hasExpired, holdExpired } from "../doubt/heldMessages.ts"
import type { DurableState } from "../DurableState.ts"
import type { Addressee, HeldDeliveries } from "../giveUp.ts"
import type { Audience } from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import { StreamReaders } from "../streams/StreamReaders.ts"
import { admit, admitBytes, type Verdict } from "./admit.ts"
import { Backlog, type RecordedDelivery, storedMessage } from "./Backlog.ts"
import type { Sender } from "./Backpressure.ts"
import { DropLog } from "./DropLog.ts"
import { dropAbove, evictStored, maySpill, spillAbsent, spillBurst, usageOf } from "./eviction.ts"
import { Exchanges } from "./Exchanges.ts"
import type { InflightWindow } from "./InflightWindow.ts"
import { latestOf, type LatestOnly, openLatest, type QueueOwner } from "./LatestOnly.ts"
import { costOf, littleBytes, type MemoryHolder, type MemoryUsage, partOf, sizeOf } from "./MemoryHolder.ts"
import { OutgoingQueue, positionOf, type QueuedDelivery } from "./OutgoingQueue.ts"
import { PacketWriter, wouldCutOff } from "./PacketWriter.ts"
import { isPresent, mayGrow, type QueueClient, type QueueLoad, storedCapacityOf } from "./queueCapacity.ts"
import type { QueuedMemory } from "./QueuedMemory.ts"
import { type DrawingParts, RetainedDeliveries } from "./RetainedDeliveries.ts"
import { type StaleIdentifiers, staleIdentifiersOf } from "./StaleIdentifiers.ts"
import { nextInOrder, orderOf, positionFor } from "./TopicOrder.ts"
import { WithheldMessages } from "./WithheldMessages.ts"

/** Size in bytes of the objects of a sub-queue in the queue of a shared group. */
const subQueueOverhead = 3 * 1024
/** Fewer sent bytes belong to the cost of a connection. So most clients need no entry in the memory. */
const listedFrom = 4 * 1024

/**
 * After a restart the session expects the open exchanges before all queued messages in the store. Messages that pass
 * withheld ones break this order. So they get the upper half of the packet identifiers, and a restored session uses the
 * lower half until it has read its backlog. Otherwise a client could take a new QoS 2 message for a repeated one.
 */
const lowerIdentifiers = [1, 32_767] as const
const upperIdentifiers = [32_768, 65_535] as const
const allIdentifiers = [1, 65_535] as const

const isRecorded = (delivery: QueuedDelivery): delivery is RecordedDelivery => delivery.record !== null

interface Recipient extends QueueClient, QueueOwner, ReadingSession, Subscriber, Waiter {
  readonly owner: Owner
  /** True for a sub-queue in the queue of a shared group. It has no client, so it continues no exchange. */
  readonly isSubQueue?: true
  readonly audience?: Audience
  readonly addressee?: Addressee
  readonly inbox?: { readonly sequences: ReadonlyArray<number> }
}

/** It has 18 fields. With a 19th, Bun needs more memory for each client. */
export class Outgoing implements MemoryHolder, QueueLoad, Sender {
  readonly queue: OutgoingQueue
  readonly exchanges: Exchanges
  /** Null while the session has to send no retained messages. */
  retained: RetainedDeliveries | null = null
  /** Null while no client is connected that reads a stream. */
  private streams: StreamReaders | null = null
  /** Messages that are on disk and not in memory. Null: there are none. */
  backlog: Backlog | null = null
  connection: ClientConnection | null = null
  /** Checks each message. It is set while there may be messages that the client may not read. See `authorize`. */
  acl: ReadAuthorizer | null = null
  readonly services: SessionServices
  readonly session: Recipient
  /** Null: the session does not outlive the process. */
  readonly durable: DurableState | null
  readonly drops: DropLog
  private readonly writer: PacketWriter
  private readonly memory: QueuedMemory
  /** True once `memory` knows this session, and may ask it to give memory back. */
  private isListed = false
  /** The open request of `memory`, with the bytes that may stay. The session handles it at the start of its next turn. */
  private request: number | "spill" | null = null
  /** The present charge of this session under `queued_bytes`. */
  private chargedTo: Owner = noOwner
  private chargedBytes = 0
  /** The bytes in the socket after `pump` has last sent a message. */
  private replayed = 0

  /** `stored` is the number of deliveries that are in the store and not in memory. */
  constructor(
    services: SessionServices,
    session: Recipient,
    durable: DurableState | null = null,
    stored = 0
  ) {
    this.services = services
    this.memory = services.memory
    this.session = session
    this.durable = durable
    if (durable !== null && stored > 0) {
      this.backlog = new Backlog(services, durable, stored, session)
    }
    this.drops = new DropLog(services, session)
    this.writer = new PacketWriter(services, this.drops)
    this.exchanges = new Exchanges(services, this, this.writer)
    const { capacity, maxBytes, whenFull } = services.settings.queue
    this.queue = new OutgoingQueue(capacity, whenFull, maxBytes, services.memory)
    if (session.isSubQueue === true) this.list()
    if (stored === 0) return
    this.useIdentifiers(lowerIdentifiers)
    this.queue.allowRestored(stored, this.queuedBytes)
    this.settle()
  }

  get owner(): Owner {
    return this.session.owner
  }

  wake(): void {
    this.session.wake()
  }

  get inflight(): InflightWindow {
    return this.exchanges.inflight
  }

  /** The number of messages for the client: in the queue, in flight, on disk and withheld. */
  get pending(): number {
    return this.queue.size + this.inflight.size + (this.backlog?.size ?? 0) + (this.withheld?.size ?? 0)
  }

  /** The messages with QoS 1 or 2 that the client still has to get. It reads the whole queue, so it is for its end. */
  countPromised(): number {
    const { backlog, inflight, services: { scheduler: { now } } } = this
    const isPending = ({ message, record }: Pick<QueuedDelivery, "record"> & { readonly message: Message | null }) =>
      message !== null && !message.topicName.isSystem && !message.isExpired(now) && record?.recorded.withdrawn !== true
    const queued = this.queuedInMemory().filter(({ message, route }) => message.qos > 0 && route.qos > 0)
    return [...queued, ...inflight.unordered()].filter(isPending).length + this.onDisk.messages - (backlog?.excess ?? 0)
  }

  /** The messages that are on disk and not in memory. */
  get onDisk(): { readonly messages: number; readonly bytes: number } {
    const { backlog, withheld } = this
    return {
      messages: (backlog?.size ?? 0) + (withheld?.onDisk ?? 0),
      bytes: (backlog?.bytes ?? 0) + (withheld?.bytesOnDisk ?? 0)
    }
  }

  /** The oldest comes first. */
  queuedInMemory(): ReadonlyArray<QueuedDelivery> {
    return this.withheld?.inMemory.toArray().concat(this.queue.toArray()) ?? this.queue.toArray()
  }

  /** How many new messages would go at once. */
  get room(): number {
    const { backlog, exchanges, queue } = this
    if (queue.size > 0 || backlog !== null || this.memory.backpressure.isPaused(this)) return 0
    return exchanges.room
  }

  // --- the connection comes and goes -------------------------------------------------------------------------------

  attach(connection: ClientConnection): void {
    this.connection = connection
    this.replayed = 0
    this.queue.dropsQos0First = !connection.outlet.dropsQos0
    this.exchanges.attach(connection)
  }

  /** Retained messages for a new subscription wait for the next connection. */
  detach(): void {
    // Only the rights of a client hold while it is away (lastClient.ts).
    if (isOfClient(this.session.clientId)) this.putBack()
    else this.authorize(null)
    this.streams?.close()
    this.streams = null
    this.connection = null
    this.queue.dropsQos0First = false
    this.queue.order = null
    this.memory.backpressure.remove(this)
    if (this.inflight.bytes > 0) this.watchMemory()
    this.exchanges.detach()
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /**
   * The router has a message for this session. The subscription decides on RETAIN [MQTT-3.3.1-9] [MQTT5-3.3.1-12]
   * [MQTT5-3.3.1-13].
   */
  deliver(message: Message, route: Route, record: DurableDelivery | null, isNew = true): void {
    const { connection } = this
    const qos = message.qos < route.qos ? message.qos : route.qos
    const isWithheld = this.acl !== null && !this.acl.allows(message, route)
    if (isWithheld && isNew && this.acl?.turnsAway(message, route) === true) return this.forget(record)
    if (qos === 0 && message.retain && (connection === null || message.payloadLength === 0)) {
      this.session.mayMiss?.(message, qos, "unconfirmed")
    }
    let followsTopic = false
    if (connection === null) {
      if (qos === 0 && !this.services.settings.queue.storeQoS0) return this.drops.offline(message, route)
    } else if (isWithheld || this.awaitsLease) {
      // The message waits in the queue.
    } else if (message.expiresAt !== 0 && message.isExpired(this.services.scheduler.now - expiryGraceMillis)) {
      // A move of the session can hold a message in the inbox for many seconds.
      return void this.dropsExpired(message, route, record)
    } else if (this.retained !== null && this.retained.before(message, route) !== undefined) {
      // The retained message of its topic goes first.
    } else if (qos > 0) {
      if (this.queue.size === 0 && this.backlog === null && this.mayBegin(qos) && !this.postpones(message)) {
        this.retained?.sent(message)
        return this.exchanges.begin(message, route, route.retainAsPublished && message.retain, record)
      }
    } else {
      const { outlet } = connection
      const order = this.isLineEmpty ? undefined : orderOf(this)
      if (order?.hasQos0Ahead === true) {
        // The message waits behind the earlier ones with QoS 0.
      } else if (outlet.congested && !(outlet.dropsQos0 && outlet.hasRoomBehind(this.replayed))) {
        if (outlet.dropsQos0) {
          this.noteDrop(message, route)
          return this.drops.congested(message, route)
        }
      } else if (order?.awaits(message.topic) === true) followsTopic = true
      else if (!this.postpones(message)) {
        this.retained?.sent(message)
        return this.writer.writeQos0(connection, message, route, route.retainAsPublished && message.retain)
      }
    }
    const latest = openLatest(this, message)
    if (latest?.hasPlaceFor(message, route, record !== null) === true && record?.recorded.withdrawn !== true) {
      this.takePlace({ message, route, record, position: positionFor(this, qos, record) }, latest)
      return followsTopic ? orderOf(this).holdQos0() : undefined
    }
    if (isNew && this.services.ledger.hasQuota.queued_bytes && this.refusesByQuota(message, route, record)) return
    if (isNew && record !== null && this.isDropping && this.services.budget.isOverdrawn) {
      // Messages come faster than the eviction drops them.
      this.drops.evicted(1)
      this.drops.nameEvicted(message, route)
      this.noteDrop(message, route)
      return this.backlog?.refuse(record)
    }
    const delivery = { message, route, record, position: positionFor(this, qos, record) }
    const { queue } = this
    if (this.session.isSubQueue === true) return this.offer(delivery)
    if (isNew) {
      if (connection === null && queue.qos0Size > baseCapacity) this.shedQos0()
      queue.followSettings(this)
      if (followsTopic) return this.offerBehindTopic(delivery)
      return this.offer(delivery, this.kindCapacity(record))
    }
    queue.liftLimits()
    this.offer(delivery)
    queue.followSettings(this)
  }

  /** The message replaces another one, so no limit applies. */
  private takePlace(delivery: QueuedDelivery, latest: LatestOnly): void {
    const { backlog, queue } = this
    this.detachBytes(delivery.message)
    const joinsBacklog = backlog !== null && isRecorded(delivery)
    if (joinsBacklog) backlog.add(delivery)
    else queue.append(delivery)
    // The backlog may have given it another record.
    latest.add(joinsBacklog ? backlog.fresh.at(-1) ?? delivery : delivery, true)
    queue.order?.joined(delivery)
    this.watchMemory()
  }

  private detachBytes(message: Message): void {
    if (this.memory.isMuchUsed) message.compact()
    else message.detach()
  }

  /** True if no message waits for its first packet on this connection. */
  private get isLineEmpty(): boolean {
    return this.queue.size === 0 && this.backlog === null && !this.exchanges.hasUnsent
  }

  /** A message with QoS 0 that waits only for the order of its topic pushes no acknowledged message out. */
  private offerBehindTopic(delivery: QueuedDelivery): void {
    const { queue, queue: { dropsQos0First } } = this
    queue.dropsQos0First = true
    this.offer(delivery, this.kindCapacity(null))
    queue.dropsQos0First = dropsQos0First
    orderOf(this).holdQos0()
  }

  /** If the dropped message is a retained value, the client gets the last value of its topic later. */
  noteDrop(message: Message, route: Pick<Route, "qos">): void {
    if (message.retain) this.session.mayMiss?.(message, Math.min(message.qos, route.qos), "dropped")
  }

  /** Takes a message that has waited elsewhere. No quota or limit drops it, except the limits of a sub-queue. */
  takeOver(message: Message, route: Route, record: DurableDelivery | null): void {
    const mayGoAtOnce = this.connection !== null
    if (mayGoAtOnce && this.dropsExpired(message, route, record)) return
    this.deliver(message, route, record, false)
  }

  /** Brings the limits up to date. Returns false if the surplus is too large for any new message. */
  takesNewMessages(): boolean {
    this.queue.followSettings(this)
    return this.queue.closedBy === null
  }

  /** The limit for stored messages, or for the others. Only a durable session with the automatic capacity has one. */
  private kindCapacity(record: DurableDelivery | null): number {
    const { queue, services, session } = this
    if (this.durable === null || services.settings.queue.capacity > 0) return Infinity
    const held = record === null ? queue.qos0Size : this.storedMessages
    if (held < baseCapacity) return baseCapacity
    if (record !== null) return storedCapacityOf(services, session, this)
    return mayGrow(services, session, held, queue.qos0Bytes) ? held + 1 : baseCapacity
  }

  /** Drops the oldest stored messages, because the store is short of space. */
  evict(count: number): void {
    this.putBack()
    evictStored(this, count)
    this.wake()
  }

  /** True while dropped messages are still on disk. */
  get isDropping(): boolean {
    return this.backlog !== null && this.backlog.excess > 0
  }

  /** After the grace period, each new message frees the memory of one QoS 0 message of a burst. */
  private shedQos0(): void {
    const { queue, services: { scheduler, settings }, session } = this
    if (settings.queue.capacity > 0 || isPresent(session, scheduler.now)) return
    const dropped = queue.takeOldestQos0()
    if (dropped !== undefined) this.drop(dropped, "queue.capacity")
  }

  /** For a sub-queue that has just taken one message with QoS 0 too many. */
  dropQos0(): void {
    const { queue } = this
    const dropped = queue.whenFull === "drop_newest" ? queue.takeNewest() : queue.takeOldestQos0()
    if (dropped !== undefined) this.drop(dropped, "queue.capacity")
  }

  /** A connected client with a short queue does not lose messages because other sessions have used up the quota. */
  private refusesByQuota(message: Message, route: Route, record: DurableDelivery | null): boolean {
    const { counters, ledger } = this.services
    if (this.connection !== null && this.queuedBytes <= littleBytes) return false
    this.settle()
    const quota = ledger.exceededQuota("queued_bytes", this.owner, sizeOf(message))
    if (quota === undefined) return false
    counters.quota_exceeded_total++
    this.refuse({ message, route, record }, quota)
    return true
  }

  private refuse({ message, record, route }: QueuedDelivery, setting: string): void {
    this.drops.queueFull(message, Math.min(message.qos, route.qos), setting, this.owner)
    this.drops.track(message, route, "queue_full")
    this.noteDrop(message, route)
    if (this.backlog !== null && record !== null) this.backlog.refuse(record)
    else this.forget(record)
  }

  /** [MQTT-3.1.2-5] [MQTT31-8] The session keeps the message until it can go. */
  private offer(delivery: QueuedDelivery, kindCapacity?: number): void {
    const { backlog, queue } = this
    const verdict = admit(queue, backlog, delivery, kindCapacity)
    if (verdict === "refuseAtOnce") return this.refuse(delivery, queue.closedBy ?? "queue.capacity")
    if (verdict === "dropOldestOfKind") this.dropOldestOfKind(delivery)
    this.detachBytes(delivery.message)
    if (backlog !== null && isRecorded(delivery)) this.addToBacklog(backlog, delivery, verdict)
    else this.enqueue(delivery, verdict)
    queue.order?.joined(delivery)
  }

  private dropOldestOfKind({ message, record }: QueuedDelivery): void {
    const oldest = record === null ? this.queue.takeOldestQos0() : this.queue.takeOldestAboveQos0()
    if (oldest !== undefined) this.drop(oldest, "queue.capacity")
    else if (this.backlog !== null) {
      this.drops.queueFullOnDisk(message, this.owner)
      this.backlog.excess++
    }
  }

  private enqueue(delivery: QueuedDelivery, verdict: Verdict): void {
    const dropped = this.queue.push(delivery, verdict)
    if (dropped !== undefined) this.drop(dropped, "queue.capacity")
    if (this.queue.bytes > this.queue.maxBytes) this.shorten(this.queue.maxBytes, 1, "queue.max_bytes")
    latestOf(this)?.add(delivery, true)
    this.watchMemory()
  }

  /** The message comes after those that are on disk. The bounds of the queue hold for all of them together. */
  private addToBacklog(backlog: Backlog, delivery: RecordedDelivery, verdict: Verdict): void {
    if (verdict === "refuse") return this.refuse(delivery, "queue.capacity")
    const { queue } = this
    const { message } = delivery
    const qos0 = verdict === "dropOldestQos0" ? queue.takeOldestQos0() : undefined
    if (qos0 !== undefined) this.drop(qos0, "queue.capacity")
    const byBytes = admitBytes(queue, backlog, sizeOf(message))
    if (byBytes === "refuse") return this.refuse(delivery, "queue.max_bytes")
    if (verdict === "dropOldest" || verdict === "dropOldestStored") {
      const oldest = verdict === "dropOldest" ? queue.takeOldest() : queue.takeOldestAboveQos0()
      if (oldest !== undefined) this.drop(oldest, "queue.capacity")
      else {
        backlog.excess++
        this.drops.queueFullOnDisk(message, this.owner)
      }
    }
    backlog.add(delivery)
    latestOf(this)?.add(backlog.fresh.at(-1) ?? delivery, true)
    if (byBytes === "dropOldest") this.dropOldestBytes(backlog)
    this.watchMemory()
    if (backlog.excess > 0 || backlog.isTooLarge) this.readBack()
  }

  /** If dropping the messages in memory is not enough, more are dropped after the next page is read. */
  private dropOldestBytes(backlog: Backlog): void {
    const room = this.queue.maxBytes - backlog.bytes
    this.shorten(room, 0, "queue.max_bytes")
    backlog.isTooLarge = room < 0
  }

  /** Drops messages by the policy of the queue until it has at most `bytes`, or only `fewest` messages. */
  private shorten(bytes: number, fewest: number, setting: string): void {
    for (;;) {
      const dropped = this.queue.takeExcess(bytes, fewest)
      if (dropped === undefined) return
      this.drop(dropped, setting)
    }
  }

  drop({ message, record, route }: QueuedDelivery, setting: string): void {
    this.forget(record)
    this.drops.queueFull(message, Math.min(message.qos, route.qos), setting, this.owner)
    this.drops.track(message, route, "queue_full")
    this.noteDrop(message, route)
  }

  forget(record: DurableDelivery | null): void {
    if (record !== null) this.services.journal.done(record)
  }

  /**
   * Retained messages for a new subscription are sent when the window and the socket have room. The limits of the queue
   * never drop them.
   */
  replay(cursor: RetainedReading, route: Route): void {
    this.retainedDeliveries.add(cursor, route)
  }

  get retainedDeliveries(): RetainedDeliveries {
    return this.retained ??= new RetainedDeliveries(this.session.clientId, this.services.retainer)
  }

  /** The messages of a stream are sent like retained ones. Without a client, they wait in the stream. */
  readStream(subscription: Subscription): void {
    const { connection, durable, services, session } = this
    if (connection === null || subscription.stream === undefined) return
    this.streams ??= new StreamReaders(services, session, connection, durable)
    this.streams.start(subscription, subscription.stream, () => this.acl)
  }

  /** The subscription has ended or was replaced, so the client gets no more of its retained or kept messages. */
  stopReplay(topicFilter: string): void {
    this.retained?.stop(topicFilter)
    this.stopStream(topicFilter)
  }

  stopStream(topicFilter: string): void {
    this.streams?.stop(topicFilter)
    this.memory.backpressure.resume(this)
  }

  /** Continues an exchange from another node. Returns false if its packet identifier is in use. */
  resume(message: Message, route: Route, record: DurableDelivery | null, row: StoredDelivery): boolean {
    if (!this.exchanges.restore(message, route, record ?? DurableDelivery.stored(row))) return false
    const entry = this.inflight.get(row.packetIdentifier)
    if (entry !== undefined) entry.record = record
    this.drops.track(message, route, "in_flight")
    return true
  }

  acknowledge(type: number, packetIdentifier: number, reasonCode: number): void {
    const stale = type === PacketType.Pubcomp ? staleIdentifiersOf(this.durable) : undefined
    if (stale?.takesPubcomp(this, packetIdentifier) === true) return
    this.exchanges.acknowledge(type, packetIdentifier, reasonCode)
  }

  /** True if a new message with this QoS above 0 may go now. */
  private mayBegin(qos: number): boolean {
    const { connection, exchanges: { canBegin } } = this
    const stale = canBegin && qos === 2 ? staleIdentifiersOf(this.durable) : undefined
    return stale === undefined || connection === null ? canBegin : this.allowsQos2(stale, connection)
  }

  private allowsQos2(stale: StaleIdentifiers, connection: ClientConnection): boolean {
    return stale.allowsNext(this, connection, (one) => this.writer.writePubrel(connection, one, ReasonCode.Success))
  }

  // --- messages out ------------------------------------------------------------------------------------------------

  /**
   * Sends what the client can take now: first repeated packets, then the queue, then retained messages and streams.
   * Returns true if there is more for the next turn.
   */
  pump(): boolean {
    const { connection } = this
    let hasMore = false
    if (connection !== null) {
      const { outlet, outlet: { messagesSent } } = connection
      hasMore = this.sendWaiting(connection)
      if (this.exchanges.adaptWindow()) hasMore = true
      if (outlet.messagesSent !== messagesSent) this.replayed = outlet.waitingBytes
      else if (this.replayed > 0 && outlet.waitingBytes === 0) this.replayed = 0
      if (!this.isListed && this.sentBytes + outlet.waitingBytes > listedFrom) this.list()
    }
    this.settle()
    if (this.memory.backpressure.hasPaused) this.memory.review()
    return hasMore
  }

  private sendWaiting(connection: ClientConnection): boolean {
    const { exchanges, queue } = this
    if (this.awaitsLease) {
      this.services.journal.wait(this.session)
      return false
    }
    if (!connection.outlet.congested) this.drops.drained()
    if (!exchanges.sendWaiting(this.acl)) return false
    const latest = openLatest(this)
    while (queue.size > 0) {
      if (connection.outlet.congested) return false
      const next = queue.qos0Size === 0 ? queue.peek() : nextInOrder(this)
      if (next === undefined) break
      if (latest?.holds(next) === true) return false
      if (this.acl !== null && this.withholds(this.acl, next)) continue
      const { message, record, route } = next
      const first = this.retained?.before(message, route)
      if (first !== undefined) {
        if (connection.hasPendingSuback === true) return true
        if (!this.retained?.sendEarly(first, route, this.drawing(connection))) return false
        // The message may have to wait for the store behind that one.
        continue
      }
      if (message.qos > 0 && route.qos > 0 && !this.mayBegin(Math.min(message.qos, route.qos))) return false
      if (this.postpones(message)) return false
      if (next === queue.held?.first) queue.takeHeld()
      else queue.shift()
      this.send(message, route, route.retainAsPublished && message.retain, record)
    }
    if (queue.order !== null && this.isLineEmpty) queue.order = null
    if (queue.latest !== null && this.isLineEmpty) queue.latest.close()
    this.readOn()
    if (this.backlog === null && this.acl?.isNeeded === false && this.withheldCount === 0) this.authorize(null)
    if (this.retained === null && this.streams === null) return false
    // The messages that wait, also those on disk, may be earlier ones of the same topics.
    if (this.backlog !== null || queue.size > 0) return false
    return connection.hasPendingSuback === true || this.sendReplays(connection)
  }

  /** These messages are read only when they can be sent at once. So the client gets the current retained one. */
  private sendReplays(connection: ClientConnection): boolean {
    const { memory } = this
    const drawing = this.drawing(connection)
    if (this.retained?.pump(drawing) === true) return true
    if (this.retained?.isIdle === true) this.retained = null
    return this.streams !== null && this.streams.pump(
      (route) => drawing.mayDraw(route) && !drawing.isPaused(route),
      (kept) => !memory.isShort || !memory.pauses(this, kept.bytes, kept.topic),
      (message, route) =>
        wouldCutOff(connection, message, route)
          ? this.drops.withControl(message, route)
          : this.sendDrawn(message, route, route.retainAsPublished && message.retain)
    )
  }

  private drawing(connection: ClientConnection): DrawingParts {
    const { acl, exchanges, memory } = this
    return {
      isPaused: (route) => acl?.pauses(route) === true,
      mayDraw: (route) =>
        !connection.outlet.congested && !memory.backpressure.isPaused(this) &&
        (route.qos === 0 || this.mayBegin(route.qos)),
      postpones: (message, route) =>
        (Math.min(message.qos, route.qos) === 0 && exchanges.hasUnsentOn(message.topic)) || this.postpones(message),
      // [MQTT-3.3.1-8] [MQTT5-3.3.1-9] RETAIN is 1 for a new subscription. An alert names each message that is withheld.
      send: (message, route) => {
        if (!wouldCutOff(connection, message, route)) this.sendDrawn(message, route, true)
      }
    }
  }

  private sendDrawn(message: Message, route: Route, retain: boolean): void {
    if (this.acl?.allows(message, route) === false) return this.acl.countDenied(message, route)
    // A check reads the clock, which small messages need not pay for. `pump` lists a session that sends many of them.
    if (sizeOf(message) > listedFrom || (this.connection?.outlet.messagesSent ?? 0) % 16 === 15) {
      if (this.sentBytes + sizeOf(message) > listedFrom) this.list()
      this.memory.collector?.check()
    }
    if (message.mark === undefined && route.isForBridge) this.services.router.marks.mark(message)
    this.send(message, route, retain, this.durable?.deliver(message, route, retain) ?? null)
  }

  private send(message: Message, route: Route, retain: boolean, record: DurableDelivery | null): void {
    if (this.dropsExpired(message, route, record)) return
    const qos = message.qos < route.qos ? message.qos : route.qos
    this.retained?.sent(message)
    if (qos > 0) this.exchanges.begin(message, route, retain, record)
    else if (this.connection !== null) this.writer.writeQos0(this.connection, message, route, retain)
  }

  /** [MQTT5-3.3.2-5] */
  private dropsExpired(message: Message, route: Route, record: DurableDelivery | null): boolean {
    const isHeld = holdExpired(this.services, this.session, message, record)
    if (!isHeld && !hasExpired(this.services, message)) return false
    this.forget(record)
    if (!isHeld) this.drops.expired(message, route)
    return true
  }

  /** Resends packets that were sent before `sentBefore` and are not acknowledged (3.1 and 3.1.1 only). */
  retry(sentBefore: number): void {
    if (this.awaitsLease) return
    const due = [...this.inflight.unordered()].filter((one) => one.message?.retain === true && one.sentAt <= sentBefore)
    this.exchanges.retry(sentBefore, this.acl)
    for (const { message, sentAt } of due) {
      if (message !== null && sentAt > sentBefore) this.session.mayMiss?.(message, 0, "repeated")
    }
  }

  /** Another node may have this session by now, and deliver the same messages. */
  private get awaitsLease(): boolean {
    return this.durable !== null && this.services.journal.lease.hasLapsed
  }

  // --- withheld messages (WithheldMessages.ts) ---------------------------------------------------------------------

  get withheld(): WithheldMessages | null {
    return this.acl === null ? null : this.acl.withheld
  }

  /** The messages that were due, and that the connected client may not read. */
  get withheldCount(): number {
    return this.acl === null ? 0 : (this.withheld?.size ?? 0) + this.exchanges.withheld
  }

  /** Replaces `acl`. With `isAsBefore`, the new one allows nothing more, so the withheld messages need not be read. */
  authorize(next: ReadAuthorizer | null, isAsBefore = false): void {
    const { acl, queue, withheld } = this
    if (next !== null && acl?.hasEarly === true) {
      const isDenied = ({ message, route }: QueuedDelivery) => next.turnsAwayEarly(acl, message, route)
      const denied = [withheld?.inMemory, queue].flatMap((list) => list?.removeWhere(isDenied) ?? [])
      for (const { record } of denied) this.forget(record)
    }
    const stay = next !== null && (isAsBefore || withheld?.areAll(({ message, route }) => !next.allows(message, route)))
    if (stay === true) next.withheld = withheld
    else this.putBack()
    this.acl = next
    if (acl !== null) this.exchanges.resumeWithheld()
  }

  /** Takes the first message out of the queue if the client may not read it. */
  private withholds(acl: ReadAuthorizer, first: QueuedDelivery): boolean {
    const { message, record, route } = first
    if (acl.allows(message, route)) return false
    if (first === this.queue.held?.first) this.queue.takeHeld()
    else this.queue.shift()
    if (this.dropsExpired(message, route, record)) return true
    if (this.services.groups.passOn(message, route.topicFilter)) {
      this.forget(record)
      return true
    }
    if (acl.isOverdue(route) && record !== null && this.services.deadLetters.keeper?.isKeeping === true) {
      this.drops.withheldTooLong(message, route, record)
      this.forget(record)
      return true
    }
    acl.noteWaiting(message, route)
    if (acl.withheld === null) this.useIdentifiers(upperIdentifiers)
    acl.withheld ??= new WithheldMessages(this.memory)
    acl.withheld.add(first, this.durable)
    // They count as a surplus, so new messages have room and do not push them out.
    this.queue.liftLimits()
    return true
  }

  /** The withheld messages are checked again if a denial has lasted too long for some of them. */
  reviewWithheld(): void {
    const { acl, withheld } = this
    if (acl === null || withheld === null || withheld.areAll(({ route }) => !acl.isOverdue(route))) return
    this.putBack()
    this.wake()
  }

  /** Returns the withheld messages to the front of the queue. */
  private putBack(): void {
    const { acl, backlog, durable, inflight, queue, services, session, withheld } = this
    if (acl === null || withheld === null) return
    acl.withheld = null
    queue.latest?.close()
    const all = withheld.inMemory.removeWhere(() => true).concat(queue.toArray())
    queue.removeWhere(() => true)
    for (const delivery of all.sort((one, other) => positionOf(one) - positionOf(other))) queue.append(delivery)
    // Its index lacks the topics that return.
    queue.order = null
    this.useIdentifiers(backlog === null ? allIdentifiers : lowerIdentifiers)
    if (withheld.onDisk === 0 || durable === null) return
    const elsewhere = [...inflight.unordered()].flatMap(({ record }) =>
      record?.session === durable.number ? record.sequence : []
    ).concat(session.inbox?.sequences ?? [])
    this.backlog = Backlog.withEarlier({ services, session, durable, queue, inflight, backlog }, withheld, elsewhere)
  }

  /** A bridge has a range of its own. */
  private useIdentifiers([first, last]: readonly [number, number]): void {
    if (this.durable !== null && isOfClient(this.session.clientId)) this.inflight.useRange(first, last)
  }

  // --- the store ---------------------------------------------------------------------------------------------------

  /** At the start of a turn: takes what was read from the store, and asks for more. */
  readBack(): void {
    if (this.request !== null) this.reclaimMemory(this.request)
    if (this.queue.size > baseCapacity) spillBurst(this)
    if (this.connection === null && this.session.isSubQueue !== true) spillAbsent(this)
    latestOf(this)?.scanOn()
    const { backlog } = this
    if (backlog === null) return
    const page = backlog.take()
    // An eviction reads many pages, which are garbage at once.
    if (page !== null) this.memory.collector?.check()
    for (const row of page ?? []) {
      const record = DurableDelivery.stored(row)
      const isQueued = row.state === DeliveryState.Queued || this.session.isSubQueue === true
      // An exchange that was under way is never dropped, because its client may hold the identifier.
      if (backlog.excess > 0 && isQueued) {
        backlog.excess--
        this.services.journal.done(record)
        this.nameExcess(row)
        continue
      }
      if (isQueued) backlog.exchangesUnread = false
      const message = storedMessage(row, this.session.clientId, this.services)
      if (message === undefined) continue
      const route = Route.stored(this.session, row)
      if (isQueued || !this.exchanges.restore(message, route, record)) this.requeue({ message, route, record })
    }
    const { rest } = backlog
    if (rest === null && backlog.isTooLarge) this.dropOldestBytes(backlog)
    if (rest === null) return this.readOn()
    this.backlog = null
    if (this.withheld === null) this.useIdentifiers(allIdentifiers)
    for (const delivery of rest) {
      if (backlog.excess-- > 0) {
        this.forget(delivery.record)
        this.drops.excess(delivery.message, delivery.route, this.owner)
        this.noteDrop(delivery.message, delivery.route)
      } else this.requeue(delivery)
    }
    if (backlog.isTooLarge) this.shorten(this.queue.maxBytes, 1, "queue.max_bytes")
    backlog.release()
  }

  private nameExcess(row: StoredDelivery): void {
    const { drops, services, session } = this
    const isRetained = (row.stored.shape & Shape.Retain) !== 0
    const message = drops.namesExcess || isRetained ? storedMessage(row, session.clientId, services) : undefined
    if (message === undefined) return
    if (drops.namesExcess) drops.excess(message, row, this.owner)
    this.noteDrop(message, row)
  }

  /** Messages with QoS 0 do not count, because a flood of them would keep the backlog on disk for ever. */
  private readOn(): void {
    const { backlog, queue } = this
    backlog?.readOn(queue.size - queue.qos0Size, this.wantsPage, queue.bytes - queue.qos0Bytes)
  }

  /** The limits have applied when the message came. They may be lower by now. */
  private requeue(delivery: QueuedDelivery): void {
    const { queue } = this
    queue.append(delivery)
    latestOf(this)?.add(delivery, false)
    // Messages with QoS 0 have passed the backlog, and give its places back.
    const isOverfull = queue.size > queue.capacity && this.services.settings.queue.capacity > 0
    const dropped = isOverfull ? queue.takeOldestQos0() : undefined
    if (dropped !== undefined) this.drop(dropped, "queue.capacity")
    while (queue.bytes > queue.maxBytes) {
      const qos0 = queue.takeOldestQos0()
      if (qos0 === undefined) break
      this.drop(qos0, "queue.max_bytes")
    }
    this.watchMemory()
  }

  /** A session that has left its queue on disk reads it again only when its client can take a message. */
  private get wantsPage(): boolean {
    if (this.connection === null) return false
    if (this.exchangesUnread || this.queue.size > this.queue.qos0Size) return true
    // The page takes its place behind the waiting QoS 0 messages.
    return (this.exchanges.canBegin || this.queue.size > 0) && !this.memory.backpressure.isPaused(this)
  }

  /** True until the session knows which packet identifiers were in use before a restart. */
  get exchangesUnread(): boolean {
    return this.backlog !== null && this.backlog.exchangesUnread
  }

  // --- memory ------------------------------------------------------------------------------------------------------

  get queuedMessages(): number {
    const { backlog, queue } = this
    return queue.size + (backlog === null ? 0 : backlog.size - backlog.excess) + (this.withheld?.size ?? 0)
  }

  get queuedBytes(): number {
    return this.queue.bytes + (this.backlog?.bytes ?? 0) + (this.withheld?.bytes ?? 0)
  }

  get storedMessages(): number {
    return this.durable === null
      ? 0
      : this.queuedMessages - this.queue.qos0Size - (this.withheld?.inMemory.qos0Size ?? 0)
  }

  get storedBytes(): number {
    return this.durable === null
      ? 0
      : this.queuedBytes - this.queue.qos0Bytes - (this.withheld?.inMemory.qos0Bytes ?? 0)
  }

  /** Brings the ledger up to date. `pump` does this at the end of each turn. */
  settle(): void {
    const { chargedBytes, chargedTo, queuedBytes } = this
    if (queuedBytes === chargedBytes && (queuedBytes === 0 || chargedTo === this.owner)) return
    const { owner, services: { ledger: { held } } } = this
    if (owner !== chargedTo) held.queued_bytes.add(chargedTo, -chargedBytes)
    held.queued_bytes.add(owner, owner === chargedTo ? queuedBytes - chargedBytes : queuedBytes)
    this.chargedTo = owner
    this.chargedBytes = queuedBytes
  }

  /** Returns true if the message has to wait for memory. The session is woken when it may go. */
  postpones(message: Message): boolean {
    return this.memory.isShort && this.pauses(message)
  }

  private pauses(message: Message): boolean {
    this.list()
    return this.memory.pauses(this, sizeOf(message), message.topic)
  }

  get unreadBytes(): number {
    return this.connection?.outlet.unsentBytes ?? 0
  }

  /** The client cannot acknowledge exchanges that wait to be repeated. So these alone must not pause the session. */
  get sentBytes(): number {
    const { inflight, outstanding } = this.exchanges
    return this.unreadBytes + (outstanding === 0 ? 0 : costOf(inflight.bytes, inflight.size))
  }

  measureSent(): number {
    let bytes = this.unreadBytes
    for (const { message } of this.inflight.unordered()) if (message !== null) bytes += partOf(message)
    return bytes
  }

  get progress(): number {
    const outlet = this.connection?.outlet
    return outlet === undefined ? 0 : outlet.messagesSent - this.exchanges.outstanding - outlet.waitingBytes
  }

  /** Bridges and message rules have time-outs of their own. */
  disconnectStalled(): void {
    if (!isOfClient(this.session.clientId)) return
    const reason = "the client neither reads nor acknowledges, and queue.max_memory is reached"
    this.services.counters.quota_exceeded_total++
    this.connection?.post({ _tag: "Close", reasonCode: ReasonCode.QuotaExceeded, reason })
  }

  private get overhead(): number {
    return this.session.isSubQueue === true ? subQueueOverhead : 0
  }

  private list(): void {
    if (this.isListed) return
    this.isListed = true
    this.memory.add(this)
    this.memory.charge(this.overhead)
  }

  private watchMemory(): void {
    this.list()
    this.memory.watch()
  }

  measure(): MemoryUsage | null {
    return usageOf(this, this.overhead)
  }

  giveBack(keptBytes: number): void {
    this.request = keptBytes
    this.session.wake()
  }

  spillToDisk(): void {
    if (this.request !== null || !maySpill(this)) return
    this.request = "spill"
    this.session.wake()
  }

  private reclaimMemory(request: number | "spill"): void {
    this.request = null
    if (request === "spill") {
      if (this.durable !== null && maySpill(this)) this.leaveOnDisk(this.durable, 0)
      return
    }
    try {
      if ((this.withheld?.inMemory.size ?? 0) > 0) this.putBack()
      if (this.durable !== null && this.memory.wantsReclaim) {
        this.leaveOnDisk(this.durable, 0)
        if (this.backlog !== null) this.drops.leftOnDisk(this.backlog.size)
      }
      dropAbove(this, request)
    } finally {
      this.memory.responded(this)
    }
  }

  /** Frees the memory of the stored messages, except for the oldest `kept` ones. */
  leaveOnDisk(durable: DurableState, kept: number): void {
    const { backlog, connection, inflight, queue, services, session } = this
    const keepsExchanges = connection !== null || kept > 0
    this.backlog = Backlog.fromMemory({ services, session, durable, queue, inflight, backlog, keepsExchanges, kept })
  }

  /** The deliveries in memory, oldest first. */
  get held(): HeldDeliveries {
    return [...this.inflight.inOrder(), ...this.queuedInMemory()]
  }

  /** A session without a store ends with records of a shared group, which the group does not take back. */
  finishLoans(areKept: boolean): void {
    for (const { message, record } of this.held) {
      const wasSent = record?.state !== DeliveryState.Queued
      if (areKept && message !== null) this.drops.giveUp(message, record, "job_failed", wasSent)
      this.forget(record)
    }
  }

  /** The session does not need its messages any more. */
  release(): void {
    this.putBack()
    this.streams?.close()
    this.memory.remove(this)
    this.memory.backpressure.remove(this)
    if (this.isListed) this.memory.charge(-this.overhead)
    this.isListed = false
    this.queue.latest?.close()
    this.queue.removeWhere(() => true)
    this.queue.order = null
    for (const entry of this.inflight.inOrder()) this.inflight.close(entry)
    this.backlog?.release()
    this.backlog = null
    this.settle()
  }
}
