// One connection to the remote broker of a bridge: CONNECT, the subscriptions at the remote broker, and then packets in
// both directions. The remote broker sees it as a client, and the session of the bridge sees it as its connection. So
// the session writes its messages straight to the remote broker's socket, and messages of the remote broker enter the
// broker as those of clients do. The remote broker's messages are acknowledged like those of clients. Packets are
// handled in their order.
import type { Timed, Timer } from "../../base/otp/TimerWheel.ts"
import { hostPort } from "../../base/platform/hostPort.ts"
import {
  type OtherProtocol,
  otherProtocol,
  portExpects,
  schemeAdvice
} from "../../base/platform/outbound/otherProtocol.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import type { Incoming, Publisher } from "../../broker/connection/publish/Incoming.ts"
import type { OtherResult } from "../../broker/connection/RuleAsking.ts"
import { takeFrames } from "../../broker/connection/takeFrames.ts"
import { type ConsumerParts, type RefusedFilter, SessionClient } from "../../broker/consumer/SessionClient.ts"
import { BridgeSession } from "../../broker/session/bridges/BridgeSession.ts"
import type { InflightEntry } from "../../broker/session/outgoing/InflightWindow.ts"
import { OutgoingAliases } from "../../broker/session/outgoing/OutgoingAliases.ts"
import { smallestSlice } from "../../broker/session/outgoing/SliceQueue.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { decodeAcknowledgement } from "../../mqtt/acknowledgement.ts"
import { decodeConnack, type ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import { disconnectReasons } from "../../mqtt/decodeControl.ts"
import { encodeDisconnect, pingreq } from "../../mqtt/encodeClient.ts"
import type { Message } from "../../mqtt/Message.ts"
import { noMaximumPacketSize, PacketType } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { bridgeLimited } from "./alerts.ts"
import type { BridgeTally } from "./BridgeTally.ts"
import type { BridgeTranslation } from "./BridgeTranslation.ts"
import { LinkProgress } from "./LinkProgress.ts"
import { PacedOutlet } from "./PacedOutlet.ts"
import { type InputParts, RemoteInput } from "./RemoteInput.ts"
import { connectPacket, statusPacket } from "./remoteLogin.ts"
import { RemoteSubscriptions, type WantedSubscriptions } from "./RemoteSubscriptions.ts"
import type { RemoteLimits } from "./settings/remoteLimits.ts"
import { CatchUp, type CatchUpParts } from "./states/CatchUp.ts"

export interface RemoteParts extends ConsumerParts, InputParts, WantedSubscriptions, Omit<CatchUpParts, "filters"> {
  readonly core: Parts<"arena" | "counters" | "log" | "memory" | "scheduler" | "wheel">
  readonly translation: BridgeTranslation
  readonly tally: BridgeTally
  /** Undefined for the connection to a former session, which only fetches its queue. */
  readonly index: number | undefined
  readonly connectTimeoutMillis: number
  readonly answerTimeoutMillis: number
  /** The number of connections before this one that have ended in silence. */
  readonly timeouts: number
  /** The remote broker gets one message at a time, because one of them may end the connection. */
  readonly isCautious: boolean
}

export interface RemoteEnding {
  /** For the log and the status. */
  readonly reason: string
  readonly reasonCode?: number | undefined
  /** True if the remote broker or the network has caused the end. The next attempt then comes after a back-off. */
  readonly isByRemote: boolean
  /** True if a message may have caused the end. False after a time-out, and after a long transfer. */
  readonly mayBlameMessage: boolean
  readonly step: "connack" | "session" | "connected"
}

export interface RemoteOwner {
  connectionReady(connection: RemoteConnection): void
  connectionEnded(connection: RemoteConnection, ending: RemoteEnding): void
}

const Phase = { AwaitingConnack: 0, Opening: 1, Connected: 2, Waiting: 3, Closed: 4 } as const
type Phase = (typeof Phase)[keyof typeof Phase]

/** A remote broker that does not close its half of the connection is cut off after this time, in ms. */
const lingerMillis = 2_000
/** The time that a remote broker may need to publish a will, in ms. */
const lateWillMillis = 5_000

/** A remote broker that refuses a message closes the connection this soon. A later end may be a break of the link. */
const refusalMillis = 10_000

/** A connection that ends within an incoming packet of this size may have failed because of that packet. */
const largePacketBytes = 16 * 1024

/** [MQTT-7.0.0-1] The broker is a client of the remote broker. */
export class RemoteConnection extends SessionClient implements Publisher, Timed {
  limits: ReceivedConnack | undefined = undefined
  /** The time from a PINGREQ or a message to the response of the remote broker, in ms. */
  roundTripMillis: number | undefined = undefined
  /** Messages that the remote broker has acknowledged on this connection. */
  acknowledged = 0
  /** True once a large packet has arrived completely. */
  hasReceivedLarge = false
  /** True if the connection has ended because the link made no progress. */
  hasTimedOut = false
  /** True if the connection has ended while a message waited for its acknowledgement. */
  hasLeftMessage = false
  override translation: BridgeTranslation
  protected override readonly parts: RemoteParts
  private readonly socket: TcpSocket
  private readonly owner: RemoteOwner
  private readonly input: RemoteInput
  /** The store takes no messages. Those of the remote get no ack, so it sends them again on the next connection. */
  private isDeferring = false
  /** The protocol of the first bytes that have arrived. */
  private spoken: OtherProtocol | "MQTT" | undefined = undefined
  private phase: Phase = Phase.AwaitingConnack
  private incoming: Incoming | null = null
  private timer: Timer<Timed> | undefined
  private readonly begunAt: number
  private readonly progress: LinkProgress
  private nextPingAt = Infinity
  private pingMillis = Infinity
  private readonly paced: PacedOutlet | undefined
  /** The remote broker takes no more messages until then. */
  private pausedUntil = Infinity
  private drained = false
  private socketGone = false
  private readonly subscriptions: RemoteSubscriptions
  private catchUp: CatchUp | undefined
  /** When the status is published again, the latest time first. */
  private statusDueAt: Array<number> = []

  constructor(socket: TcpSocket, parts: RemoteParts, owner: RemoteOwner) {
    const { answerTimeoutMillis, core, login, remoteLimits, timeouts, zone } = parts
    // A message that is too large is skipped, but a PINGRESP still waits behind it.
    const progress = new LinkProgress(socket, { answerTimeoutMillis, timeouts, maximumPacketSize: noMaximumPacketSize })
    socket.limitUnsent?.(smallestSlice)
    const paced = remoteLimits.maxPublishRate === Infinity
      ? undefined
      : new PacedOutlet(progress, core, zone.settings.connection.writeHighWatermarkBytes, remoteLimits, (until) =>
        this.pauseUntil(until))
    super("bridge connection", paced ?? zone.outlet(progress), parts)
    this.paced = paced
    this.progress = progress
    this.parts = parts
    this.socket = socket
    this.owner = owner
    this.version = login.version
    this.subscriptions = new RemoteSubscriptions(parts, login.version)
    this.translation = parts.translation
    this.input = new RemoteInput(socket, parts)
    this.begunAt = core.scheduler.refresh()
    this.outlet.appendBytes(connectPacket(login))
    this.setTimer(this.begunAt + parts.connectTimeoutMillis)
  }

  get remoteAddress(): string {
    return hostPort(this.socket.remoteAddress, this.socket.remotePort)
  }

  get isAccepted(): boolean {
    return this.accepting
  }

  get isCautious(): boolean {
    return this.parts.isCautious
  }

  /** True while bytes wait for the link, or a large packet is arriving. */
  get isTransferring(): boolean {
    return this.outlet.unsentBytes > 0 || this.isReceivingLarge
  }

  get isReceivingLarge(): boolean {
    return this.input.reader.pendingBytes >= largePacketBytes
  }

  /** Since when a message waits for its acknowledgement while nothing leaves. Infinity: no message waits. */
  get unacknowledgedSince(): number {
    return Math.max(this.oldestSentAt, this.progress.sentAt)
  }

  // --- the mailbox -------------------------------------------------------------------------------------------------

  onChunk(chunk: Buffer): void {
    if (this.phase === Phase.Closed) return
    this.spoken ??= otherProtocol(chunk) ?? "MQTT"
    this.input.chunks.push(chunk)
    this.progress.onBytes(chunk.length, this.isReceivingLarge, this.scheduler.refresh())
    this.wake()
  }

  onDrain(): void {
    this.drained = true
    this.wake()
  }

  onSocketClosed(): void {
    this.socketGone = true
    this.wake()
  }

  onTimer(): void {
    if (this.phase === Phase.Closed) this.socket.destroy()
    this.wake()
  }

  // --- one turn ----------------------------------------------------------------------------------------------------

  protected receive(): void {
    if (this.phase === Phase.Closed) {
      if (this.socketGone) this.stop()
      return
    }
    if (this.spoken !== "MQTT" && this.spoken !== undefined) {
      return this.endedByRemote(`${portExpects[this.spoken]}. ${schemeAdvice[this.spoken]}`)
    }
    if (this.drained) {
      this.drained = false
      this.progress.sentAt = this.scheduler.now
      this.outlet.drained()
      this.session?.wake()
    }
    if (this.isHeld || this.isBusy) this.progress.onHeard(this.scheduler.now)
    let isAllRead: boolean
    try {
      this.takeEvents()
      if (this.incoming?.isUndecided === true) {
        // The remote broker sends the message again after the back-off.
        const reason = "a source of access rules or a plugin has no result for a message"
        return this.reject(reason, ReasonCode.ImplementationSpecificError)
      }
      if (!this.isDeferring && this.incoming?.release() === false) this.defer()
      isAllRead = takeFrames(this, this.scheduler)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      return this.reject(`the remote broker sent a packet that is not valid: ${error.message}`, error.reasonCode)
    }
    // `takeEvents` and `takeFrames` may have ended the connection.
    if (this.isOver) return
    if (this.socketGone && isAllRead && !this.isBusy) {
      return this.endedByRemote("the remote broker closed the connection")
    }
    if (this.input.breach !== undefined && !this.isBusy && this.incoming?.holdsAcks !== true) {
      return this.reject(this.input.breach, ReasonCode.PacketTooLarge)
    }
    // The messages before the refused one get their acks first. Otherwise the remote broker would repeat them.
    if (this.isDeferring && this.incoming?.drain() !== true && this.incoming?.isStoreClosed !== true) {
      return this.disconnect("the store takes messages again")
    }
    if (this.timer?.active === false) this.onDeadline(this.scheduler.now)
    if (this.accepting) this.catchUp?.run()
  }

  private get isOver(): boolean {
    return this.phase === Phase.Closed
  }

  /** No packet is handled while the session is being opened or the access rules have to respond. */
  private get isBusy(): boolean {
    return this.phase === Phase.Opening || this.phase === Phase.Waiting
  }

  /** Backpressure: true while the bridge reads nothing from the remote broker. */
  private get isHeld(): boolean {
    return (!this.isDeferring && this.incoming?.isFull === true) || this.session?.isBehind === true
  }

  get takesFrames(): boolean {
    const takesResponses = this.outlet.takesResponses || this.paced?.isPaused === true
    return !this.isOver && !this.isBusy && (this.socketGone || (takesResponses && !this.isHeld))
  }

  /** Part of `FrameSource`. */
  nextFrame(): boolean {
    return this.input.next()
  }

  /** A refusal would make the remote broker drop its message. The connection stays, so that our queue can shrink. */
  private defer(): void {
    this.isDeferring = true
    this.setTimer(this.nextCheckAt)
    this.parts.core.log.warning("bridge: the store takes no messages, so those of the remote broker wait there", {
      client_id: this.clientId
    }, raisedBeside)
  }

  /** A message with QoS 0 does not come again, but it must not overtake those that do. */
  private passOver(message: Message): void {
    if (message.qos === 0) this.parts.tally.dropIncoming("refused", message, "the store takes no messages")
  }

  /** Part of `FrameSource`. */
  onFrame(): void {
    const type = this.input.reader.header >> 4
    if (this.phase === Phase.AwaitingConnack) {
      if (type === PacketType.Connack) return this.onConnack(decodeConnack(this.input.reader, this.version))
      return this.reject("the remote broker responded to CONNECT with another packet", ReasonCode.ProtocolError)
    }
    switch (type) {
      case PacketType.Publish:
        if (this.input.reader.end - this.input.reader.start >= largePacketBytes) this.hasReceivedLarge = true
        if (!this.isDeferring) this.publishing.onPublish(this.input.reader)
        else this.passOver(this.publishing.passOver(this.input.reader))
        return
      case PacketType.Puback:
      case PacketType.Pubrec:
      case PacketType.Pubcomp:
        return this.onAcknowledgement(type, decodeAcknowledgement(this.input.reader, this.version))
      case PacketType.Pubrel:
        return this.publishing.onPubrel(decodeAcknowledgement(this.input.reader, this.version))
      case PacketType.Suback:
        return this.warnOf(this.subscriptions.onSuback(this.input.reader))
      case PacketType.Unsuback:
        return this.subscriptions.onUnsuback(this.input.reader)
      case PacketType.Pingresp:
        return this.onPingresp()
      case PacketType.Disconnect: {
        const { bodyStart, buffer, end } = this.input.reader
        const code = end > bodyStart ? buffer[bodyStart] ?? 0 : 0
        return this.endedByRemote(`the remote broker ended the connection: ${reasonName(code)}`, code)
      }
      default:
        throw new ProtocolError(ReasonCode.ProtocolError, "MQTT5-2.1.2", `a packet of type ${type}`)
    }
  }

  private onPingresp(): void {
    const now = this.scheduler.refresh()
    const pingedAt = this.progress.onPingresp(this.oldestSentAt, now)
    if (pingedAt !== undefined) this.roundTripMillis = now - pingedAt
    this.catchUp?.onPingresp()
    if (!this.accepting) this.accept()
  }

  private get publishing(): Incoming {
    const { session } = this
    if (session === null) throw new ProtocolError(ReasonCode.ProtocolError, "MQTT-3.3.1", "a PUBLISH too early")
    if (this.incoming !== null) return this.incoming
    // The translation checks the topics, and a remote broker that is too fast has to wait. So no message ends the
    // connection.
    const publishLimits = { maximumTopicAlias: this.parts.login.topicAliasMaximum, maximumTopicLevels: Infinity }
    const { zone } = this.parts
    const limits = { ...zone.settings.limits, whenExceeded: "slow" } as const
    // Mosquitto 2.0.11 exceeds Receive Maximum when it resumes a session, and would do so on each new connection.
    const { connection, session: { maxAwaitingPubrel } } = zone.settings
    const settings = { ...zone.settings, connection: { ...connection, receiveMaximum: maxAwaitingPubrel } }
    return this.incoming = zone.with({ publishLimits, settings }).incoming(session, this, limits)
  }

  /** Part of `FrameSource`. */
  awaitResults(next: () => void, other: OtherResult): void {
    this.phase = Phase.Waiting
    this.asking.wait(() => {
      if (this.isOver) return
      this.phase = Phase.Connected
      next()
    }, other)
  }

  /** Part of `Publisher`. The connection stays open, because the remote would send the same message on the next one. */
  onDenied(): void {}

  /** Part of `Publisher`. */
  reasonAsClient(reasonCode: number): number {
    return ackReason(reasonCode, this.parts.remoteLimits)
  }

  /** The remote broker may refuse a message for good. The bridge drops it, so that it does not block the others. */
  private onAcknowledgement(type: number, packed: number): void {
    const reasonCode = packed >>> 16
    if (reasonCode >= 0x80 && type !== PacketType.Pubcomp) {
      const reason = `the remote broker refuses it: ${reasonName(reasonCode)}`
      if (transientReasons.has(reasonCode)) return this.endedByRemote(reason, reasonCode)
      this.parts.tally.drop(
        "refused",
        { topic: this.exchangeOf(packed & 0xffff)?.message?.topic ?? "", qos: 1 },
        reason
      )
    }
    this.acknowledged++
    this.progress.sentAt = this.scheduler.now
    if (type !== PacketType.Pubcomp && this.parts.tally.measures(this.scheduler.now)) this.measure(packed & 0xffff)
    this.session?.acknowledge(packed | type << 24)
  }

  private measure(packetIdentifier: number): void {
    const exchange = this.exchangeOf(packetIdentifier)
    if (exchange === undefined || !exchange.sent) return
    this.roundTripMillis = this.scheduler.refresh() - exchange.sentAt
    this.parts.tally.ackTimes.record(this.roundTripMillis)
  }

  private exchangeOf(packetIdentifier: number): InflightEntry | undefined {
    return this.present?.details.outgoing?.inflight.get(packetIdentifier)
  }

  // --- CONNACK and the session -------------------------------------------------------------------------------------

  private onConnack(connack: ReceivedConnack): void {
    const { login, translation } = this.parts
    if (connack.reasonCode !== ReasonCode.Success) {
      const more = connack.reasonString === "" ? "" : ` (${connack.reasonString})`
      return this.endedByRemote(
        `the remote broker refuses the connection: ${reasonName(connack.reasonCode)}${more}`,
        connack.reasonCode
      )
    }
    this.limits = connack
    const { isCautious, remoteLimits } = this.parts
    this.receiveMaximum = isCautious ? 1 : Math.min(connack.receiveMaximum, remoteLimits.maxUnacknowledged)
    this.maximumPacketSize = Math.min(connack.maximumPacketSize, remoteLimits.maxPacketBytes)
    // [MQTT5-3.2.2-5] A new session uses the packet identifiers of the old one again, and these are not duplicates.
    if (!connack.sessionPresent) this.present?.awaitingPubrel.clear()
    translation.limitTo(connack)
    this.aliases = OutgoingAliases.within(connack.topicAliasMaximum, this.parts.zone.settings.connection)
    this.keepAliveSeconds = connack.serverKeepAlive ?? login.keepAliveSeconds
    this.pingMillis = this.keepAliveSeconds === 0 ? Infinity : this.keepAliveSeconds * 500
    this.phase = Phase.Opening
    this.openSession()
  }

  protected ready(refused: ReadonlyArray<RefusedFilter>): void {
    const { clientId, parts: { core } } = this
    for (const { reasonCode, topicFilter } of refused) {
      core.log.warning("bridge: this broker refuses a topic", {
        client_id: clientId,
        topic_filter: topicFilter,
        reason: reasonName(reasonCode)
      }, bridgeLimited)
    }
    const { limits: connack } = this
    if (this.phase !== Phase.Opening || connack === undefined) return
    this.phase = Phase.Connected
    for (const packet of this.subscriptions.requests(connack)) this.outlet.appendBytes(packet)
    this.warnOf(this.subscriptions.unsupported(connack))
    const session = this.present
    if (session instanceof BridgeSession && this.parts.index !== undefined) this.beginCatchUp(session, connack)
    // A message that may have ended earlier connections is sent only after this connection has proved to work.
    // Otherwise the message would be blamed for a network failure.
    if (this.parts.isCautious) this.ping()
    else this.accept()
    this.setTimer(this.nextCheckAt)
    this.wake()
  }

  private beginCatchUp(session: BridgeSession, offer: ReceivedConnack): void {
    const { outlet, parts, subscriptions } = this
    this.catchUp = this.translation.catchUp = new CatchUp(parts, {
      session,
      subscriptions,
      offer,
      send: (packets) => {
        for (const packet of packets) outlet.appendBytes(packet)
      },
      ping: () => this.ping(),
      holdsAcks: () => this.incoming?.holdsAcks === true || this.isDeferring,
      wake: () => this.wake()
    }, subscriptions.isReplaying)
  }

  /** From now on the session sends its messages. */
  private accept(): void {
    this.accepting = true
    this.connectedAt = this.scheduler.now
    this.nextPingAt = this.connectedAt + this.pingMillis
    this.session?.wake()
    this.tellStatus(true)
    // The will of the last connection may come late: from another node of a cluster, or when its keep alive runs out.
    this.statusDueAt = [4 * this.pingMillis, 0].map((wait) => this.connectedAt + wait + lateWillMillis)
    this.owner.connectionReady(this)
  }

  /** Publishes the status of the bridge at the remote broker. If the connection breaks, the will does this. */
  tellStatus(isConnected: boolean): void {
    const { login: { version, will }, tally } = this.parts
    if (will === undefined) return
    // [MQTT5-3.2.2-14] [MQTT5-3.2.2-15]
    const packet = statusPacket(will.topic, isConnected, { version, retain: this.translation.sendsRetain })
    if (packet.length <= this.maximumPacketSize) this.outlet.append(packet, 0, packet.length)
    else {tally.drop(
        "too_large",
        { topic: will.topic, qos: 0 },
        "its topic is too long for the packets of the remote broker"
      )}
  }

  protected lost(reason: string): void {
    this.disconnect(reason)
  }

  private warnOf(refused: ReadonlyArray<RefusedFilter>): void {
    for (const { reasonCode, topicFilter } of refused) {
      const reason = reasonCode < 0x80 ? `QoS ${reasonCode}` : reasonName(reasonCode)
      const fields = { client_id: this.clientId, topic_filter: topicFilter, reason }
      if (reasonCode < 0x80) {
        this.parts.tally.warnOnce("bridge: the remote broker grants a subscription with a lower QoS", fields)
      } else this.parts.core.log.warning("bridge: the remote broker refuses a subscription", fields, bridgeLimited)
    }
  }

  // --- time --------------------------------------------------------------------------------------------------------

  private setTimer(time: number): void {
    const deadline = this.accepting && !this.isOver ? Math.min(time, this.statusDueAt.at(-1) ?? Infinity) : time
    if (this.timer !== undefined) this.parts.core.wheel.cancel(this.timer)
    // Nothing tells a deferring bridge that there is room again, so it looks once a second.
    const latest = this.isDeferring ? this.scheduler.now + 1_000 : Infinity
    this.timer = this.parts.core.wheel.schedule(Math.min(deadline, latest), this)
  }

  private pauseUntil(time: number): void {
    this.pausedUntil = time
    this.setTimer(time)
  }

  private get nextCheckAt(): number {
    return Math.min(this.nextPingAt, this.pausedUntil, this.scheduler.now + this.parts.answerTimeoutMillis / 4)
  }

  private onDeadline(now: number): void {
    if (this.phase !== Phase.Connected && this.phase !== Phase.Waiting) {
      return this.endedByRemote(
        this.phase === Phase.AwaitingConnack
          ? "the remote broker does not respond to CONNECT"
          : "the session was not there in time"
      )
    }
    if (now >= this.pausedUntil) {
      this.pausedUntil = Infinity
      this.paced?.resume()
      this.session?.wake()
    }
    this.checkProgress(now)
    if (this.isOver) return
    if (now >= (this.statusDueAt.at(-1) ?? Infinity)) {
      this.statusDueAt.pop()
      this.tellStatus(true)
    }
    if (now >= this.nextPingAt) {
      this.nextPingAt = now + this.pingMillis
      // During a long download, the remote broker gets nothing else that keeps the connection alive.
      if (!this.progress.awaitsPingresp || this.outlet.unsentBytes === 0) this.ping()
    }
    this.setTimer(this.nextCheckAt)
  }

  private checkProgress(now: number): void {
    const { oldestSentAt, progress } = this
    if (progress.isSilent(oldestSentAt, now)) {
      this.hasTimedOut = true
      return this.endedByRemote("the remote broker does not respond any more (answer_timeout)")
    }
    // The session may not have seen an acknowledgement that has come in this turn.
    if (progress.sentAt < now && progress.isUnacknowledged(oldestSentAt)) {
      return this.endedByRemote("the remote broker did not acknowledge a message in time (answer_timeout)")
    }
    if (progress.wantsProof(oldestSentAt, now)) this.ping()
  }

  private ping(): void {
    this.progress.onPing(this.scheduler.now)
    this.outlet.appendBytes(pingreq)
    this.catchUp?.onPing()
  }

  /** When this connection has sent the oldest message that is still unacknowledged. Infinity: there is none. */
  private get oldestSentAt(): number {
    const inflight = this.accepting ? this.present?.details.outgoing?.inflight : undefined
    let oldest = Infinity
    for (const { sent, sentAt, written } of inflight?.unordered() ?? []) {
      if (sent && written && sentAt < oldest) oldest = sentAt
    }
    return oldest
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  disconnect(reason: string): void {
    this.finish({ reason, isByRemote: false, mayBlameMessage: false, step: this.step })
  }

  /** The broker ends the connection because the remote broker has broken the protocol. */
  private reject(reason: string, reasonCode: number): void {
    this.finish({ reason, isByRemote: true, mayBlameMessage: false, step: this.step }, disconnectReason(reasonCode))
  }

  private endedByRemote(reason: string, reasonCode?: number): void {
    const mayBlameMessage = reasonCode === undefined
      ? this.socketGone && this.scheduler.now - this.oldestSentAt < refusalMillis
      : blamingReasons.has(reasonCode)
    this.finish({ reason, reasonCode, isByRemote: true, mayBlameMessage, step: this.step })
  }

  private get step(): RemoteEnding["step"] {
    return this.accepting ? "connected" : this.phase === Phase.AwaitingConnack ? "connack" : "session"
  }

  private finish(ending: RemoteEnding, reasonCode: number = ReasonCode.NormalDisconnection): void {
    if (this.isOver) return
    const wasAccepted = this.limits !== undefined
    this.hasLeftMessage = this.oldestSentAt < Infinity
    this.phase = Phase.Closed
    if (!this.socketGone) {
      if (this.accepting) this.tellStatus(false)
      if (wasAccepted) this.outlet.appendBytes(encodeDisconnect(this.version, reasonCode, []))
      this.outlet.flushAll()
      this.input.chunks.discard()
      this.socket.end()
      this.setTimer(this.scheduler.now + lingerMillis)
    }
    this.catchUp?.close()
    this.detach()
    this.owner.connectionEnded(this, ending)
    this.wakeLast()
  }

  protected override closed(): void {
    const crashed = !this.isOver
    this.phase = Phase.Closed
    super.closed()
    this.incoming?.close()
    if (this.timer !== undefined) this.parts.core.wheel.cancel(this.timer)
    if (!this.socketGone) this.socket.destroy()
    if (!crashed) return
    this.catchUp?.close()
    this.owner.connectionEnded(this, {
      reason: "an error in the broker",
      isByRemote: false,
      mayBlameMessage: false,
      step: "connected"
    })
  }
}

// --- reason codes ----------------------------------------------------------------------------------------------------
// The bridge is a client, and MQTT 5 keeps some codes for servers.

/** A DISCONNECT of the remote broker with one of these reasons may be about a message. */
const blamingReasons: ReadonlySet<number> = new Set([
  ReasonCode.UnspecifiedError,
  ReasonCode.MalformedPacket,
  ReasonCode.ProtocolError,
  ReasonCode.ImplementationSpecificError,
  ReasonCode.NotAuthorized,
  ReasonCode.TopicNameInvalid,
  ReasonCode.PacketTooLarge,
  ReasonCode.PayloadFormatInvalid,
  ReasonCode.RetainNotSupported,
  ReasonCode.QoSNotSupported
])

/** These reasons of the remote broker are temporary, so the message is sent again on a later connection. */
const transientReasons: ReadonlySet<number> = new Set([
  ReasonCode.QuotaExceeded,
  ReasonCode.ServerBusy,
  ReasonCode.ServerUnavailable,
  ReasonCode.MessageRateTooHigh
])

/** [MQTT5-3.14.2-1] Returns a reason that a client may give in DISCONNECT. */
const disconnectReason = (reasonCode: number): number =>
  disconnectReasons.includes(reasonCode) ? reasonCode : ReasonCode.ImplementationSpecificError

/**
 * [MQTT5-3.4.2-1] [MQTT5-3.5.2-1] Returns the reason for PUBACK or PUBREC. Only a server may say that a message had no
 * subscribers.
 */
const ackReason = (reasonCode: number, { takesRefusals }: RemoteLimits): number =>
  reasonCode < 0x80 || !takesRefusals ? ReasonCode.Success : reasonCode
