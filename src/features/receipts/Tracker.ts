// Turns the events of sessions, shared groups and outboxes into changes of receipts. It also notices when a waiting message
// expires, because its queue drops it only when the client returns.
import { groupKeyOf } from "../../broker/router/Queues.ts"
import { SubQueue } from "../../broker/session/groups/SubQueue.ts"
import { Session } from "../../broker/session/Session.ts"
import type { DeliveryEvent, DeliveryTracker, Holder, LossReason, Via } from "../../metrics/DeliveryTracker.ts"
import { expiryGraceMillis, type Message } from "../../mqtt/Message.ts"
import type { Receipt } from "./Receipt.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import { nameOfGroup, nameOfNode, type Receiver } from "./Receiver.ts"

/** The holder of a message that is on its way to another node. No session has this number. */
const outbox = 0

const expiredAtOnce = 500

const nameOf = (holder: Holder, { topicFilter }: Via): string => {
  if (holder instanceof SubQueue) return nameOfGroup(holder.clientId)
  const key = holder instanceof Session && holder.kind === "rule" ? undefined : groupKeyOf(topicFilter)
  return key === undefined ? holder.clientId : nameOfGroup(key)
}

/** True if another session of the same client may have the same messages. */
const mayBeCopy = (holder: Holder): boolean => {
  const move = holder instanceof Session ? holder.inCluster : null
  return move !== null && (move.isLeaving || move.isOutdated || move.mayBeCopy)
}

export class Tracker implements DeliveryTracker {
  private readonly receipts: Receipts
  private readonly node: ReceiptsNeeds
  /** Holders without a number in the store have negative ones. */
  private readonly unstored = new WeakMap<Holder, number>()
  private lastUnstored = 0

  constructor(receipts: Receipts, node: ReceiptsNeeds) {
    this.receipts = receipts
    this.node = node
  }

  private numberOf(holder: Holder): number | undefined {
    const stored = holder instanceof Session ? holder.durable?.number : (holder as SubQueue).number
    return stored ?? this.unstored.get(holder)
  }

  /** Another node may be the home of an unknown receipt. */
  private receiptOf({ receiptId }: Message): Receipt | undefined {
    if (receiptId === undefined) return undefined
    const { receipts } = this
    return receipts.all.get(receiptId) ?? (receipts.others === undefined ? undefined : receipts.begin(receiptId))
  }

  queued(holder: Holder, message: Message, via: Via, isStored: boolean): void {
    const receipt = this.receiptOf(message)
    const receiver = receipt && this.receipts.receiverOf(receipt, nameOf(holder, via))
    if (receipt === undefined || receiver === undefined) return
    if (this.numberOf(holder) === undefined) this.unstored.set(holder, --this.lastUnstored)
    receiver.isStored = isStored
    receiver.expiresAt = message.expiresAt
    this.receipts.apply(receipt, receiver, this.numberOf(holder) ?? outbox, "queued")
    this.watchExpiry(receipt, receiver)
  }

  /** A retained message and a stream bring a message again, to holders that the receipt does not follow. */
  note(holder: Holder, { receiptId }: Message, via: Via, event: DeliveryEvent, reasonCode?: number): void {
    const receipt = receiptId === undefined ? undefined : this.receipts.all.get(receiptId)
    const receiver = receipt?.find(nameOf(holder, via))
    if (receipt === undefined || receiver === undefined) return
    const number = this.numberOf(holder) ?? outbox
    const isHeld = receiver.kind === "group" ? receiver.isHeldHere : receiver.isHeldBy(number)
    if (!isHeld && event !== "acknowledged") return
    const change = event === "cancelled" && receiver.isInFlight ? "cancelled_in_flight" : event
    this.receipts.apply(receipt, receiver, number, change, { reasonCode, isDoubtful: mayBeCopy(holder) })
  }

  follows(holder: Holder): boolean {
    return this.receipts.held.has(this.numberOf(holder) ?? outbox)
  }

  ended(holder: Holder, event: "moved" | "session_ended"): void {
    if (!this.follows(holder)) return
    const number = this.numberOf(holder) ?? outbox
    const details = { copies: Infinity, isDoubtful: mayBeCopy(holder) }
    for (const [receiver, receipt] of this.receipts.held.of(number)) {
      this.receipts.apply(receipt, receiver, number, event, details)
    }
  }

  forwarded(message: Message, node: string, groups: ReadonlyArray<string>, loss?: LossReason): void {
    for (const name of groups.length === 0 ? [nameOfNode(node)] : groups.map(nameOfGroup)) {
      this.tell(message, name, loss ?? "moved")
    }
  }

  arrived(message: Message): void {
    this.tell(message, nameOfNode(this.node.currentSettings.node.name), "arrived")
  }

  private tell(message: Message, name: string, change: LossReason | "moved" | "arrived"): void {
    const receipt = this.receiptOf(message)
    const receiver = receipt && this.receipts.receiverOf(receipt, name)
    if (receipt !== undefined && receiver !== undefined) this.receipts.apply(receipt, receiver, outbox, change)
  }

  // --- expiry and restarts -----------------------------------------------------------------------------------------

  private watchExpiry(receipt: Receipt, receiver: Receiver): void {
    if (receiver.expiresAt === 0 || receiver.isInFlight || !receiver.isHeldHere) return
    const { scheduler, wheel } = this.node
    const dueAt = Math.max(receiver.expiresAt, scheduler.now) + expiryGraceMillis
    if (dueAt >= receipt.timerAt) return
    if (receipt.timer?.active === true) wheel.cancel(receipt.timer)
    receipt.timerAt = dueAt
    const onTimer = () => {
      receipt.timerAt = Infinity
      this.expire(receipt, receipt.receivers, 0)
    }
    receipt.timer = wheel.schedule(dueAt, { onTimer })
  }

  /** [MQTT5-4.3.3-7] A message in flight does not expire. */
  private expire(receipt: Receipt, receivers: ReadonlyArray<Receiver>, from: number): void {
    if (this.receipts.all.get(receipt.id) !== receipt) return
    const [{ scheduler, scheduler: { now }, sessions }, to] = [this.node, from + expiredAtOnce]
    if (to < receivers.length) scheduler.enqueueLast({ run: () => this.expire(receipt, receivers, to) })
    for (const receiver of receivers.slice(from, to)) {
      const { expiresAt, isInFlight, name } = receiver
      const isExpired = expiresAt > 0 && expiresAt + expiryGraceMillis <= now && !isInFlight
      if (isExpired && sessions.transfers.of(name).length === 0) this.endCopies(receipt, receiver, "expired")
      else this.watchExpiry(receipt, receiver)
    }
  }

  private endCopies(receipt: Receipt, receiver: Receiver, change: "expired" | "restart"): void {
    for (const [holder] of receiver.holdings) {
      if (typeof holder === "number") this.receipts.apply(receipt, receiver, holder, change, { copies: Infinity })
    }
  }

  /** Call it for each stored receipt, before the sessions are restored. */
  restored(receipt: Receipt): void {
    for (const receiver of receipt.receivers) {
      const isGone = !receiver.isStored || receiver.holdings.some(([one]) => typeof one === "number" && one < 0)
      if (isGone) this.endCopies(receipt, receiver, "restart")
      else this.watchExpiry(receipt, receiver)
    }
  }

  /** A crash can come between the end of a session in the store and that of its messages. */
  checkSessions(): void {
    const { sessions } = this.node
    for (const [receiver, receipt] of this.receipts.held.all()) {
      const { kind, name } = receiver
      const isGone = kind !== "group" && sessions.get(name) === undefined && sessions.transfers.of(name).length === 0
      if (isGone) this.endCopies(receipt, receiver, "restart")
    }
  }
}
