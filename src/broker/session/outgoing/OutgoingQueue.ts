// The messages that a session cannot send yet, in a bounded queue, and the limits that apply to the next one. admit.ts
// says which message is dropped when the queue is full. Owned by one session. Invariant: `push` never makes it grow
// beyond `capacity` messages. It returns every message that it drops, and the caller counts it.
import { invariant } from "../../../base/std/invariant.ts"
import { baseCapacity, storedCapacity } from "../../../config/sections/queue.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { Route } from "../../router/Route.ts"
import { admit, type LimitKey, type QueueState, type Verdict, type WhenFull } from "./admit.ts"
import { HeldQos0 } from "./HeldQos0.ts"
import { sizeOf } from "./MemoryHolder.ts"
import { type CapacityParts, exceedsBurst, mayGrow, type QueueClient, type QueueLoad } from "./queueCapacity.ts"
import { QueuedMemory } from "./QueuedMemory.ts"

/** A message on its way to one client. The route has the QoS and the identifiers. */
export interface QueuedDelivery {
  readonly message: Message
  readonly route: Route
  /** The record of the message in the store. Null: the store has none. */
  readonly record: DurableDelivery | null
  /** See `positionOf`. */
  readonly position?: number
  /** Its last known place in a queue with an index, or `inHeld`. Only that queue uses this field. */
  slot?: number | undefined
}

const inHeld = -1

/**
 * The messages with QoS 1 and 2 of a queue have ascending positions, in memory and on disk. A message with QoS 0 has the
 * position of the last one before it.
 */
export const positionOf = ({ position, record }: QueuedDelivery): number => position ?? record?.sequence ?? 0

/** Knows which topics wait in a queue and on disk. TopicOrder.ts implements it. */
export interface QueueOrder {
  /** True if a message with QoS 0 waits for the socket. A new one stays behind it, whatever its topic is. */
  readonly hasQos0Ahead: boolean
  /** True if a new message with QoS 0 has to wait behind a message of this topic. */
  awaits(topic: string): boolean
  /** All messages with QoS 0 leave the line, and wait only for their topics. */
  holdQos0(): void
  joined(delivery: QueuedDelivery): void
}

/** Knows the waiting messages that a newer one may replace, in a queue and on disk. LatestOnly.ts implements it. */
export interface QueueIndex {
  /** The message is about to go from the queue to the backlog. */
  spilled(delivery: QueuedDelivery): void
  left(delivery: QueuedDelivery): void
  /** The message has left the backlog. */
  forget(sequence: number): void
  /** True if a page of the store may still have this delivery, although it was replaced. */
  isReplaced(sequence: number): boolean
  close(): void
}

/** Shared by queues that were never used. Nothing is ever written to it. */
const noItems: Array<QueuedDelivery | undefined> = []

/**
 * A hand-over or a lowered limit can leave a queue with a surplus: it holds more than its limit. The limit then counts
 * this many times, so that new messages do not push the surplus out. Beyond that the queue takes no new message. So
 * repeated moves cannot make it grow without end.
 */
const surplusFactor = 2
/** The store also counts messages in flight, and adds bytes to each. So a full queue looks up to this much larger. */
const restoredFactor = 1.1

/** Returns the limit for the next message. A surplus never raises it above the `former` one. */
const limitFor = (held: number, setting: number, former: number): number =>
  held > setting ? Math.max(setting, Math.min(former, surplusFactor * setting)) : setting

/** The parts of an Outgoing on which the limits of its queue depend. */
interface QueueHolder extends QueueLoad {
  readonly services: CapacityParts
  readonly session: QueueClient
  readonly durable: object | null
  readonly backlog: { readonly excess: number; readonly isTooLarge: boolean } | null
  readonly pending: number
}

export class OutgoingQueue implements QueueState {
  // The limits for the next message. Only the queue itself changes them.
  capacity: number
  whenFull: WhenFull
  maxBytes: number
  /** The limit whose surplus is too large for any new message. Null: there is none. */
  closedBy: LimitKey | null = null
  /** True: QoS 0 messages are dropped before all others, whatever `whenFull` says. */
  dropsQos0First = false
  /** Size in bytes of the packets that wait, and of those among them that go out with QoS 0. */
  bytes = 0
  qos0Bytes = 0
  /** The position of the last message with QoS 1 or 2 that has joined. */
  newest = 0
  /** The messages with QoS 0 that have stepped aside to wait for their topic. They count like all others. */
  held: HeldQos0<QueuedDelivery> | null = null
  /** Outgoing keeps its TopicOrder here, because it has no room for another field. */
  order: QueueOrder | null = null
  /** Null unless messages wait while `queue.latest_only` is set. */
  latest: QueueIndex | null = null
  private readonly memory: QueuedMemory
  private items: Array<QueuedDelivery | undefined> = noItems
  private head = 0
  private qos0 = 0
  /** No QoS 0 message stands before this position. So a long queue is searched once, not for each drop. */
  private qos0From = 0
  /** The same for the other messages. */
  private othersFrom = 0
  private live = 0

  constructor(capacity: number, whenFull: WhenFull, maxBytes = Infinity, memory = new QueuedMemory(Infinity)) {
    this.capacity = capacity
    this.whenFull = whenFull
    this.maxBytes = maxBytes
    this.memory = memory
  }

  get size(): number {
    return this.live
  }

  /** How many of the messages go out with QoS 0. */
  get qos0Size(): number {
    return this.qos0
  }

  // --- limits ------------------------------------------------------------------------------------------------------

  /** For messages that were accepted elsewhere. What exceeds the next limits counts as a surplus. */
  liftLimits(): void {
    this.capacity = this.maxBytes = Infinity
    this.closedBy = null
  }

  /** The store has this much from before a restart. What is well above a limit counts as a surplus. */
  allowRestored(messages: number, bytes: number): void {
    if (messages > this.capacity * restoredFactor) this.capacity = Infinity
    if (bytes > this.maxBytes) this.maxBytes = bytes > this.maxBytes * restoredFactor ? Infinity : bytes
  }

  /** The queue of a session takes its limits from the settings, before each new message. */
  followSettings(holder: QueueHolder): void {
    const { capacity, maxBytes, whenFull } = holder.services.settings.queue
    this.whenFull = whenFull
    this.closedBy = null
    if (capacity > 0 && this.capacity === capacity && this.maxBytes === maxBytes) return
    const { backlog, queuedBytes, queuedMessages } = holder
    this.maxBytes = limitFor(queuedBytes, maxBytes, this.maxBytes)
    let isLong = false
    if (capacity > 0) {
      this.capacity = limitFor(queuedMessages, capacity, this.capacity)
      isLong = this.capacity > capacity && queuedMessages > this.capacity
    } else if (holder.durable !== null) {
      // Each kind of message has a limit, and their sum has none.
      this.capacity = Infinity
      isLong = holder.storedMessages > surplusFactor * storedCapacity
    } else if (mayGrow(holder.services, holder.session, queuedMessages, queuedBytes)) this.capacity = Infinity
    else {
      this.capacity = Math.max(baseCapacity, this.live)
      isLong = exceedsBurst(queuedMessages, queuedBytes, surplusFactor)
    }
    const isLarge = this.maxBytes > maxBytes && queuedBytes > this.maxBytes
    if (isLong) this.closedBy = "queue.capacity"
    else if (isLarge && backlog?.isTooLarge !== true) this.closedBy = "queue.max_bytes"
  }

  /**
   * A sub-queue takes its limits from what the members of its group cover. They never fall below what it holds, because
   * that would drop messages that were acknowledged.
   */
  followAllowance({ pending, queuedBytes }: QueueHolder, messages: number, bytes: number): void {
    this.maxBytes = Math.max(bytes, Math.min(this.maxBytes, queuedBytes))
    // An empty queue would take one message of any size.
    this.capacity = Math.max(this.maxBytes === 0 ? 0 : messages, Math.min(this.capacity, pending))
  }

  /** Protects what a sub-queue holds above the summed limits of its members. Returns false if it has no surplus. */
  allowSurplus({ backlog, pending, queuedBytes, services }: QueueHolder, capacity: number, maxBytes: number): boolean {
    if (pending > capacity) this.capacity = Math.max(this.capacity, surplusFactor * capacity)
    if (queuedBytes > maxBytes) this.maxBytes = Math.max(this.maxBytes, surplusFactor * maxBytes)
    const isBeyond = pending > surplusFactor * capacity + (backlog?.excess ?? 0) ||
      queuedBytes > surplusFactor * maxBytes
    this.whenFull = isBeyond ? "drop_newest" : services.settings.queue.whenFull
    return pending > capacity || queuedBytes > maxBytes
  }

  // --- messages ----------------------------------------------------------------------------------------------------

  /** Appends a message. Returns the message that was dropped for it (which may be the same one), or undefined. */
  push(delivery: QueuedDelivery, verdict: Verdict = admit(this, null, delivery)): QueuedDelivery | undefined {
    if (verdict === "refuse" || verdict === "refuseAtOnce") return delivery
    const dropped = verdict === "dropOldest" || verdict === "dropOldestQos0" ? this.takeOldest() : undefined
    this.append(delivery)
    return dropped
  }

  /** Appends a message that has passed the limits before. */
  append(delivery: QueuedDelivery): void {
    const { message } = delivery
    if (this.items === noItems) this.items = [delivery]
    else this.items.push(delivery)
    if (this.latest !== null) delivery.slot = this.items.length - 1
    this.live++
    this.bytes += sizeOf(message)
    this.memory.hold(message)
    if (effectiveQos(delivery) > 0) return void (this.newest = positionOf(delivery))
    this.qos0++
    this.qos0Bytes += sizeOf(message)
  }

  /**
   * Removes and returns the next message to drop, while the queue has more than `atMost` bytes and more than `fewest`
   * messages.
   */
  takeExcess(atMost: number, fewest: number): QueuedDelivery | undefined {
    if (this.bytes <= atMost || this.live <= fewest) return undefined
    const isMixed = this.dropsQos0First && this.qos0 > 0 && this.qos0 < this.live
    return this.whenFull === "drop_newest" && !isMixed ? this.takeNewest() : this.takeOldest()
  }

  shift(): QueuedDelivery | undefined {
    while (this.head < this.items.length) {
      const delivery = this.items[this.head]
      this.items[this.head++] = undefined
      if (delivery === undefined) continue
      this.left(delivery)
      this.compact()
      return delivery
    }
    return undefined
  }

  peek(): QueuedDelivery | undefined {
    while (this.head < this.items.length) {
      const delivery = this.items[this.head]
      if (delivery !== undefined) return delivery
      this.head++
    }
    return undefined
  }

  /** The oldest message comes first. */
  toArray(): Array<QueuedDelivery> {
    const inLine = this.items.slice(this.head).filter((delivery) => delivery !== undefined)
    if (this.held === null) return inLine
    const held = Array.from(this.held.entries(), ([delivery]) => delivery)
    return [...inLine, ...held].sort((one, other) => positionOf(one) - positionOf(other))
  }

  /** Returns the next messages to be sent, at most `count`. */
  first(count: number): Array<QueuedDelivery> {
    const found: Array<QueuedDelivery> = []
    for (let at = this.head; at < this.items.length && found.length < count; at++) {
      const delivery = this.items[at]
      if (delivery !== undefined) found.push(delivery)
    }
    return found
  }

  /** Removes and returns every message for which `gone` returns true, oldest first. */
  removeWhere(gone: (delivery: QueuedDelivery) => boolean): Array<QueuedDelivery> {
    const removed: Array<QueuedDelivery> = []
    const kept: Array<QueuedDelivery> = []
    for (let i = this.head; i < this.items.length; i++) {
      const delivery = this.items[i]
      if (delivery !== undefined) (gone(delivery) ? removed : kept).push(delivery)
    }
    this.items = kept
    this.head = this.qos0From = this.othersFrom = 0
    this.held?.rearrange((delivery, gate) => gone(delivery) ? void removed.push(delivery) : gate)
    if (this.held?.size === 0) this.held = null
    for (const delivery of removed) this.left(delivery)
    return removed
  }

  private left(delivery: QueuedDelivery): void {
    if (this.latest !== null) {
      delivery.slot = undefined
      this.latest.left(delivery)
    }
    this.live--
    this.bytes -= sizeOf(delivery.message)
    this.memory.release(delivery.message)
    if (effectiveQos(delivery) > 0) return
    this.qos0--
    this.qos0Bytes -= sizeOf(delivery.message)
  }

  takeOldest(): QueuedDelivery | undefined {
    const prefersQos0 = this.dropsQos0First || this.whenFull === "drop_oldest_qos0_first"
    return prefersQos0 && this.qos0 > 0 ? this.takeOldestQos0() : this.shift() ?? this.takeHeld()
  }

  takeNewest(): QueuedDelivery | undefined {
    while (this.items.length > this.head) {
      const delivery = this.items.pop()
      this.qos0From = Math.min(this.qos0From, this.items.length)
      this.othersFrom = Math.min(this.othersFrom, this.items.length)
      if (delivery === undefined) continue
      this.left(delivery)
      return delivery
    }
    return this.leftHeld(this.held?.takeLast())
  }

  takeOldestQos0(): QueuedDelivery | undefined {
    return this.qos0 === 0 ? undefined : this.takeHeld() ?? this.takeFirst(true)
  }

  takeOldestAboveQos0(): QueuedDelivery | undefined {
    return this.qos0 === this.live ? undefined : this.takeFirst(false)
  }

  get oldestAboveQos0(): QueuedDelivery | undefined {
    return this.qos0 === this.live ? undefined : this.items[this.indexOfFirst(false)]
  }

  private indexOfFirst(isQos0: boolean): number {
    let at = Math.max(this.head, isQos0 ? this.qos0From : this.othersFrom)
    for (; at < this.items.length; at++) {
      const delivery = this.items[at]
      if (delivery !== undefined && (effectiveQos(delivery) === 0) === isQos0) break
    }
    return isQos0 ? this.qos0From = at : this.othersFrom = at
  }

  private takeFirst(isQos0: boolean): QueuedDelivery | undefined {
    const at = this.indexOfFirst(isQos0)
    const delivery = this.items[at]
    if (delivery === undefined) return undefined
    this.items[at] = undefined
    this.left(delivery)
    this.compact()
    return delivery
  }

  // --- single messages of a queue with an index --------------------------------------------------------------------

  useIndex(index: QueueIndex): void {
    this.latest = index
    this.numberSlots()
    for (const [delivery] of this.held?.entries() ?? []) delivery.slot = inHeld
  }

  has(delivery: QueuedDelivery): boolean {
    return delivery.slot !== undefined
  }

  /** Takes amortized constant time, because slots change only in a pass over the whole queue. */
  remove(delivery: QueuedDelivery): void {
    if (delivery.slot === inHeld) {
      this.held?.remove(delivery)
      return void this.leftHeld(delivery)
    }
    if (this.items[delivery.slot ?? 0] !== delivery) this.numberSlots()
    const { slot = 0 } = delivery
    invariant(this.items[slot] === delivery, "the index has only messages that wait")
    this.items[slot] = undefined
    this.left(delivery)
    this.compact()
  }

  private numberSlots(): void {
    for (const [slot, delivery] of this.items.entries()) if (delivery !== undefined) delivery.slot = slot
  }

  // --- messages with QoS 0 that wait for their topic ---------------------------------------------------------------

  /** True if a message with QoS 0 waits in line with the others. */
  get hasQos0InLine(): boolean {
    return this.qos0 > (this.held?.size ?? 0)
  }

  /** The oldest message with QoS 0 leaves the line, and waits for its gate. */
  holdQos0(gateOf: (delivery: QueuedDelivery) => number): void {
    const at = this.indexOfFirst(true)
    const delivery = this.items[at]
    if (delivery === undefined) return
    this.items[at] = undefined
    if (this.latest !== null) delivery.slot = inHeld
    this.held ??= new HeldQos0()
    this.held.add(delivery, gateOf(delivery))
    this.compact()
  }

  takeHeld(): QueuedDelivery | undefined {
    return this.leftHeld(this.held?.takeFirst())
  }

  private leftHeld(delivery: QueuedDelivery | undefined): QueuedDelivery | undefined {
    if (delivery !== undefined) this.left(delivery)
    if (this.held?.size === 0) this.held = null
    return delivery
  }

  /**
   * Closes gaps and removes the used slots at the start in one pass. So a queue that is always half full does not grow.
   */
  private compact(): void {
    if (this.items.length < 64 || (this.live - (this.held?.size ?? 0)) * 2 > this.items.length) return
    const kept: Array<QueuedDelivery | undefined> = []
    for (let i = this.head; i < this.items.length; i++) if (this.items[i] !== undefined) kept.push(this.items[i])
    this.items = kept
    this.head = this.qos0From = this.othersFrom = 0
  }
}

const effectiveQos = (delivery: QueuedDelivery): number => Math.min(delivery.message.qos, delivery.route.qos)
