// Runs the QoS 1 and 2 exchanges of a session with its client. It gives a message its packet identifier, handles the
// acknowledgements, and repeats packets that were not acknowledged on an earlier connection. Plain code, owned by one
// Outgoing and called in the session's turn. Invariants: the client never has more unacknowledged messages than its
// Receive Maximum [MQTT5-3.3.4-9]. Repeated packets go before new messages and in their original order [MQTT-4.6.0-5]
// [MQTT-4.6.0-6] [MQTT5-4.6.0-5] [MQTT5-4.6.0-6].
import { isOfClient } from "../../../config/sessionIds.ts"
import type { DeliveryEvent } from "../../../metrics/DeliveryTracker.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { PacketType, type QoS } from "../../../mqtt/Packet.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { Journal, Waiter } from "../../../store/Journal.ts"
import type { Route } from "../../router/Route.ts"
import { isShared } from "../../router/Subscription.ts"
import type { ReadAuthorizer } from "../access/ReadAuthorizer.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { SessionServices } from "../SessionServices.ts"
import { AckBatches } from "./AckBatches.ts"
import { ExchangeState, type InflightEntry, InflightWindow } from "./InflightWindow.ts"
import type { PacketWriter } from "./PacketWriter.ts"

const { Puback, Pubcomp, Pubrec } = PacketType

const smallWindow = 32
const largeWindow = 1_024
/** The automatic window grows by this factor with each batch of acknowledgements. */
const windowGrowth = 4

/**
 * The window if `session.max_inflight` is 0. 65,535 stands for MQTT 3 and for a missing Receive Maximum. Such a client
 * may be a small device, so its window grows only if it acknowledges in batches.
 */
const automaticWindow = ({ receiveMaximum }: ClientConnection): number =>
  receiveMaximum === 65_535 ? smallWindow : Math.max(smallWindow, Math.min(receiveMaximum, largeWindow))

const noEntries: ReadonlyArray<InflightEntry> = []

const denies = (acl: ReadAuthorizer | null, { message, route }: InflightEntry): boolean =>
  message !== null && route !== null && acl?.allows(message, route) === false

interface SendingSession extends Waiter {
  /** Returns true if the message has to wait for memory. */
  postpones(message: Message): boolean
}

export class Exchanges {
  readonly inflight: InflightWindow
  private readonly services: SessionServices
  private readonly journal: Journal
  private readonly writer: PacketWriter
  /** The session, which is woken when something may go. */
  private readonly session: SendingSession
  private connection: ClientConnection | null = null
  /** How many unacknowledged messages this connection may have, and how many it has. */
  private window = 0
  outstanding = 0
  /** Exchanges of an earlier connection that have not been repeated on this connection yet, oldest first. */
  private resend = noEntries
  /** Packets that wait for the store. */
  private held: HeldExchanges | null = null

  constructor(services: SessionServices, session: SendingSession, writer: PacketWriter) {
    this.services = services
    this.journal = services.journal
    this.session = session
    this.writer = writer
    this.inflight = new InflightWindow(services.settings.session.maxInflight || smallWindow, services.memory)
  }

  // --- the connection comes and goes -------------------------------------------------------------------------------

  /**
   * Messages that were not acknowledged on an earlier connection are sent again, in order [MQTT-4.4.0-1]
   * [MQTT5-4.4.0-1].
   */
  attach(connection: ClientConnection): void {
    this.connection = connection
    this.inflight.limit(this.services.settings.session.maxInflight || automaticWindow(connection))
    // [MQTT5-4.9.0-1]
    this.window = Math.min(connection.receiveMaximum, this.inflight.capacity)
    this.inflight.batches = null
    this.outstanding = 0
    this.resend = this.inflight.size === 0 ? noEntries : this.inflight.inOrder()
    for (const entry of this.resend) entry.sent = false
  }

  detach(): void {
    this.connection = null
    this.held = null
    this.resend = noEntries
    this.outstanding = 0
  }

  /**
   * Takes a stored exchange that was open before a restart. Returns false if its identifier is in use. Then the
   * exchange has to start again.
   */
  restore(message: Message, route: Route, record: DurableDelivery): boolean {
    const entry = this.inflight.restore(message, route, record)
    if (entry !== undefined && this.connection !== null) this.resend = [...this.resend, entry]
    return entry !== undefined
  }

  // --- the automatic window ----------------------------------------------------------------------------------------

  /** True if the window grows when the client acknowledges all of it in one batch. */
  get mayGrow(): boolean {
    return this.window < largeWindow && this.connection?.receiveMaximum === 65_535 &&
      this.services.settings.session.maxInflight === 0
  }

  /** Call this at the end of a turn. Returns true if the window has grown. */
  adaptWindow(): boolean {
    const isFull = this.outstanding >= this.window
    return (isFull || this.inflight.batches !== null) && this.mayGrow && this.growsForBatch(isFull)
  }

  private growsForBatch(isFull: boolean): boolean {
    const { inflight, services: { scheduler: { now } } } = this
    const batches = inflight.batches ??= new AckBatches(inflight.finished, now)
    if (batches.observe(inflight.finished, isFull, now) < this.window) return false
    batches.endBatch()
    inflight.limit(Math.min(this.window * windowGrowth, largeWindow))
    this.window = inflight.capacity
    return true
  }

  // --- new messages ------------------------------------------------------------------------------------------------

  /** Returns true if a new message with QoS 1 or 2 may go now [MQTT5-4.9.0-2]. */
  get canBegin(): boolean {
    return this.resend.length === 0 && this.hasRoom && this.inflight.size < this.inflight.identifiers
  }

  /** How many new messages may go now. */
  get room(): number {
    return this.canBegin ? Math.min(this.window - this.outstanding, this.inflight.identifiers - this.inflight.size) : 0
  }

  /**
   * The exchanges that are not repeated, because the client may not read their messages now. They keep their packet
   * identifiers, and take no room in the window.
   */
  get withheld(): number {
    return this.connection === null ? 0 : Math.max(0, this.inflight.size - this.outstanding - this.resend.length)
  }

  /** The client's rights have changed, so the withheld exchanges are checked again. */
  resumeWithheld(): void {
    if (this.connection !== null) this.resend = this.inflight.inOrder().filter(({ sent }) => !sent)
  }

  private get hasRoom(): boolean {
    return this.outstanding < this.window && this.connection?.outlet.congested === false
  }

  /** True if an exchange has begun, but its PUBLISH waits for the store or for its repetition. */
  get hasUnsent(): boolean {
    return this.resend.length > 0 || (this.held !== null && this.held.publishes.length > 0)
  }

  hasUnsentOn(topic: string): boolean {
    if (!this.hasUnsent) return false
    const isOnTopic = ({ message }: InflightEntry) => message?.topic === topic
    return this.resend.some(isOnTopic) || this.held?.publishes.some(isOnTopic) === true
  }

  /** Sends a message with a new identifier. The caller must first check `canBegin`. */
  begin(message: Message, route: Route, retain: boolean, record: DurableDelivery | null): void {
    const { connection } = this
    if (connection === null) return
    if (this.isWithdrawn(record)) return this.writer.drops.track(message, route, "withdrawn")
    message.detach()
    // [MQTT-3.8.4-6] [MQTT5-3.8.4-8] the lower of the two QoS
    let qos: QoS = message.qos < route.qos ? message.qos : route.qos
    if (connection.translation !== undefined && connection.translation.maximumQoS < qos) {
      qos = connection.translation.maximumQoS
      if (qos === 0) {
        this.writer.writeQos0(connection, message, route, retain)
        if (record !== null) this.journal.done(record)
        return
      }
    }
    // [MQTT-4.3.2-1] [MQTT-4.3.3-1] [MQTT5-4.3.2-1] [MQTT5-4.3.2-2] [MQTT5-4.3.3-1] [MQTT5-4.3.3-2] [MQTT5-4.3.3-3] The
    // message has a new identifier and DUP 0, and is unacknowledged until the client responds.
    const entry = this.inflight.open(message, route, qos === 2 ? 2 : 1, retain, this.services.scheduler.now)
    this.outstanding++
    this.writer.drops.track(message, route, "in_flight")
    if (record !== null) {
      entry.record = record
      const batch = this.journal.exchange(record, entry.state, entry.packetIdentifier)
      // The identifier of a QoS 2 PUBLISH that was sent must survive a crash. Later messages stay behind this PUBLISH.
      if (qos === 2) entry.batch = batch
      if (qos === 2 || this.held !== null) return this.hold().publish(entry)
    }
    entry.written = true
    if (!this.writer.writePublish(connection, entry, false)) this.finish(entry)
  }

  private hold(): HeldExchanges {
    return this.held ??= new HeldExchanges(this.journal, this.session)
  }

  // --- acknowledgements --------------------------------------------------------------------------------------------

  acknowledge(type: number, packetIdentifier: number, reasonCode: number): void {
    const found = this.inflight.get(packetIdentifier)
    // The client cannot acknowledge a message that was not sent yet.
    const entry = found?.written === true ? found : undefined
    if (entry === undefined) this.services.counters.acknowledgementMissed(type)
    if (type === Puback) {
      // [MQTT-4.3.2-1] [MQTT5-4.3.2-3] The identifier is free again, [MQTT5-4.4.0-2] whatever the reason code.
      if (entry === undefined || (entry.state !== ExchangeState.AwaitingPuback && !this.lowersQoS(entry))) return
      if (reasonCode < 0x80) this.tellAcknowledged(entry)
      else this.tellRejected(entry, reasonCode)
      // The publisher of a rejected message waits until the store has its dead letter.
      this.finish(entry, reasonCode < 0x80)
    } else if (type === Pubrec) {
      this.onPubrec(entry, packetIdentifier, reasonCode)
    } else if (type === Pubcomp) {
      if (entry !== undefined && entry.state === ExchangeState.AwaitingPubcomp) this.finish(entry)
    }
  }

  /** The remote broker of a bridge may take QoS 2 as QoS 1, as RabbitMQ does. Its PUBACK then ends the exchange. */
  private lowersQoS({ state }: InflightEntry): boolean {
    const translation = this.connection?.translation
    if (state !== ExchangeState.AwaitingPubrec || translation?.lowerQoS === undefined) return false
    translation.lowerQoS()
    return true
  }

  private onPubrec(entry: InflightEntry | undefined, packetIdentifier: number, reasonCode: number): void {
    if (reasonCode >= 0x80) {
      // [MQTT5-4.4.0-2] An error ends the exchange, [MQTT5-4.8.2-6] and no other client gets the message.
      if (entry === undefined || entry.state !== ExchangeState.AwaitingPubrec) return
      this.tellRejected(entry, reasonCode)
      return this.finish(entry)
    }
    if (entry !== undefined && entry.state === ExchangeState.AwaitingPubrec) {
      // [MQTT5-4.3.3-4] [MQTT5-4.3.3-5] [MQTT5-4.3.3-6] From here on the PUBREL is sent again, not the PUBLISH.
      this.tellAcknowledged(entry)
      entry.state = ExchangeState.AwaitingPubcomp
      this.inflight.forgetMessage(entry) // [MQTT-4.3.3-1] after PUBREC only the identifier is kept
      entry.sentAt = this.services.scheduler.now
      // If a crash lost the PUBREC after the PUBREL was sent, the message would be sent a second time.
      if (entry.record !== null) {
        entry.batch = this.journal.exchange(entry.record, entry.state, packetIdentifier)
        if (this.connection !== null) this.hold().release(entry)
        return
      }
    }
    if (entry !== undefined && entry.batch > this.journal.committed) return
    const known = entry !== undefined && entry.state === ExchangeState.AwaitingPubcomp
    if (this.connection === null) return
    // [MQTT-4.6.0-4] PUBRELs go at once, so they have the order of the PUBRECs.
    const pubrelCode = known ? ReasonCode.Success : ReasonCode.PacketIdentifierNotFound
    this.writer.writePubrel(this.connection, packetIdentifier, pubrelCode)
  }

  /** Tells the receipt of the exchange's message, if it has one. */
  track({ message, route }: InflightEntry, event: DeliveryEvent, reasonCode?: number): void {
    if (message !== null && route !== null) this.writer.drops.track(message, route, event, reasonCode)
  }

  private tellAcknowledged(entry: InflightEntry): void {
    const { message } = entry
    const { acknowledged } = this.services.observers
    // The reader of a message rule frees each result in this way, whatever its sink has said.
    if (this.connection?.takeMessage === undefined) this.track(entry, "acknowledged")
    if (acknowledged !== null && message !== null && this.connection !== null) {
      acknowledged(this.connection.sessionId, message)
    }
  }

  private tellRejected(entry: InflightEntry, reasonCode: number): void {
    const { connection } = this
    const { message, route } = entry
    this.track(entry, "refused", reasonCode)
    if (connection === null || message === null || route === null) return
    if (isShared(route.topicFilter) && this.services.groups.jobs?.rejected(entry, connection) === true) return
    if (connection.takeMessage === undefined) this.writer.drops.giveUp(message, entry.record, "rejected")
    // A bridge reports the refusals of its remote broker itself.
    if (isOfClient(connection.sessionId)) this.writer.drops.rejected(message, reasonCode)
  }

  /** Gives up a message. With QoS 2 the client may hold the identifier, so it gets PUBREL. */
  abandon(entry: InflightEntry): void {
    if (entry.qos === 1) return this.inflight.close(entry)
    entry.state = ExchangeState.AwaitingPubcomp
    this.inflight.forgetMessage(entry)
  }

  private finish(entry: InflightEntry, isPuback = false): void {
    if (entry.sent) this.outstanding--
    if (entry.record !== null) this.journal.done(entry.record, isPuback)
    this.inflight.close(entry)
  }

  /** The store failed and the publisher was told so: no subscriber gets the message any more. */
  private isWithdrawn(record: DurableDelivery | null): boolean {
    if (record === null || !record.recorded.withdrawn) return false
    this.journal.done(record)
    this.services.counters.deliveries_withdrawn_total++
    return true
  }

  private withdraw(entry: InflightEntry): void {
    this.track(entry, "withdrawn")
    this.finish(entry)
  }

  // --- packets that go later, or again -----------------------------------------------------------------------------

  /**
   * Sends packets that have waited for the store, and repeats those of an earlier connection. Returns true if none is
   * left to repeat.
   */
  sendWaiting(acl: ReadAuthorizer | null): boolean {
    const { connection, held } = this
    if (connection === null) return false
    if (held !== null) this.sendHeld(connection, held, acl)
    return this.resend.length === 0 || this.sendResend(connection, acl)
  }

  private sendHeld(connection: ClientConnection, held: HeldExchanges, acl: ReadAuthorizer | null): void {
    const entries = held.takeCommitted()
    if (held.isEmpty) this.held = null
    let postponed: Array<InflightEntry> | undefined
    for (const entry of entries) {
      if (entry.state === ExchangeState.AwaitingPubcomp) {
        this.writer.writePubrel(connection, entry.packetIdentifier, ReasonCode.Success)
      } else if (this.isWithdrawn(entry.record)) this.withdraw(entry)
      else if (entry.message !== null) {
        if (postponed !== undefined || this.resend.length > 0 || this.services.memory.isShort || denies(acl, entry)) {
          // Many sessions may have begun a large message before the first has written its copy.
          entry.sent = false
          this.outstanding--
          postponed ??= []
          postponed.push(entry)
          continue
        }
        entry.written = true
        entry.sentAt = this.services.scheduler.now
        if (!this.writer.writePublish(connection, entry, false)) this.finish(entry)
      }
    }
    if (postponed !== undefined) this.resend = this.resend.concat(postponed)
  }

  /** A PUBREL does not wait behind PUBLISH packets for which the window has no room [MQTT5-3.3.4-10]. */
  private sendResend(connection: ClientConnection, acl: ReadAuthorizer | null): boolean {
    const waiting: Array<InflightEntry> = []
    for (const entry of this.resend) {
      if (entry.state === ExchangeState.Free || entry.sent) continue
      if (entry.batch > this.journal.committed) {
        this.journal.wait(this.session)
        waiting.push(entry)
        continue
      }
      if (this.withholds(entry, acl)) continue
      const { message } = entry
      if (message !== null && (waiting.length > 0 || !this.hasRoom || this.session.postpones(message))) {
        waiting.push(entry)
        continue
      }
      // [MQTT5-4.3.3-7] A message that was sent once does not expire.
      entry.sent = true
      this.outstanding++
      this.sendAgain(connection, entry)
    }
    this.resend = waiting.length === 0 ? noEntries : waiting
    return waiting.length === 0
  }

  /** Resends packets that were sent before `sentBefore`. Only 3.1 and 3.1.1 clients get this on a live connection. */
  retry(sentBefore: number, acl: ReadAuthorizer | null): void {
    const { connection } = this
    // While bytes wait for a slow link, the first copy may be among them.
    if (connection === null || this.inflight.size === 0 || connection.outlet.unsentBytes > 0) return
    for (const entry of this.inflight.inOrder()) {
      if (!entry.sent || entry.sentAt > sentBefore || !entry.written || entry.batch > this.journal.committed) continue
      if (!this.withholds(entry, acl)) this.sendAgain(connection, entry)
    }
  }

  /** Returns true if the client may not read the message. It then waits, or goes back to its shared group. */
  private withholds(entry: InflightEntry, acl: ReadAuthorizer | null): boolean {
    const { message, qos, route, written } = entry
    if (acl === null || message === null || route === null || acl.allows(message, route)) return false
    if (entry.sent) this.outstanding--
    entry.sent = false
    // [MQTT5-4.8.2-5] A QoS 2 message that was sent goes to no other member of a shared group.
    if ((!written || qos < 2) && this.services.groups.passOn(message, route.topicFilter)) this.finish(entry)
    else acl.noteWaiting(message, route)
    return true
  }

  private sendAgain(connection: ClientConnection, entry: InflightEntry): void {
    if (!entry.written && this.isWithdrawn(entry.record)) return this.withdraw(entry)
    // [MQTT5-3.2.2-11] The remote broker of a bridge may take a lower QoS than on the earlier connection.
    const maximumQoS = connection.translation?.maximumQoS ?? 2
    if (entry.qos > maximumQoS && entry.message !== null && entry.route !== null) {
      if (maximumQoS === 0) {
        this.writer.writeQos0(connection, entry.message, entry.route, entry.retain)
        return this.finish(entry)
      }
      entry.qos = 1
      entry.state = ExchangeState.AwaitingPuback
    }
    const again = entry.written
    if (again) this.services.counters.deliveries_resent_total++
    entry.written = true
    entry.sentAt = this.services.scheduler.now
    if (entry.state === ExchangeState.AwaitingPubcomp) {
      this.writer.writePubrel(connection, entry.packetIdentifier, ReasonCode.Success)
    } else if (!this.writer.writePublish(connection, entry, again)) { // [MQTT-3.3.1-1] [MQTT5-3.3.1-1] DUP is 1
      this.finish(entry)
    }
  }
}

/** Shared by objects without entries. Nothing is ever pushed to it. */
const none: Array<InflightEntry> = []

/**
 * PUBLISHes and PUBRELs of QoS 2 that wait until the store has committed their state, so that no crash can make a
 * duplicate. Plain state of one Exchanges, which has this part only while something waits. When the connection ends,
 * the next one sends them like all exchanges that are under way.
 * Each kind leaves in the order in which it came.
 */
class HeldExchanges {
  private readonly journal: Journal
  private readonly owner: Waiter
  publishes = none
  private releases = none

  /** `owner` is woken when something may go. */
  constructor(journal: Journal, owner: Waiter) {
    this.journal = journal
    this.owner = owner
  }

  get isEmpty(): boolean {
    return this.publishes.length === 0 && this.releases.length === 0
  }

  publish(entry: InflightEntry): void {
    if (this.publishes === none) this.publishes = [entry]
    else this.publishes.push(entry)
    this.journal.wait(this.owner)
  }

  release(entry: InflightEntry): void {
    if (this.releases === none) this.releases = [entry]
    else this.releases.push(entry)
    this.journal.wait(this.owner)
  }

  /** Returns the exchanges whose batches are committed, and waits for the others. */
  takeCommitted(): ReadonlyArray<InflightEntry> {
    const releases = this.committedOf(this.releases)
    const publishes = this.committedOf(this.publishes)
    if (!this.isEmpty) this.journal.wait(this.owner)
    return releases.length === 0 ? publishes : releases.concat(publishes)
  }

  private committedOf(entries: Array<InflightEntry>): ReadonlyArray<InflightEntry> {
    const { committed } = this.journal
    let count = 0
    while (count < entries.length && (entries[count]?.batch ?? 0) <= committed) count++
    return count === 0 ? none : entries.splice(0, count)
  }
}
