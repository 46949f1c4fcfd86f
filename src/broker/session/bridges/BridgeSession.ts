// The session of one connection of a bridge. Its client is the remote broker. It takes only the messages that its
// bridge gives to this connection (BridgeSpread.ts).
import { generationOf, withGeneration } from "../../../config/sessionIds.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import { matches } from "../../../mqtt/Topic.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import { Route } from "../../router/Route.ts"
import { ownSubscription } from "../../router/Subscription.ts"
import { CommitBatch } from "../CommitBatch.ts"
import { confirmValues } from "../life/lastValues.ts"
import { leaveLongQueueOnDisk } from "../outgoing/eviction.ts"
import { only } from "../outgoing/LastValues.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import { Session, type SessionRegistry } from "../Session.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { BridgeRegister } from "./BridgeRegister.ts"
import type { BridgeSpread } from "./BridgeSpread.ts"
import { ConfirmedValues } from "./ConfirmedValues.ts"

/** The packet identifiers for messages are divided into this many ranges. Identifiers above them are for SUBSCRIBE. */
const ranges = 15
const rangeSize = 4_095
export const lastMessageIdentifier = ranges * rangeSize

export class BridgeSession extends Session {
  /** The number of the connection, from 0 on. */
  readonly index: number
  readonly confirmed: ConfirmedValues
  private readonly spread: BridgeSpread
  private readonly register: BridgeRegister
  private readonly commitBatch = new CommitBatch()
  /** How many messages have come since `mark`. */
  private taken = 0
  /** The retained messages that go to the remote broker again, by topic filter. */
  private readonly resent = new Map<string, RetainedReading>()

  constructor(clientId: string, services: SessionServices, registry: SessionRegistry, register: BridgeRegister) {
    super(clientId, services, registry)
    const { zone } = services
    const first = withGeneration(zone, generationOf(clientId))
    this.index = clientId === first ? 0 : Number(clientId.slice(first.length + 1)) - 1
    this.spread = register.spreadOf(zone)
    this.register = register
    this.confirmed = new ConfirmedValues(this, register)
  }

  override deliver(message: Message, route: Route): void {
    // A message of a shared group is always taken, because no other subscriber gets it.
    if (route.group === undefined && !this.spread.isFor(this.index, message.publisher)) return
    this.take(message, route)
  }

  /** Takes a message of a kept queue. */
  takeKept(message: Message, qos: QoS): void {
    this.take(message, Route.of(this, ownSubscription(message.topic, { qos, retainAsPublished: true }), undefined))
  }

  /** Sends a message to the remote broker alone, behind those that wait. */
  send(message: Message): void {
    const subscription = [...this.subscriptions?.values() ?? []].find(({ filter }) => matches(filter, message.topic))
    if (subscription === undefined) return
    this.services.router.marks.mark(message)
    this.take(message, Route.of(this, subscription, undefined))
  }

  private take(message: Message, route: Route): void {
    this.taken++
    if (message.retain) this.confirmed.take(message)
    const isStored = message.qos > 0 && route.qos > 0 && this.durable !== null
    this.commitBatch.add(this, isStored)
    super.deliver(message, route)
    if (!isStored) this.wake()
  }

  protected override get messagesPerRun(): number {
    return this.commitBatch.holds(this) ? 0 : Infinity
  }

  /**
   * The remote broker keeps its session while the bridge moves from node to node. If a node has died, the remote broker
   * may still know packet identifiers of QoS 2 that this node does not know. The remote broker would treat a new
   * message with such an identifier as a duplicate. So each life of this session has a range of its own.
   */
  protected override prepare({ inflight }: Outgoing): void {
    const first = this.register.nextRange(this.clientId, ranges) * rangeSize + 1
    inflight.useRange(first, first + rangeSize - 1)
  }

  override get keepsExchanges(): boolean {
    return true
  }

  /** True if nothing waits for the remote broker. */
  get isEmpty(): boolean {
    return this.pending + this.inbox.messageCount === 0
  }

  /** Notes which messages wait now. `hasPassedMark` says later whether all of them have left. */
  mark(): void {
    this.taken = 0
  }

  /** The replaced message may have come after the mark. */
  onReplaced(): void {
    if (this.taken > 0) this.taken--
  }

  get hasPassedMark(): boolean {
    return this.pending + this.inbox.messageCount <= this.taken
  }

  protected override receive(): void {
    super.receive()
    if (this.lazyOutgoing !== null) leaveLongQueueOnDisk(this.lazyOutgoing)
    this.spread.onTurn?.()
  }

  // --- retained messages -------------------------------------------------------------------------------------------

  /** Part of `StateSession`. */
  get unconfirmedSince(): number {
    return this.confirmed.since
  }

  /** The remote broker has read all that was sent before this time. */
  confirm(before: number): void {
    confirmValues(this, before)
  }

  /** The node stops while the bridge may be connected. After the start, it must not repeat the confirmed values. */
  onStop(): void {
    if (this.client === null) return
    this.confirmed.save(this.services.scheduler.now)
    this.save()
  }

  /** True if all messages and last values have left, though some may not be acknowledged yet. */
  get isDrained(): boolean {
    const outgoing = this.lazyOutgoing
    if (outgoing === null) return this.pending + this.inbox.messageCount === 0
    const { exchanges, inflight, retained } = outgoing
    return this.pending + this.inbox.messageCount === inflight.size && !exchanges.hasUnsent &&
      retained?.isIdle !== false
  }

  override retained(topicFilter: string): RetainedReading {
    return only(super.retained(topicFilter), ({ publisher }) => this.spread.isFor(this.index, publisher))
  }

  retainedOn(topic: string): Message | undefined {
    const { retainer } = this.services
    // A newer message may have passed this session already, and still wait in the mailbox of the retainer.
    retainer.run()
    return retainer.get(topic)
  }

  /** Yields the retained messages of this connection, and undefined for each step that finds none. */
  *allRetained(): Iterable<Message | undefined> {
    for (const { filter } of [...this.subscriptions?.values() ?? []]) {
      for (const cursor = this.retained(filter); !cursor.done;) yield cursor.next(1)
    }
  }

  /** Sends the wanted retained messages as fast as the remote broker takes them. Call it when `isDrained`. */
  resend(isWanted: (message: Message) => boolean): void {
    const isCurrent = (message: Message) => message.topicName.isSystem || this.retainedOn(message.topic) === message
    for (const subscription of this.subscriptions?.values() ?? []) {
      const cursor = only(this.retained(subscription.filter), (message) => isWanted(message) && isCurrent(message))
      if (cursor.done) continue
      this.outgoing.replay(cursor, Route.of(this, subscription, undefined))
      this.resent.set(subscription.topicFilter, cursor)
    }
    this.wake()
  }

  /** The next connection decides anew what to send. */
  stopResending(): void {
    for (const [topicFilter, { done }] of this.resent) if (!done) this.lazyOutgoing?.stopReplay(topicFilter)
    this.resent.clear()
  }
}
