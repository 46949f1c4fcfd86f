// The receiving half of a connection. It decodes each PUBLISH, checks it against the limits of the connection,
// publishes it and acknowledges it. It also makes sure that a QoS 2 message is published once. Plain code, owned by one
// Connection or by the RemoteConnection of a bridge, and called inside its turn.
// Acknowledgements leave in the order of the packets that they acknowledge [MQTT-4.6.0-2] [MQTT-4.6.0-3].
import { accessDenied } from "../../../access/alerts.ts"
import { isStranger } from "../../../access/isStranger.ts"
import type { Permissions } from "../../../access/rules/Permissions.ts"
import { type Decision, unmountedTopic } from "../../../access/rules/Rule.ts"
import { announcedReceiveMaximum } from "../../../config/sections/connection.ts"
import type { LimitsSettings } from "../../../config/Settings.ts"
import { harmlessLimit } from "../../../metrics/generalAlerts.ts"
import { limitAlertOf } from "../../../metrics/ledger/limitAlertOf.ts"
import type { PublishTimes } from "../../../metrics/PublishTimes.ts"
import { writeAcknowledgement } from "../../../mqtt/acknowledgement.ts"
import { ControlRefused } from "../../../mqtt/controlCharacters.ts"
import type { FrameReader } from "../../../mqtt/FrameReader.ts"
import type { Identity, Message } from "../../../mqtt/Message.ts"
import { PacketType, type ProtocolVersion } from "../../../mqtt/Packet.ts"
import { ProtocolError } from "../../../mqtt/ProtocolError.ts"
import { PublishDecoder } from "../../../mqtt/PublishDecoder.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { type Deferral, smallCommitMillis } from "../../../store/Deferrals.ts"
import type { Journal } from "../../../store/Journal.ts"
import { type AckWait, noWait } from "../../publish/AckWait.ts"
import { refusedUntold } from "../../publish/alerts.ts"
import type { HookResult, Hooks } from "../../publish/MessageHooks.ts"
import { later, payloadInvalid, type PublishResult, refusedWith, unstorable } from "../../publish/publish.ts"
import { AckMode, originOf } from "../../publish/Source.ts"
import { noSlack, type Slack } from "../../router/RemoteRoutes.ts"
import { isPlaceholder } from "../../session/AwaitingPubrel.ts"
import type { ClientConnection, SessionHandle } from "../../session/ClientConnection.ts"
import { unmountedSize } from "../../session/mountpoint.ts"
import type { Outlet } from "../../session/outgoing/Outlet.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import { leakedWindowAdvice } from "../loopAdvice.ts"
import type { FrameSource } from "../takeFrames.ts"
import { AckGate, type AckType, WaitingAck } from "./AckGate.ts"
import { messageDigest } from "./messageDigest.ts"
import { Patience } from "./Patience.ts"
import { PublishRate, type RateOwner, sameRates } from "./PublishRate.ts"
import { Resumption } from "./Resumption.ts"
import { type PublishHandler, type Received, WaitingPublishes } from "./WaitingPublishes.ts"

/** The connection that an Incoming belongs to. */
export interface Publisher extends FrameSource, ClientConnection {
  /** Replaces `authorization.deny_action`. */
  onDenied?(): void
  /** Only a bridge has this, because it is a client of the publisher. Returns the reason for an acknowledgement. */
  reasonAsClient?(reasonCode: number): number
}

const aboveRate = refusedWith(ReasonCode.QuotaExceeded)

export class Incoming implements PublishHandler, RateOwner {
  readonly permissions: Permissions
  readonly mountpoint: string
  readonly ackMode: AckMode
  readonly isLocal = false
  /** Undefined until the first message with QoS 1. */
  slack: Patience | undefined = undefined
  /** For the list of devices. The message itself would pin its buffer. */
  lastMessageAt = 0
  lastTopic = ""
  /** All PUBLISH packets, and those that `takeTraffic` has returned. */
  messagesReceived = 0
  messagesTaken = 0
  /** The DISCONNECT that waits for `drain`. It is empty if the client gets none. Null: the connection does not drain. */
  farewell: Uint8Array | null = null
  /** The client has repeated a refused QoS 2 message, and has not sent PUBREL for it. */
  repeatsRefused = false
  /** True if the message in `refused` got no result from a plugin or a source of access rules. */
  isUndecided = false
  /** Refused QoS 2 messages without PUBREL. */
  private refusals = 0
  /** The deliveries of a recent message with QoS 1, if PUBACKs could take the place of its commit. */
  private sampled: Deferral | null = null
  private hasPromptSubscribers = false
  /** Exists only while acks wait. */
  private gate: AckGate | null = null
  private readonly owner: Publisher
  private readonly journal: Journal
  /**
   * The message of an MQTT 3 client that a store or a full queue has refused. PUBACK cannot report that, so the client
   * is disconnected. Its later messages must not overtake this one.
   */
  private refused: Message | null = null
  private awaitsRoom = false
  /** The gate was full when the last ack was put into it. */
  private heldUp = false
  private readonly hooks: Hooks
  private readonly times: PublishTimes
  /** When the last PUBLISH arrived, if its time is measured; otherwise 0. */
  private arrivedAt = 0
  /** The digest and the DUP flag of the last PUBLISH with QoS 2. */
  private digest = 0
  private dup = false
  /** Null: the session had no open exchange when this connection began. */
  private readonly resumption: Resumption | null
  private readonly services: ConnectionServices
  private readonly session: SessionHandle
  private readonly outlet: Outlet
  private readonly version: ProtocolVersion
  private readonly origin: Identity
  private readonly decoder: PublishDecoder
  /** The highest batch that a PUBREC has waited for. The acknowledgement of a duplicate waits for it too. */
  private duplicateBatch = 0
  private limits: LimitsSettings
  /** Null: the client may publish as fast as it can. */
  private rate: PublishRate | null

  /** `connection` is woken when held acks may go: it calls `release`. */
  constructor(
    services: ConnectionServices,
    session: SessionHandle,
    connection: Publisher,
    limits: LimitsSettings
  ) {
    this.owner = connection
    this.journal = services.journal
    this.permissions = connection.asking.permissions
    this.services = services
    this.hooks = services.publish.hooks
    this.times = services.counters.times.publish
    this.session = session
    this.outlet = connection.outlet
    this.version = connection.version
    this.ackMode = connection.version === 5 ? AckMode.ReasonCode : AckMode.Acknowledgement
    this.origin = originOf(connection.subject, connection.sessionId)
    this.mountpoint = connection.mountpoint
    this.decoder = new PublishDecoder(services.topics, services.publishLimits)
    this.limits = limits
    this.rate = PublishRate.of(this, services.wheel, limits, services.scheduler.now)
    const { awaitingPubrel } = session
    this.resumption = awaitingPubrel.size === 0 ? null : new Resumption(awaitingPubrel, connection.connectedAt)
    services.counters.pubrel_timed_out_total += awaitingPubrel.beginConnection(
      services.settings.session.maxAwaitingPubrel
    )
  }

  get isDurable(): boolean {
    return this.session.awaitingPubrel.isDurable
  }

  get awaitsRefusal(): boolean {
    return this.gate !== null && this.gate.lastRefusal !== null && this.isDurable
  }

  /** Sets the limits that hold from the next PUBLISH on. */
  limit(limits: LimitsSettings): void {
    if (sameRates(limits, this.limits)) return
    this.close()
    this.limits = limits
    this.rate = PublishRate.of(this, this.services.wheel, limits, this.services.scheduler.now)
    // The broker may read again from a client that was above its old rate.
    this.wake()
  }

  /** The connection is over. */
  close(): void {
    this.rate?.close()
    this.rate = null
  }

  wake(): void {
    this.owner.wake()
  }

  onExceeded(limit: string): void {
    this.services.counters.publishers_rate_exceeded_total++
    const fields = { client_id: this.owner.sessionId, limit, action: this.limits.whenExceeded }
    this.services.log.warning(
      "client publishes faster than its limit",
      fields,
      this.limits.whenExceeded === "slow" ? harmlessLimit : limitAlertOf(this.session.owner, limit)
    )
  }

  /** Returns the topic of an alias that the client has set. */
  topicOf(alias: number): string | undefined {
    return this.decoder.topicOf(alias)
  }

  /** Throws ProtocolError: the connection ends. */
  onPublish(reader: FrameReader): void {
    const { decoder, hooks: { messages: hooks } } = this
    const decoded = this.decode(reader)
    const message = this.translated(decoded)
    const { packetIdentifier } = decoder
    if (message === undefined) return this.skip(decoded.qos, packetIdentifier)
    const tooFast = this.admit(message, reader)
    if (hooks !== null && hooks.takesBatches(message.topicName)) {
      return this.waiting(message, packetIdentifier, tooFast).runHooks(hooks, reader)
    }
    if (this.handle(message, packetIdentifier, tooFast, undefined)) return
    this.waiting(message, packetIdentifier, tooFast).wait()
  }

  /** Neither publishes nor acknowledges the message. Later messages may use the topic alias that it sets. */
  passOver(reader: FrameReader): Message {
    return this.decode(reader)
  }

  /** Part of `PublishHandler`: the first half of `onPublish`. */
  read(reader: FrameReader): Received {
    const decoded = this.decode(reader)
    const message = this.translated(decoded)
    const tooFast = message !== undefined && this.admit(message, reader)
    const { arrivedAt, decoder: { packetIdentifier }, digest, dup } = this
    const isSkipped = message === undefined
    return { message: message ?? decoded, packetIdentifier, digest, dup, isSkipped, tooFast, arrivedAt }
  }

  /** Part of `PublishHandler`: the second half of `onPublish`. */
  handleReceived(received: Received, hookResult: HookResult | undefined): boolean {
    const { arrivedAt, isSkipped, message, packetIdentifier, tooFast } = received
    this.arrivedAt = arrivedAt
    this.digest = received.digest
    this.dup = received.dup
    if (!isSkipped) return this.handle(message, packetIdentifier, tooFast, hookResult)
    this.skip(message.qos, packetIdentifier)
    return true
  }

  /** Part of `PublishHandler`. */
  isNewExchange({ digest, dup, packetIdentifier }: Received, before: number): boolean {
    const { awaitingPubrel } = this.session
    const known = awaitingPubrel.digestOf(packetIdentifier)
    return !this.isRepeat(packetIdentifier, known, digest, dup) && awaitingPubrel.open + before < this.maxExchanges
  }

  /** The digest is that of the message as the client has sent it, so other mappings of topics do not change it. */
  private decode(reader: FrameReader): Message {
    const { now } = this.services.scheduler
    try {
      const decoded = this.decoder.decode(reader, this.version, this.origin, now)
      if (decoded.qos === 2) {
        this.digest = messageDigest(decoded)
        this.dup = this.decoder.dup
      }
      return decoded
    } catch (error) {
      if (error instanceof ControlRefused) {
        const topic = this.mountpoint + error.topic
        this.hooks.lastWithControl = { publisher: this.origin.clientId, receivedAt: now, topic, isRefused: true }
      }
      throw error
    }
  }

  private waiting(message: Message, packetIdentifier: number, tooFast: boolean): WaitingPublishes {
    const { arrivedAt, digest, dup } = this
    const first = { message, packetIdentifier, digest, dup, isSkipped: false, tooFast, arrivedAt }
    return new WaitingPublishes(this.services, this, this.owner, first)
  }

  private translated(decoded: Message): Message | undefined {
    const { translation } = this.owner
    return translation === undefined ? decoded : translation.toBroker(decoded)
  }

  /** Checks a message against the limits and counts it. Returns true if its publisher is too fast. */
  private admit(message: Message, reader: FrameReader): boolean {
    const { services } = this
    const qos = message.qos
    // [MQTT5-3.2.2-11] [MQTT5-3.2.2-14] [MQTT-3.3.5-2] If the broker does not accept a PUBLISH, it ends the connection
    // or gives the reason in the acknowledgement.
    if (qos > 0 && qos > services.settings.connection.maximumQoS && !this.isOfBridge) {
      throw new ProtocolError(ReasonCode.QoSNotSupported, "MQTT5-3.2.2-11", "QoS above connection.maximum_qos")
    }
    if (message.retain && !services.settings.connection.retainAvailable) {
      throw new ProtocolError(ReasonCode.RetainNotSupported, "MQTT5-3.2.2-14", "connection.retain_available is false")
    }
    const { hasQuota } = services.ledger
    const tooFast = (this.rate !== null && this.isTooFast(this.rate, message, reader.end - reader.start)) ||
      ((hasQuota.message_rate || hasQuota.byte_rate) && this.isAboveQuota(message))
    this.count(qos)
    this.lastMessageAt = message.receivedAt
    this.lastTopic = message.topicName.text
    // Large packets leave much garbage, even if the broker refuses them.
    if (message.payloadLength > 16_384) services.memory.collector?.check()
    this.arrivedAt = this.times.arrivedAt === 0 ? 0 : this.times.take(services.scheduler)
    return tooFast
  }

  /** Publishes and acknowledges a message. Returns false if access rules or plugins have not responded yet. */
  private handle(
    message: Message,
    packetIdentifier: number,
    tooFast: boolean,
    hookResult: HookResult | undefined
  ): boolean {
    const qos = message.qos
    if (qos > 0 && this.refused !== null) return true
    // [MQTT-3.3.4-1] [MQTT5-3.3.4-1] QoS 0 gets no ack, QoS 1 gets PUBACK, QoS 2 gets PUBREC.
    if (qos === 2 && !this.beginsExchange(packetIdentifier)) return true
    const slack = qos === 1 ? this.measureSlack() : noSlack
    // [MQTT-4.3.2-2] [MQTT5-4.3.2-4] [MQTT5-4.3.2-5] With QoS 1, each PUBLISH is a new message, even with the DUP flag.
    const result = tooFast ? aboveRate : this.publish(message, hookResult)
    if (result === later) return false
    if (qos > 0 && (result === unstorable || result.isUndecided) && (this.version !== 5 || this.isOfBridge)) {
      this.refused = message
      this.isUndecided = result !== unstorable
      this.owner.wake()
      return true
    }
    const { journal } = this
    const { wait } = result
    if (qos === 0) {
      wait.pace(journal)
      const isStored = wait.batch !== 0 || (message.retain && result.reasonCode < 0x80)
      if (isStored && journal.admission.isFull) this.awaitRoom()
    } else if (qos === 1) {
      const deferral = wait.defer(
        journal,
        Math.max(slack.slackMillis, this.promptMillis()),
        this.owner,
        slack.delayMillis
      )
      this.sampled ??= deferral
      this.acknowledge(PacketType.Puback, packetIdentifier, result, 0)
    } else this.acknowledgeQos2(packetIdentifier, result)
    return true
  }

  /**
   * A client that waits for its PUBACKs has no slack. But it gains if its subscribers are quicker than the disk. With
   * several messages under way, it shares the fixed cost of a commit, and gains only if the batch is large.
   */
  private promptMillis(): number {
    const { sampled } = this
    if (sampled === null || sampled.isOver) {
      this.hasPromptSubscribers = sampled?.notPrompt === 0
      this.sampled = null
    }
    if (!this.hasPromptSubscribers) return 0
    return this.journal.deferred.promptMillis - (this.gate === null ? 0 : smallCommitMillis)
  }

  private measureSlack(): Slack {
    const { now } = this.services.scheduler
    this.slack?.observe(now, this.gate !== null)
    return this.slack ??= new Patience(this.journal.pacing.delayMillis, now)
  }

  /** `packed`: the packet identifier in the low 16 bits. */
  onPubrel(packed: number): void {
    const packetIdentifier = packed & 0xffff
    const { awaitingPubrel } = this.session
    const known = awaitingPubrel.release(packetIdentifier)
    this.resumption?.onProgress(this.services.scheduler.now)
    if (!known) this.services.counters.acknowledgementMissed(PacketType.Pubrel)
    // [MQTT-4.3.3-2] [MQTT5-4.3.3-11] [MQTT5-4.3.3-12] [MQTT5-4.3.3-13] Every PUBREL gets a PUBCOMP. A client repeats
    // PUBREL if PUBCOMP was lost, and with the reason code 0x92 it would report the publish as failed. So only the
    // PUBREL of a refused message gets 0x92: some clients ignore the reason code of PUBREC.
    if (!known && awaitingPubrel.isRefused(packetIdentifier)) {
      this.repeatsRefused = false
      this.refusals--
      return this.confirm(PacketType.Pubcomp, packetIdentifier, 0, ReasonCode.PacketIdentifierNotFound)
    }
    // From here on the client may use the identifier for a new message. The release has to be on disk before PUBCOMP
    // leaves: otherwise the new message would count as a duplicate after a crash.
    this.confirm(PacketType.Pubcomp, packetIdentifier, known ? awaitingPubrel.changedIn : 0)
  }

  /** The remote broker of a bridge does not know the limits of this broker, and it drops a message that is refused. */
  private get isOfBridge(): boolean {
    return this.owner.reasonAsClient !== undefined
  }

  get holdsAcks(): boolean {
    return this.gate !== null
  }

  /**
   * By default a client may exceed Receive Maximum, as clients of MQTT 3 may. A full AckGate slows it down. The broker
   * must not stop reading until PUBRELs arrive, because these stand behind the PUBLISH packets.
   */
  private get enforcesReceiveMaximum(): boolean {
    return this.version === 5 && this.services.settings.connection.receiveMaximum > 0
  }

  private get maxExchanges(): number {
    const { connection, session } = this.services.settings
    return this.enforcesReceiveMaximum
      ? Math.min(connection.receiveMaximum, session.maxAwaitingPubrel)
      : session.maxAwaitingPubrel
  }

  /**
   * A QoS 2 message is published at its first PUBLISH. Until PUBREL arrives, a repeat with the same identifier
   * is a duplicate: this function acknowledges it and returns false.
   */
  private beginsExchange(packetIdentifier: number): boolean {
    const { awaitingPubrel } = this.session
    const { counters, scheduler, settings } = this.services
    const bound = this.maxExchanges
    const known = awaitingPubrel.digestOf(packetIdentifier)
    if (this.isRepeat(packetIdentifier, known, this.digest, this.dup)) {
      // [MQTT-4.3.3-2] [MQTT5-4.3.3-10] A duplicate is acknowledged again, but not published again.
      counters.messages_duplicate_total++
      this.resumption?.onProgress(scheduler.now)
      if (awaitingPubrel.open < bound && awaitingPubrel.isLeftover(packetIdentifier)) {
        awaitingPubrel.resume(packetIdentifier, this.digest, scheduler.now)
      }
      this.confirm(PacketType.Pubrec, packetIdentifier, this.duplicateBatch)
      return false
    }
    if (known !== undefined) {
      // The client has given the old exchange up, so its PUBREL will never come.
      counters.packet_identifiers_reused_total++
      awaitingPubrel.release(packetIdentifier)
    }
    if (awaitingPubrel.open < bound) return true
    counters.pubrel_timed_out_total += awaitingPubrel.expire(scheduler.now - settings.session.awaitPubrelTimeoutMillis)
    if (awaitingPubrel.open < bound) return true
    // [MQTT5-3.3.4-7] The client has too many unfinished QoS 2 exchanges.
    const setting = this.enforcesReceiveMaximum ? "connection.receive_maximum" : "session.max_awaiting_pubrel"
    throw new ProtocolError(
      ReasonCode.ReceiveMaximumExceeded,
      "MQTT5-3.3.4-7",
      `more QoS 2 messages without PUBREL than ${setting} (${bound})`
    )
  }

  /** `known` is the digest that waits with this identifier. */
  private isRepeat(packetIdentifier: number, known: number | undefined, digest: number, dup: boolean): boolean {
    if (known === undefined) return false
    if (this.resumption !== null && this.session.awaitingPubrel.isLeftover(packetIdentifier)) {
      return this.resumption.isRepeat(packetIdentifier, digest, dup, this.services.scheduler.now)
    }
    return isPlaceholder(known) ? dup : known === digest
  }

  private acknowledgeQos2(packetIdentifier: number, result: PublishResult): void {
    const { awaitingPubrel } = this.session
    let batch = 0
    // [MQTT5-4.3.3-8] [MQTT5-4.3.3-9] The identifier of a refused message is free again.
    if (result.reasonCode < 0x80) {
      awaitingPubrel.add(packetIdentifier, this.digest, this.services.scheduler.now)
      batch = awaitingPubrel.changedIn
    } else if (this.version === 5) this.noteRefusal(packetIdentifier, result)
    this.resumption?.onNewMessage(this.digest)
    this.duplicateBatch = Math.max(this.duplicateBatch, batch, result.wait.batch)
    this.acknowledge(PacketType.Pubrec, packetIdentifier, result, batch)
  }

  private noteRefusal(packetIdentifier: number, result: PublishResult): void {
    const { owner, services: { log, settings }, session: { awaitingPubrel } } = this
    this.repeatsRefused ||= this.dup || (this.refusals === 0 && awaitingPubrel.isRefused(packetIdentifier))
    awaitingPubrel.refuse(packetIdentifier)
    if (++this.refusals !== announcedReceiveMaximum(settings.connection)) return
    // A full or failing store refuses the messages of every client, and has its own alert.
    if (result === unstorable) return
    const reason = `as many QoS 2 messages refused as Receive Maximum allows at a time (${this.refusals})`
    log.history.record(owner.sessionId, { event: "publish_denied", reason, advice: leakedWindowAdvice })
  }

  /** Acknowledges a message without delivering it, for example because it is a copy of an earlier one. */
  private skip(qos: number, packetIdentifier: number): void {
    this.count(qos)
    if (qos === 0 || this.refused !== null) return
    if (qos === 2) this.session.awaitingPubrel.forgetRefusal(packetIdentifier)
    this.confirm(qos === 1 ? PacketType.Puback : PacketType.Pubrec, packetIdentifier, this.journal.barrier())
  }

  private count(qos: number): void {
    const { counters } = this.services
    this.messagesReceived++
    if (qos === 0) counters.messages_received_qos0_total++
    else if (qos === 1) counters.messages_received_qos1_total++
    else counters.messages_received_qos2_total++
  }

  /** Returns true if the message is refused. Throws if the limit ends the connection. */
  private isTooFast(rate: PublishRate, { qos }: Message, size: number): boolean {
    if (rate.charge(size, this.services.scheduler.now) === "read") return false
    const { counters } = this.services
    counters.messages_rate_refused_total++
    counters.messages_refused_total++
    counters.quota_exceeded_total++
    // In MQTT 3, PUBACK and PUBREC have no reason code.
    if (this.limits.whenExceeded === "refuse" && (this.version === 5 || qos === 0)) return true
    throw new ProtocolError(
      ReasonCode.QuotaExceeded,
      "limits.when_exceeded",
      "publishes faster than its limit in [limits]"
    )
  }

  /** Returns true if the message is refused. Throws if an acknowledgement of MQTT 3 would hide that. */
  private isAboveQuota(message: Message): boolean {
    const { qos } = message
    const { ownerRates, scheduler } = this.services
    // A repeated QoS 2 message was counted before.
    if (qos === 2) {
      const { packetIdentifier } = this.decoder
      const known = this.session.awaitingPubrel.digestOf(packetIdentifier)
      if (this.isRepeat(packetIdentifier, known, this.digest, this.dup)) return false
    }
    const bytes = unmountedSize(this.mountpoint, message)
    const excess = ownerRates.take(this.session.owner, this.origin.clientId, 1, bytes, scheduler.now)
    if (excess === undefined) return false
    if (this.version === 5 || qos === 0) return true
    const { quota, setting } = excess
    throw new ProtocolError(ReasonCode.QuotaExceeded, `quotas.${quota}`, `publishes faster than ${setting} allows`)
  }

  private publish(message: Message, hookResult: HookResult | undefined): PublishResult {
    const result = this.services.publish(message, this, hookResult)
    if (result === later) return later
    if (result.denied !== undefined) this.deny(message, result.denied)
    else {
      const { arrivedAt, origin: { tenant }, services: { observers, scheduler }, times } = this
      if (tenant !== undefined && result.reasonCode < 0x80) {
        this.services.ledger.traffic.received(tenant, message.payloadLength, unmountedSize(this.mountpoint, message))
      }
      if (arrivedAt !== 0) times.published(arrivedAt, scheduler)
      observers.published?.(message, result.receivers, scheduler)
    }
    return result
  }

  /** Throws if `authorization.deny_action` ends the connection. */
  private deny({ qos, topic }: Message, { by, sourceFailed }: Decision): void {
    const { counters, log, settings } = this.services
    counters.messages_denied_total++
    const asked = unmountedTopic(this.mountpoint, topic)
    log.warning("message denied", {
      client_id: this.owner.sessionId,
      user_name: this.owner.subject.userName,
      topic: asked,
      by
    }, accessDenied)
    log.history.record(this.owner.sessionId, { event: "publish_denied", topic: asked, by })
    // The remote broker of a bridge sends this message again.
    if (this.isOfBridge && sourceFailed === true && qos > 0) return
    if (this.owner.onDenied !== undefined) return this.owner.onDenied()
    if (settings.authorization.denyAction === "ignore") return
    throw new ProtocolError(ReasonCode.NotAuthorized, "authorization.deny_action", "not authorized to publish this")
  }

  /**
   * True while the broker reads nothing from the client: too many acks wait, the store has no room, or the client
   * publishes too fast.
   */
  get isFull(): boolean {
    return (this.gate !== null && this.gate.isFull) || this.awaitsRoom || (this.rate !== null && this.slowed)
  }

  /** True while the broker reads nothing from the client because it has published too fast. */
  get slowed(): boolean {
    return this.rate !== null && this.rate.slowed(this.services.scheduler.now)
  }

  /**
   * Sends the acks whose batches are committed. Returns false if the client has to be disconnected, because the
   * store fails and no refusal is possible: MQTT 3 has none, and a message that cannot be withdrawn may still arrive.
   */
  release(): boolean {
    const { gate } = this
    if (this.refused !== null) return false
    if (this.awaitsRoom) this.awaitRoom()
    if (gate === null) return true
    if (this.journal.failing !== null && !this.refuseHeld(gate)) return false
    this.sendReady(gate)
    return true
  }

  /**
   * The connection is about to close. Sends the acks that are safe by now, and returns true while others may still
   * become so. A client repeats what has no ack, and without its session that would be delivered again.
   */
  drain(): boolean {
    if (this.gate !== null) this.sendReady(this.gate)
    if (this.gate !== null) this.journal.pacing.hurry()
    return this.gate !== null && this.journal.failing === null && !this.awaitsLease
  }

  private sendReady(gate: AckGate): void {
    gate.release((type, packetIdentifier, reasonCode, arrivedAt) => {
      this.write(type, packetIdentifier, reasonCode)
      if (arrivedAt !== 0) this.times.onAck(arrivedAt)
      if (type !== PacketType.Puback) this.resumption?.onProgress(this.services.scheduler.now)
    }, this.awaitsLease)
    if (gate.isEmpty) this.gate = null
  }

  /**
   * A message with QoS 0 that is retained or kept in a stream has no acknowledgement that could wait. Instead, the
   * broker reads nothing from its client until the store has room. If the store fails, the broker reads on.
   */
  private awaitRoom(): void {
    const waits = this.journal.admission.pausesPublishers
    if (waits && !this.awaitsRoom) this.services.counters.connections_held_total++
    this.awaitsRoom = waits
    if (waits) this.journal.wait(this.owner)
  }

  private refuseHeld(gate: AckGate): boolean {
    if (this.version !== 5 || this.isOfBridge) return !gate.waitsForStore
    // [MQTT5-4.3.3-9] The identifier of a refused message is free again.
    return gate.refuse(ReasonCode.QuotaExceeded, this.isDurable, (one) => this.session.awaitingPubrel.refuse(one))
  }

  /** Sends PUBACK or PUBREC, at once or when the wait of its message is over and `batch` is committed. */
  private acknowledge(type: AckType, packetIdentifier: number, result: PublishResult, batch: number): void {
    const { reasonCode, wait } = result
    if (reasonCode >= 0x80 && (this.version !== 5 || this.isOfBridge)) this.reportUntold(result)
    const { arrivedAt } = this
    if (this.isFree(wait, batch)) {
      if (arrivedAt !== 0) this.times.onAck(arrivedAt)
      return this.write(type, packetIdentifier, reasonCode)
    }
    const ack = new WaitingAck(type, packetIdentifier, reasonCode, wait, batch)
    ack.arrivedAt = arrivedAt
    this.hold(ack)
    if (result === unstorable && this.isStoreClosed && this.gate !== null) this.gate.lastRefusal = ack
  }

  /** The acknowledgement hides a refusal. What a plugin has decided, and the denial of a stranger, raise no alert. */
  private reportUntold(result: PublishResult): void {
    // A bridge reports the other refusals itself.
    const reason = result === aboveRate
      ? "their publisher was above its rate"
      : result.denied !== undefined && !isStranger(this.owner.subject)
      ? `an access rule denied them (${result.denied.by})`
      : result.reasonCode === ReasonCode.TopicNameInvalid && !this.isOfBridge
      ? "their topic could not be rewritten or delayed"
      : result === payloadInvalid && !this.isOfBridge
      ? "their payload did not have its declared format"
      : undefined
    if (reason !== undefined) {
      this.services.log.alerts.reportOfClient(refusedUntold, this.owner.sessionId, reason)
    }
  }

  /** Sends an acknowledgement, at once or when the store has committed `batch`. */
  private confirm(
    type: AckType,
    packetIdentifier: number,
    batch: number,
    reasonCode: number = ReasonCode.Success
  ): void {
    if (this.isFree(noWait, batch)) this.write(type, packetIdentifier, reasonCode)
    else this.hold(new WaitingAck(type, packetIdentifier, reasonCode, noWait, batch))
  }

  /** True if an ack may leave at once: it has nothing to wait for, and no earlier ack waits. */
  private isFree(wait: AckWait, batch: number): boolean {
    const { committed } = this.journal
    return this.gate === null && batch <= committed && wait.isOver(committed) && !this.awaitsLease
  }

  /** Another node may have this client's session by now. */
  private get awaitsLease(): boolean {
    return this.journal.lease.hasLapsed && this.isDurable
  }

  /** True while the store takes no messages, or the queue that has refused one is still full. */
  get isStoreClosed(): boolean {
    const { journal, refused, services: { router } } = this
    return !journal.admission.takesMessages || (refused !== null && router.fullReceiverOf(refused) !== undefined)
  }

  private hold(ack: WaitingAck): void {
    this.gate ??= new AckGate(this.journal, this.owner, this.services.settings.store.maxHeldAnswers)
    this.gate.hold(ack)
    // An ack that needs no commit itself still waits behind the paced ones.
    if (this.gate.lastBatch === this.journal.batch) {
      this.journal.pacing.hurry(ack.type === PacketType.Puback && !this.gate.isFull ? this.slack?.delayMillis : 0)
    }
    if (this.awaitsLease) this.owner.wake()
    if (!this.heldUp && this.gate.isFull) this.services.counters.connections_held_total++
    this.heldUp = this.gate.isFull
  }

  private write(type: AckType, packetIdentifier: number, reasonCode: number): void {
    this.services.counters.packetSent(type)
    const output = this.outlet.arena.output
    output.reserve(8)
    const start = output.position
    const reason = reasonCode === 0 ? 0 : this.owner.reasonAsClient?.(reasonCode) ?? reasonCode
    writeAcknowledgement(output, type, packetIdentifier, reason, this.version)
    this.outlet.append(output.buffer, start, output.position)
  }
}
