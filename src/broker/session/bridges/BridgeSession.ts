// The session of one connection of a bridge. Its client is the remote broker. It takes only the messages that its
// bridge gives to this connection (BridgeSpread.ts).
import { generationOf, withGeneration } from "../../../config/sessionIds.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import type { RetainedReading } from "../../retain/RetainedTree.ts"
import { Route } from "../../router/Route.ts"
import { ownSubscription } from "../../router/Subscription.ts"
import { CommitBatch } from "../CommitBatch.ts"
import { leaveLongQueueOnDisk } from "../outgoing/eviction.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import { Session, type SessionRegistry } from "../Session.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { BridgeRegister } from "./BridgeRegister.ts"
import type { BridgeSpread } from "./BridgeSpread.ts"

/** The packet identifiers for messages are divided into this many ranges. Identifiers above them are for SUBSCRIBE. */
const ranges = 15
const rangeSize = 4_095
/** The session skips retained messages that belong to other connections. It skips at most this many at a time. */
const passedAtOnce = 1_000

export class BridgeSession extends Session {
  /** The number of the connection, from 0 on. */
  readonly index: number
  private readonly spread: BridgeSpread
  private readonly register: BridgeRegister
  private readonly commitBatch = new CommitBatch()
  /** How many messages have come since `mark`. */
  private taken = 0
  /** The retained messages that go to the remote broker again. Null: none do. */
  private resent: ReadonlyArray<RetainedReading> | null = null

  constructor(clientId: string, services: SessionServices, registry: SessionRegistry, register: BridgeRegister) {
    super(clientId, services, registry)
    const { zone } = services
    const first = withGeneration(zone, generationOf(clientId))
    this.index = clientId === first ? 0 : Number(clientId.slice(first.length + 1)) - 1
    this.spread = register.spreadOf(zone)
    this.register = register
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

  private take(message: Message, route: Route): void {
    this.taken++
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

  get hasPassedMark(): boolean {
    return this.pending + this.inbox.messageCount <= this.taken
  }

  /**
   * A remote broker without a session may have lost its retained messages too, so it gets them again. If this was
   * interrupted by a restart or a move, it begins anew. A remote emqttd drops those whose marks it knows, so a value
   * that was deleted there since its start stays deleted.
   */
  resendRetained(isSessionLost: boolean): void {
    const { clientId, register, subscriptions } = this
    if (subscriptions === null || !(isSessionLost || (this.resent === null && register.hasPendingRetained(clientId)))) {
      return
    }
    // The messages that wait go to the remote broker anyway.
    const { inflight, queue } = this.outgoing
    const pending = [...inflight.inOrder(), ...queue.toArray()].map(({ message }) => message)
    const waiting = new Map<string, number>()
    for (const one of [...pending, ...this.inbox.waitingMessages]) {
      if (one?.retain) waiting.set(one.topic, one.receivedAt)
    }
    const resent: Array<RetainedReading> = []
    for (const subscription of subscriptions.values()) {
      const cursor = this.retained(subscription.filter, waiting)
      this.outgoing.replay(cursor, Route.of(this, subscription, undefined))
      if (!cursor.done) resent.push(cursor)
    }
    this.resent = resent
    if (resent.length > 0) register.setPendingRetained(clientId, true)
  }

  protected override receive(): void {
    super.receive()
    if (this.resent?.every(({ done }) => done) === true) {
      this.resent = null
      if (this.register.hasPendingRetained(this.clientId)) this.register.setPendingRetained(this.clientId, false)
    }
    if (this.lazyOutgoing !== null) leaveLongQueueOnDisk(this.lazyOutgoing)
    this.spread.onTurn?.()
  }

  /** `waiting` has the topics and the times of messages to leave out. */
  override retained(topicFilter: string, waiting?: ReadonlyMap<string, number>): RetainedReading {
    const cursor = super.retained(topicFilter)
    return {
      get done() {
        return cursor.done
      },
      next: (maximumSteps) => {
        for (let passed = 0; passed < passedAtOnce; passed++) {
          const message = cursor.next(maximumSteps)
          if (message === undefined) return undefined
          if (waiting?.get(message.topic) === message.receivedAt) continue
          if (this.spread.isFor(this.index, message.publisher)) return message
        }
        return undefined
      }
    }
  }
}
