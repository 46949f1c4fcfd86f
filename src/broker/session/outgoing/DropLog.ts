// Counts the messages that one session sends and drops, and reports the dropped ones and the end of the session.
// Each message is counted, except those under `$SYS`, which would report on themselves. While a socket is
// full, the log gets one line. Each `qos` is the one at which the message was owed.
import { isOfClient, notificationPublisher } from "../../../config/sessionIds.ts"
import type { RecordedEvent } from "../../../metrics/ClientEvents.ts"
import type { DeliveryEvent, Via } from "../../../metrics/DeliveryTracker.ts"
import { dropReasons } from "../../../metrics/dropReasons.ts"
import { nothingIsLost, raisedBeside } from "../../../metrics/generalAlerts.ts"
import { reportTenantQuota } from "../../../metrics/ledger/limitAlertOf.ts"
import { noOwner, type Owner, shownOwner } from "../../../metrics/ledger/Owner.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { groupKeyOf } from "../../router/Queues.ts"
import { maxCopies } from "../../router/Route.ts"
import {
  messageMissed,
  messageRejected,
  messageTooLarge,
  messageWithControl,
  queueEvicted,
  queueFull,
  sessionLost
} from "../alerts.ts"
import { giveUp, type GiveUpReason, type GiveUpServices, groupAddressee } from "../giveUp.ts"
import {
  type Drops,
  type DropServices,
  type EndedSession,
  type Receiver,
  reportDrops,
  unwantedEnd
} from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Outlet } from "./Outlet.ts"
import { countDrop } from "./ZoneDrops.ts"

export const countSent = (outlet: Outlet, { topicName }: Message, qos: number): void => {
  outlet.messagesSent++
  if (topicName.isSystem) return
  const { counters } = outlet
  if (qos === 0) counters.messages_sent_qos0_total++
  else if (qos === 1) counters.messages_sent_qos1_total++
  else counters.messages_sent_qos2_total++
}

const shortOfSpace = "the store is short of space"

type Services = DropServices & GiveUpServices & Pick<SessionServices, "counters" | "drops" | "observers" | "router">

export class DropLog {
  private readonly services: Services
  private readonly receiver: Receiver
  private congestionLogged = false
  private hasNamedCopies = false
  /** How many excess messages on disk are due to a full queue. The others are due to a short disk. */
  private overflowed = 0
  /** The event that sums up the last dropped messages. */
  private lastDropped: RecordedEvent | undefined = undefined

  constructor(services: Services, receiver: Receiver) {
    this.services = services
    this.receiver = receiver
  }

  private get clientId(): string {
    return this.receiver.clientId
  }

  /** Tells the receipt of the message, if it has one. */
  track(message: Message, via: Via, event: DeliveryEvent, reasonCode?: number): void {
    if (message.receiptId === undefined) return
    this.services.observers.note?.(this.receiver, message, via, event, reasonCode)
  }

  /**
   * Makes a dead letter of a stored delivery. That of a shared subscription belongs to its group. The caller ends the
   * delivery.
   */
  giveUp(message: Message, record: DurableDelivery | null, reason: GiveUpReason, mayHaveArrived = false): void {
    const { addressee } = this.receiver
    if (record === null || record.recorded.withdrawn || addressee === undefined) return
    const key = isOfClient(addressee.receiver) ? groupKeyOf(record.topicFilter) : undefined
    const { qos, retain, topicFilter } = record
    const delivery = { message, qos, retain, topicFilter, isDoubtful: mayHaveArrived && qos === 2 }
    giveUp(this.services, key === undefined ? addressee : groupAddressee(key, addressee.owner), reason, delivery)
  }

  /** True if anybody is told which excess message is dropped. An eviction need not decode millions for nothing. */
  get namesExcess(): boolean {
    const { observers } = this.services
    return this.overflowed > 0 || observers.deliveryDropped !== null || observers.follows?.(this.receiver) === true
  }

  /** The message has been read from disk to be dropped. It was counted when it became excess. */
  excess(message: Message, via: Via, owner: Owner): void {
    if (this.overflowed === 0) return this.nameEvicted(message, via)
    this.overflowed--
    this.nameOverflow(message, "queue.capacity", owner)
    this.track(message, via, "queue_full")
  }

  private raise({ publisher, topicName }: Message, drops: Drops): void {
    if (topicName.isSystem || publisher === notificationPublisher) return
    reportDrops(this.services, this.receiver, drops)
  }

  private record(message: Message, reason: string, limit?: string): void {
    const { topic, topicName } = message
    if (topicName.isSystem) return
    this.services.observers.deliveryDropped?.(this.clientId, message, reason)
    this.lastDropped = this.services.log.history.dropped(this.lastDropped, this.clientId, topic, reason, limit)
  }

  /** `limit` is the setting whose limit was reached. */
  queueFull(message: Message, qos: number, limit: string, owner: Owner = noOwner): void {
    this.countOverflow(message, qos, limit, owner)
    this.nameOverflow(message, limit, owner)
  }

  /** The arriving message pushes out the oldest one, which is on disk. `excess` names that one when it is read. */
  queueFullOnDisk(arriving: Message, owner: Owner): void {
    this.overflowed++
    this.countOverflow(arriving, arriving.qos, "queue.capacity", owner)
  }

  private countOverflow(message: Message, qos: number, limit: string, owner: Owner): void {
    this.raise(message, { kind: queueFull, qos, reason: `${dropReasons.queue_full} (${limit})` })
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_queue_full_total++
    countDrop(this.services.drops, "queue_full")
    reportTenantQuota(this.services.log.alerts, owner, limit, "message dropped")
  }

  private nameOverflow(message: Message, limit: string, owner: Owner): void {
    this.record(message, "the queue is full", limit)
    const fields = { client_id: this.clientId, topic: message.topic, limit, owner: shownOwner(owner) || undefined }
    this.services.log.about(this.clientId, "warning", "queue full: message dropped", fields, raisedBeside)
  }

  /** One of the messages that `evicted` counts. */
  nameEvicted(message: Message, via: Via): void {
    this.track(message, via, "store_full")
    if (!message.topicName.isSystem) this.services.observers.deliveryDropped?.(this.clientId, message, shortOfSpace)
  }

  /** QueueEviction.ts writes one line of the log for all queues. */
  evicted(messages: number): void {
    const { counters, log } = this.services
    counters.deliveries_dropped_store_full_total += messages
    const reason = "the store was short of space"
    reportDrops(this.services, this.receiver, { kind: queueEvicted, count: messages, reason })
    log.history.record(this.clientId, { event: "messages_dropped", reason: shortOfSpace }, messages)
  }

  /** The session gives its memory back. No message is dropped. */
  leftOnDisk(messages: number): void {
    this.services.counters.queues_left_on_disk_total++
    const fields = { client_id: this.clientId, messages, limit: "queue.max_memory" }
    this.services.log.about(
      this.clientId,
      "info",
      "memory for queued messages full: a session leaves its messages on disk",
      fields,
      nothingIsLost
    )
  }

  /** A message with QoS 0 is not kept for a client that is away. */
  offline(message: Message, via: Via): void {
    this.track(message, via, "offline_qos0")
    this.record(message, "QoS 0, and the client is away", "queue.store_qos0")
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_offline_qos0_total++
    countDrop(this.services.drops, "offline_qos0")
  }

  congested(message: Message, via: Via): void {
    this.track(message, via, "congested")
    this.raise(message, { kind: queueFull, qos: 0, reason: dropReasons.congested })
    this.record(message, "QoS 0, and the client reads too slowly", "connection.write_high_watermark")
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_congested_total++
    countDrop(this.services.drops, "slow_qos0")
    if (this.congestionLogged) return
    this.congestionLogged = true
    const fields = { client_id: this.clientId, topic: message.topic, limit: "connection.write_high_watermark" }
    this.services.log.warning("slow consumer: its socket is full, QoS 0 messages are dropped", fields, raisedBeside)
  }

  /** The socket has room again. */
  drained(): void {
    this.congestionLogged = false
  }

  /** The message was published while its subscription was denied. Its authorizer decides about the alert. */
  denied(message: Message, via: Via): void {
    this.track(message, via, "denied")
    this.record(message, "the access rules deny its topic to the client")
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_denied_total++
    countDrop(this.services.drops, "denied")
  }

  withheldTooLong(message: Message, via: Via, record: DurableDelivery): void {
    this.denied(message, via)
    this.raise(message, { kind: messageMissed, reason: "the access rules have withheld them for a week" })
    this.giveUp(message, record, "withheld")
  }

  /** `by` names the access rule or the source. */
  alertOfDenial(message: Message, qos: number, by: string): void {
    this.raise(message, { kind: messageMissed, qos, reason: `a subscription was denied (${by})` })
  }

  /** [MQTT5-3.3.2-5] */
  expired(message: Message, via: Via): void {
    this.track(message, via, "expired")
    this.record(message, "the message has expired")
    this.services.counters.deliveries_dropped_expired_total++
    countDrop(this.services.drops, "expired")
  }

  /** [MQTT5-4.4.0-2] The client has responded with an error code, so the message is not sent again. */
  rejected(message: Message, reasonCode: number): void {
    const code = reasonName(reasonCode)
    this.raise(message, { kind: messageRejected, reason: `a subscriber responded with an error (${code})` })
    this.record(message, `the client rejected it (${code})`)
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_rejected_total++
    const fields = { client_id: this.clientId, topic: message.topic, reason: code }
    this.services.log.about(this.clientId, "warning", "message dropped: the client rejected it", fields, raisedBeside)
  }

  /**
   * Some libraries drop a packet with several Subscription Identifiers, and acknowledge it all the same. The broker
   * cannot see that, so it names the cure once for each session.
   */
  severalIdentifiers({ topic }: Message): void {
    if (this.hasNamedCopies) return
    this.hasNamedCopies = true
    const { clientId, services: { log, router } } = this
    const setting = "router.copy_per_subscription"
    const reason = router.getsCopies(clientId)
      ? `the message was queued before the client got copies, or over ${maxCopies} of its subscriptions match`
      : `if the client loses such messages, as Node-RED and autopaho do, add its ID to ${setting}`
    log.history.record(clientId, { event: "subscribed", topic, reason, by: setting })
    const fields = { client_id: clientId, topic, advice: reason }
    log.about(clientId, "info", "overlapping subscriptions: one packet has several Subscription Identifiers", fields)
  }

  withControl(message: Message, route: Via & { readonly qos: number }): void {
    const reason = "a strict subscriber would disconnect at a control character"
    this.track(message, route, "filtered")
    this.raise(message, { kind: messageWithControl, qos: Math.min(message.qos, route.qos), reason })
    this.record(message, reason, "connection.refuse_control_characters")
    this.services.counters.deliveries_dropped_control_total++
    countDrop(this.services.drops, "refused")
    const fields = { client_id: this.clientId, topic: message.topic }
    this.services.log.about(
      this.clientId,
      "warning",
      "message dropped: it has a control character",
      fields,
      raisedBeside
    )
  }

  tooLarge(message: Message, qos: number, bytes: number): void {
    this.raise(message, { kind: messageTooLarge, qos, reason: dropReasons.too_large })
    this.record(message, "larger than the Maximum Packet Size of the client")
    if (!message.topicName.isSystem) this.services.counters.deliveries_dropped_too_large_total++
    countDrop(this.services.drops, "too_large")
    const fields = { client_id: this.clientId, topic: message.topic, bytes }
    this.services.log.about(
      this.clientId,
      "info",
      "message dropped: it is larger than the client's Maximum Packet Size",
      fields,
      raisedBeside
    )
  }
}

// --- the end of a session --------------------------------------------------------------------------------------------
// Tells the log, the events of the client and the counters how a session ended and what was lost with it. The session
// calls this when it ends.

/** Sessions that end with their connection have no event of their own. */
export const recordEnd = (
  { clientId, expiresAt, expiryMillis, services }: EndedSession,
  reasonCode: number,
  detail: string
): void => {
  if (expiryMillis === 0) return
  const reason = expiresAt <= services.scheduler.now
    ? `it expired ${expiryMillis / 1000} seconds after the client had left`
    : reasonCode === ReasonCode.SessionTakenOver
    ? `${detail} and began a new session`
    : detail
  services.log.history.record(clientId, { event: "session_ended", reason })
}

/** Counts the messages that are dropped with the session. If the session has expired, the log says so. */
export const countDropped = (session: EndedSession, messages: number, countPromised: () => number): void => {
  const { clientId, expiresAt, expiryMillis, services, services: { counters, log, scheduler, settings } } = session
  const end = messages > 0 ? unwantedEnd(session) : undefined
  if (end !== undefined) reportDrops(services, session, { ...end, kind: sessionLost, count: countPromised() })
  counters.deliveries_dropped_session_ended_total += messages
  if (messages === 0 || expiresAt > scheduler.now) return
  log.history.record(clientId, { event: "messages_dropped", reason: "the session expired" }, messages)
  log.about(clientId, "warning", "session expired with messages", {
    client_id: clientId,
    messages,
    expiry_seconds: expiryMillis / 1000,
    limit: expiryMillis === settings.session.persistentExpiryMillis ? "session.persistent_expiry" : undefined
  }, raisedBeside)
}
