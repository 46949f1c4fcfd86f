// One part of the queue of a shared group. It is the sending half of a session without a client, so it has the limits
// of a session, and leaves a long backlog on disk. Plain state of one GroupQueue.
// In the store a sub-queue is a session without subscriptions. Its id is that of a message rule, so that no client can
// open it.
// Invariant: a sub-queue has a row in the store from its first stored message to its end.
import { baseCapacity } from "../../../config/sections/queue.ts"
import { ruleZone } from "../../../config/sessionIds.ts"
import { groupOutbox } from "../../../config/sections/cluster.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { Tally } from "../../../metrics/ledger/Tally.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { DeliveryState, type SessionRow, type StoredSession } from "../../../store/Engine.ts"
import type { Waiter } from "../../../store/Journal.ts"
import { tenantOfGroup } from "../../router/Queues.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import { hasExpired, holdExpired } from "../doubt/heldMessages.ts"
import { DurableState } from "../DurableState.ts"
import { type Addressee, deadLettersRow, giveUpQueue, groupAddressee } from "../giveUp.ts"
import { spillAbsent } from "../outgoing/eviction.ts"
import { latestOf, openLatest } from "../outgoing/LatestOnly.ts"
import { sizeOf } from "../outgoing/MemoryHolder.ts"
import { Outgoing } from "../outgoing/Outgoing.ts"
import type { QueuedDelivery } from "../outgoing/OutgoingQueue.ts"
import { type QueueLoad, storedSizeOf } from "../outgoing/queueCapacity.ts"
import type { Audience } from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import { limitOf, type Limits, type Member, type Members } from "./Members.ts"

const zone = ruleZone("$group")

export const groupOfRow = (row: SessionRow): string | undefined =>
  row.zone === zone ? /^[^ ]+ \d+ (.*)$/s.exec(row.clientId)?.[1] : undefined

/** A route that changes nothing in a message. The member's own route decides on QoS and RETAIN later. */
export const routeTo = (subscriber: Subscriber, key: string): Route =>
  Route.stored(subscriber, { qos: 2, retain: true, topicFilter: key, subscriptionIdentifiers: [] })

/** The queue, as its sub-queues see it. */
export interface ParentQueue extends Waiter {
  readonly key: string
  readonly members: Members
  readonly payer: { readonly owner: Owner }
  readonly audience: Audience
}

export class SubQueue implements Subscriber, Waiter {
  /** The key of the group. The log shows it with each dropped message. */
  readonly clientId: string
  readonly connected = false
  readonly isSubQueue = true
  /** True once the store has a row for the sub-queue. */
  isSaved: boolean
  private endsStored: boolean
  private isOver = false
  /** The limits under which the sub-queue was last seen without a surplus. Null: it may have one. */
  private fittedUnder: Limits | null
  private readonly services: SessionServices
  private readonly queue: ParentQueue
  private readonly allowedMessages: Allowance
  private readonly allowedBytes: Allowance
  private readonly state: DurableState | null
  readonly outgoing: Outgoing
  private readonly route: Route
  /** Deliveries that sessions without a store have taken. They stay on disk until their clients acknowledge them. */
  private loans: Array<DurableDelivery> = []

  constructor(queue: ParentQueue, services: SessionServices, stored?: StoredSession) {
    const { key, members } = queue
    const { journal } = services
    this.clientId = key
    this.services = services
    this.queue = queue
    this.isSaved = this.endsStored = stored !== undefined
    this.fittedUnder = stored === undefined ? services.settings.queue : null
    this.state = stored !== undefined
      ? new DurableState(journal, stored.row.session, stored.lastSequence, stored.pendingBytes)
      : journal.enabled
      ? new DurableState(journal, journal.nextSession(), 0)
      : null
    this.outgoing = new Outgoing(services, this, this.state, stored?.pending)
    this.allowedMessages = new Allowance("capacity", members, this.outgoing)
    this.allowedBytes = new Allowance("maxBytes", members, this.outgoing)
    this.route = routeTo(this, key)
    this.outgoing.queue.liftLimits()
    this.keepLimits()
  }

  get owner(): Owner {
    return this.queue.payer.owner
  }

  get audience(): Audience {
    return this.queue.audience
  }

  get addressee(): Addressee {
    return groupAddressee(this.clientId, this.owner)
  }

  /** The number of its row in the store. */
  get number(): number | undefined {
    return this.state?.number
  }

  get size(): number {
    return this.outgoing.pending
  }

  get bytes(): number {
    return this.outgoing.queuedBytes
  }

  get load(): QueueLoad {
    return this.outgoing
  }

  /** True if stored messages wait. Later ones are stored too, so that they keep their order. */
  get hasStored(): boolean {
    return this.endsStored && this.size > 0
  }

  get hasQos0(): boolean {
    return this.outgoing.queue.qos0Size > 0
  }

  wake(): void {
    this.queue.wake()
  }

  // --- limits ------------------------------------------------------------------------------------------------------

  /** Asks the members to cover one more message. Returns true if it fits. Without this call there are no limits. */
  reserve(message: Message, isSponsor?: (member: Member) => boolean): boolean {
    return this.reserveBytes(sizeOf(message), isSponsor)
  }

  private reserveBytes(added: number, isSponsor?: (member: Member) => boolean): boolean {
    const { outgoing, outgoing: { queue }, size } = this
    const wanted = this.bytes + added
    const bytes = this.allowedBytes.request(wanted, isSponsor)
    queue.followAllowance(outgoing, this.allowedMessages.request(size + 1, isSponsor), bytes)
    if (this.fittedUnder !== this.services.settings.queue) this.keepSurplus()
    return size < queue.capacity && wanted <= queue.maxBytes
  }

  /** True if the message needs no room, because it replaces a waiting one. */
  hasPlaceFor(message: Message): boolean {
    const latest = openLatest(this.outgoing, message)
    if (latest === null) return false
    this.reserve(message)
    return latest.hasPlaceFor(message, this.route, message.qos > 0)
  }

  /** True if the limits are reached without the messages with QoS 0, which give way to jobs. */
  isFullOfJobs(): boolean {
    if (this.reserveBytes(1)) return false
    const { capacity, maxBytes, qos0Bytes, qos0Size } = this.outgoing.queue
    return this.size - qos0Size >= capacity || this.bytes - qos0Bytes >= maxBytes
  }

  /**
   * The message does not fit, and must not push out a job. A job is here because its publisher could not be refused: it
   * is a will, or was on its way from another node. So it may exceed the limits by as much as an outbox holds.
   */
  protectJobs(message: Message): void {
    const { load, outgoing, outgoing: { queue }, queue: { members }, services: { settings: { cluster } } } = this
    if (message.qos === 0) {
      queue.dropsQos0First = true
      return
    }
    while (!this.reserve(message)) {
      const oldest = queue.takeOldestQos0()
      if (oldest === undefined) break
      outgoing.drop(oldest, "queue.capacity")
    }
    const isBeyond = this.size >= 2 * members.sum("capacity", load) + groupOutbox(cluster).messages ||
      this.bytes >= 2 * members.sum("maxBytes", load) + groupOutbox(cluster).bytes
    if (!isBeyond) queue.liftLimits()
  }

  private keepSurplus(): void {
    const { load, outgoing, queue: { members } } = this
    if (outgoing.queue.allowSurplus(outgoing, members.sum("capacity", load), members.sum("maxBytes", load))) return
    this.fittedUnder = this.services.settings.queue
  }

  /** The members cover what the sub-queue holds, as far as they can. */
  cover(): void {
    this.allowedMessages.request(this.size)
    this.allowedBytes.request(this.bytes)
  }

  /** Brings the ledger and the accounts of the members up to date. */
  settle(): void {
    this.outgoing.settle()
    this.allowedMessages.release(this.size)
    this.allowedBytes.release(this.bytes)
  }

  /** From now on the queue may hold as much as this sub-queue has now. */
  keepLimits(): void {
    const { capacity, maxBytes } = this.outgoing.queue
    this.queue.members.raiseFloor(Math.min(this.size, capacity), Math.min(this.bytes, maxBytes))
  }

  forget(member: Subscriber): void {
    this.allowedMessages.forget(member)
    this.allowedBytes.forget(member)
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  deliver(message: Message): void {
    this.add(message, this.isSaved, true)
  }

  /** Takes a message from the queue of another node, also above the limits. */
  takeOver(message: Message): void {
    this.outgoing.queue.liftLimits()
    this.fittedUnder = null
    this.add(message, true)
    this.cover()
    this.keepLimits()
  }

  /** Returns false if the sub-queue has ended. A quota refuses only a new message. */
  add(message: Message, isStored: boolean, isNew = false): boolean {
    if (this.isOver) return false
    const { outgoing, route, state } = this
    this.endsStored = state !== null && (this.hasStored || (isStored && message.qos > 0))
    if (this.endsStored) this.save()
    const record = this.endsStored ? state?.deliver(message, route, message.retain) ?? null : null
    this.services.observers.queued?.(this, message, route, record !== null)
    const qos0Before = outgoing.queue.qos0Size
    if (isNew) outgoing.deliver(message, route, record)
    else outgoing.takeOver(message, route, record)
    if (isNew && qos0Before >= baseCapacity && outgoing.queue.qos0Size > qos0Before) this.limitQos0(qos0Before)
    outgoing.settle()
    this.wake()
    return true
  }

  private limitQos0(messages: number): void {
    const { outgoing, queue: { members } } = this
    if (members.areAutomatic && members.isFullOfQos0(messages, outgoing.queue.qos0Bytes)) outgoing.dropQos0()
  }

  save(): void {
    const { clientId: key, state } = this
    if (this.isSaved || state === null) return
    this.isSaved = true
    const clientId = `${zone} ${state.number} ${key}`
    state.save({ clientId, zone, expiryMillis: Infinity, expiresAt: Infinity, connected: false, will: null })
  }

  // --- messages out ------------------------------------------------------------------------------------------------

  /** Takes the page that has come from the store. With `isWanted` it asks for the next one in time. */
  read(isWanted: boolean): void {
    const { outgoing, outgoing: { queue } } = this
    outgoing.readBack()
    if (isWanted) openLatest(outgoing)
    if (isWanted) outgoing.backlog?.readOn(queue.size, true, queue.bytes)
    else if (this.hasStored) spillAbsent(outgoing)
  }

  /** Undefined: the sub-queue is empty, or its next message has to wait for the store. */
  get first(): QueuedDelivery | undefined {
    const first = this.outgoing.queue.peek()
    return first !== undefined && latestOf(this.outgoing)?.holds(first) === true ? undefined : first
  }

  /** Drops the first message if the main sub-queue has a newer one that replaces it. Returns true if it did. */
  dropReplaced(first: QueuedDelivery, main: SubQueue): boolean {
    if (main === this || latestOf(main.outgoing)?.replaces(first) !== true) return false
    this.removeFirst(false)
    this.outgoing.drops.track(first.message, this.route, "replaced")
    return true
  }

  /** Drops the first message if no member may get it any more. Returns true if it did. */
  dropObsolete({ message, record }: QueuedDelivery): boolean {
    const { counters, removals } = this.services
    const state = record?.state
    // [MQTT5-4.8.2-5] Before a crash, the message was sent with QoS 2 to a session that has ended with the broker.
    const wasSent = state === DeliveryState.AwaitingPubrec || state === DeliveryState.AwaitingPubcomp
    let reason: "expired" | "session_ended" | "withdrawn"
    if (wasSent) reason = "session_ended"
    else if (record?.recorded.withdrawn === true) reason = "withdrawn"
    else if (hasExpired(this.services, message)) reason = "expired" // [MQTT5-3.3.2-5]
    else if (removals.covers(message) && tenantOfGroup(this.clientId) !== undefined) reason = "session_ended"
    else return false
    if (state === DeliveryState.AwaitingPubrec) this.outgoing.drops.giveUp(message, record, "job_failed", true)
    this.removeFirst(false)
    if (reason === "expired" && holdExpired(this.services, this, message, record)) return true
    counters[reason === "withdrawn" ? "deliveries_withdrawn_total" : `deliveries_dropped_${reason}_total` as const]++
    this.outgoing.drops.track(message, this.route, reason)
    return true
  }

  /** With `isLent`, the session that has taken the message finishes its record. */
  removeFirst(isLent: boolean): void {
    const record = this.outgoing.queue.shift()?.record ?? null
    if (record === null) return
    if (isLent) this.loans.push(record)
    else this.services.journal.done(record)
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /** Forgets the loans that are acknowledged. Returns true if nothing is left of the sub-queue. */
  tidy(): boolean {
    this.loans = this.loans.filter(({ done }) => !done)
    return this.size === 0 && this.loans.length === 0
  }

  get hasLoans(): boolean {
    return this.loans.length > 0
  }

  /** With `keptAt`, the stored messages become dead letters of that time. */
  end(keptAt?: number): void {
    const { outgoing, services, state } = this
    this.isOver = true
    services.observers.ended?.(this, "session_ended")
    const isKept = keptAt !== undefined && this.size > 0 && services.deadLetters.keeper?.isKeeping === true
    if (this.isSaved && state !== null && isKept) {
      // The members that have the loans give them up by themselves.
      for (const loan of this.loans) services.journal.done(loan)
      const row = deadLettersRow(state.number, this.addressee, { reason: "group_ended", at: keptAt })
      state.replaceWith(row)
      giveUpQueue(services, { row, lastSequence: state.lastSequence, onDisk: outgoing.onDisk, held: outgoing.held })
    } else if (this.isSaved && state !== null) {
      state.end()
      services.budget.willFree(storedSizeOf(outgoing))
    }
    // The store must get no later change of these deliveries.
    for (const loan of this.loans) loan.done = true
    outgoing.release()
    this.settle()
  }
}

type Limit = "capacity" | "maxBytes"

/** The amount that each member covers, by sub-queue. */
const accounts: Record<Limit, WeakMap<Subscriber, Tally<Allowance | null>>> = {
  capacity: new WeakMap(),
  maxBytes: new WeakMap()
}

/** An amount of this size is not split among the members. */
const smallestPart: Record<Limit, number> = { capacity: 1, maxBytes: 64 * 1024 }

/** True if the member could cover one message in a new sub-queue. */
export const hasCapacityLeft = (member: Subscriber, capacity: number): boolean =>
  accounts.capacity.get(member)?.admits(null, 1, capacity) !== false

/**
 * Decides how many messages, or how many bytes, one sub-queue may hold. The members on this node cover
 * the sub-queue in turns, each from its own `queue.capacity` or `queue.max_bytes`. Plain state of one SubQueue.
 * Invariant: a member's limit counts once over all sub-queues of all its groups.
 */
export class Allowance {
  private readonly limit: Limit
  private readonly members: Members
  private readonly load: QueueLoad
  private readonly sponsors = new Set<Tally<Allowance | null>>()
  private covered = 0
  private turn = 0
  /** True until the next `release`, so that a full sub-queue does not ask all members for each message. */
  private isExhausted = false

  constructor(limit: Limit, members: Members, load: QueueLoad) {
    this.limit = limit
    this.load = load
    this.members = members
  }

  /** Asks the members to cover `wanted`. Returns how much the sub-queue may hold. */
  request(wanted: number, isSponsor?: (member: Member) => boolean): number {
    const { limit, members: { elsewhere, floor, list } } = this
    const part = Math.max(smallestPart[limit], Math.ceil((wanted - this.covered) / list.length))
    for (let refusals = 0; this.covered < wanted && !this.isExhausted;) {
      const member = list[this.turn = (this.turn + 1) % Math.max(1, list.length)]
      const amount = Math.min(part, wanted - this.covered)
      if (member !== undefined && isSponsor?.(member) !== false && this.take(member, amount)) refusals = 0
      else this.isExhausted = ++refusals >= list.length
    }
    return Math.max(this.covered + elsewhere[limit], floor[limit])
  }

  private take(member: Member, wanted: number): boolean {
    const { limit } = this
    const { subscriber } = member
    const most = limitOf(member, limit, this.load)
    let account = accounts[limit].get(subscriber)
    if (account === undefined) accounts[limit].set(subscriber, account = new Tally())
    const amount = account.admits(this, wanted, most) ? wanted : most - account.total
    if (amount <= 0) return false
    account.add(this, amount)
    this.sponsors.add(account)
    this.covered += amount
    return true
  }

  /** Returns to the members what the sub-queue does not hold any more. */
  release(held: number): void {
    this.isExhausted = false
    for (const account of this.sponsors) {
      if (this.covered <= held) return
      this.repay(account, this.covered - held)
    }
  }

  /** The member has left the group. */
  forget(member: Subscriber): void {
    const account = accounts[this.limit].get(member)
    if (account !== undefined) this.repay(account, Infinity)
  }

  /** A sponsor that still covers something goes to the end of the list. */
  private repay(account: Tally<Allowance | null>, most: number): void {
    const amount = Math.min(most, account.of(this))
    account.add(this, -amount)
    this.covered -= amount
    this.sponsors.delete(account)
    if (account.of(this) > 0) this.sponsors.add(account)
  }
}
