// One client socket: it reads packets, passes them on, and writes responses and deliveries. The platform pushes chunks
// of bytes and wakes the connection. The session posts events. The connection handles both in its own turn. Its parts
// are the CONNECT until CONNACK (connect/), PUBLISH (publish/), SUBSCRIBE (FilterRequest.ts) and the idle timer.
// Packets are handled in the order in which they came, and none before CONNECT is acknowledged.
import { nobodyKnown, type Subject } from "../../access/rules/Rule.ts"
import { Actor } from "../../base/otp/Actor.ts"
import type { Timed } from "../../base/otp/TimerWheel.ts"
import { isHttpCheck } from "../../base/platform/httpHead.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { invariant } from "../../base/std/invariant.ts"
import { clientKeyOf, sessionIdOf, sessionIdOfClaim } from "../../config/sessionIds.ts"
import type { LimitsSettings } from "../../config/Settings.ts"
import { type Owner, ownerOf } from "../../metrics/ledger/Owner.ts"
import type { FollowedClient } from "../../metrics/Observers.ts"
import { decodeAcknowledgement } from "../../mqtt/acknowledgement.ts"
import { decodeControl } from "../../mqtt/decodeControl.ts"
import { type Connack, pingresp } from "../../mqtt/encodeControl.ts"
import { FrameReader } from "../../mqtt/FrameReader.ts"
import { type Auth, type Connect, type ControlPacket, PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { RequestDecoder } from "../../mqtt/RequestDecoder.ts"
import type { ClientTraffic, ConnectionEvent, SessionHandle, Subscribed } from "../session/ClientConnection.ts"
import { OutgoingAliases } from "../session/outgoing/OutgoingAliases.ts"
import type { Outlet } from "../session/outgoing/Outlet.ts"
import { BridgeClientTranslation, type Translation } from "../session/Translation.ts"
import { type ConnectingClient, resumeConnecting, validateFirstByte } from "./connect/checks.ts"
import { ConnectAttempt } from "./connect/ConnectAttempt.ts"
import { EnhancedAuth, type EnhancedStep, onlyAuth, withoutMethod } from "./connect/EnhancedAuth.ts"
import { TokenRenewal } from "./connect/TokenRenewal.ts"
import { connectionLog } from "./connectionLog.ts"
import { type ConnectionServices, type ListenerHandle, outletFor } from "./ConnectionServices.ts"
import { autoSubscribe, FilterRequest } from "./FilterRequest.ts"
import { loopAdvice } from "./loopAdvice.ts"
import { MeteredMailbox } from "./MeteredMailbox.ts"
import {
  afterHttpCheck,
  crashedEnding,
  endedFor,
  type Ending,
  endingOf,
  IdleTimer,
  isCausedByBroker,
  Phase,
  secondConnect,
  withoutDisconnect
} from "./Phase.ts"
import { Incoming, type Publisher } from "./publish/Incoming.ts"
import { acceptance, connackVersion, fittingConnack, fittingDisconnect, refusalConnack } from "./responses.ts"
import { type OtherResult, RuleAsking } from "./RuleAsking.ts"
import { progressAfter, slowestBytesPerSecond, takeFrames } from "./takeFrames.ts"

/** A client that does not read its last bytes is disconnected after this time, in ms. */
const lingerMillis = 5_000

/** Before the broker closes a connection, its acks may wait this long for the store and for other nodes, in ms. */
const drainMillis = 1_000

/** A client with a congested outlet may send packets and read nothing for this long, or for its keep alive, in ms. */
const unreadMillis = 600_000

/** The mailbox may exceed its capacity by this much until the next turn, which usually empties it. */
const mailboxGraceBytes = 256 * 1024

const noFarewell = new Uint8Array(0)

const noSubject = nobodyKnown("")

/** Shared by all connections without an event, so nothing is ever pushed to it. */
const noEvents: Array<ConnectionEvent> = []

const pingrespBuffer = Buffer.from(pingresp)

const notAccepted = {
  connectedAt: 0,
  keepAliveSeconds: 0,
  cleanStart: false,
  /** CONNECT asked for a session that ends with this connection (section 3.14.2.2.2). */
  endsWithSession: false
}

/** A connection has 38 fields, including those of Actor. With a 39th, Bun needs 112 bytes more for each client. */
export class Connection extends Actor implements ConnectingClient, FollowedClient, Publisher, Timed {
  readonly services: ConnectionServices
  readonly socket: TcpSocket
  version: ProtocolVersion = 4
  readonly outlet: Outlet
  accepting = false
  receiveMaximum = 65_535
  maximumPacketSize = 268_435_460
  aliases: OutgoingAliases | undefined = undefined
  mountpoint = ""
  translation: Translation | undefined = undefined
  unfollowed = 0
  subject: Subject = noSubject
  private accepted = notAccepted
  /** The listener's roster sets this. */
  position = 0
  /** Set if the listener refuses this client. The client gets the reason in its CONNACK. */
  readonly refusal: MqttRefusal | undefined
  private readonly listener: ListenerHandle<Connection>
  private readonly reader: FrameReader
  private readonly chunks: MeteredMailbox
  private readonly idle: IdleTimer
  phase: Phase = Phase.AwaitingConnect
  /** The CONNECT, until its CONNACK. */
  private attempt: ConnectAttempt | null = null
  private session: SessionHandle | null = null
  /** Set for a client that has named an authentication method in CONNECT. */
  private enhanced: EnhancedAuth | TokenRenewal | null = null
  /** The first PUBLISH makes it, because most connections of a large broker only subscribe. */
  private incoming: Incoming | null = null
  /** A SUBSCRIBE or UNSUBSCRIBE that has no response yet. */
  private request: FilterRequest | null = null
  private hasRequested = false
  /** Made when the connection first waits for a response of the access rules. */
  private ruleAsking: RuleAsking | null = null
  private events: Array<ConnectionEvent> = noEvents
  /** PINGREQ packets that have no response yet. */
  private pings = 0
  private drained = false
  private socketGone = false
  /** Null until the end of the connection has been reported. */
  private ending: Ending | null = null

  constructor(
    socket: TcpSocket,
    services: ConnectionServices,
    refusal: MqttRefusal | undefined,
    listener: ListenerHandle<Connection>
  ) {
    const { scheduler, settings: { connection }, wheel } = services
    super("connection", scheduler)
    this.services = services
    this.socket = socket
    this.outlet = outletFor(socket, services, this)
    this.refusal = refusal
    this.listener = listener
    this.reader = new FrameReader(Math.min(connection.maxConnectSize, connection.maxPacketSize))
    this.chunks = new MeteredMailbox(socket, connection.mailboxBytes)
    const connectTimeout = listener.settings.connectTimeoutMillis || connection.connectTimeoutMillis
    this.idle = new IdleTimer(wheel, this, scheduler.now, connectTimeout)
  }

  get connected(): boolean {
    return this.session !== null
  }

  get trust(): ListenerHandle<Connection>["trust"] {
    return this.listener.trust
  }

  get connectedAt(): number {
    return this.accepted.connectedAt
  }

  get keepAliveSeconds(): number {
    return this.accepted.keepAliveSeconds
  }

  get cleanStart(): boolean {
    return this.accepted.cleanStart
  }

  /** While the client connects, this is the client id that the checks have found so far. */
  get clientId(): string {
    return this.attempt?.clientId ?? this.subject.clientId
  }

  /** Part of `ClientConnection`. */
  get sessionId(): string {
    const { attempt, subject } = this
    return attempt === null
      ? sessionIdOf(subject.clientId, subject.tenant)
      : sessionIdOfClaim(attempt.clientId, attempt.tenant)
  }

  /** Part of `ClientConnection`. */
  get asksMore(): boolean {
    return this.request?.asksMore === true
  }

  /** Part of `ClientConnection`. */
  deferSuback(ack: Subscribed): Subscribed {
    return this.request?.defer(ack, this.reader.firstUnread ?? this.chunks.firstByte) ?? ack
  }

  /** Part of `ClientConnection`. */
  get hasPendingSuback(): boolean {
    return this.events.length > 0 && this.events.some(({ _tag }) => _tag === "Subscribed")
  }

  /** The connection was told to close, and does so in its next turn. */
  get hasPendingClose(): boolean {
    return this.events.some(({ _tag }) => _tag === "Close")
  }

  /** Part of `ClientConnection`. */
  get holdsPackets(): boolean {
    return this.isHeld
  }

  get isEndedByBroker(): boolean {
    return this.ending !== null && isCausedByBroker(this.ending)
  }

  get hasClosed(): boolean {
    return this.socketGone || this.phase === Phase.Closed
  }

  /** Part of `ClientConnection`. */
  get hasEnded(): boolean {
    return this.ending !== null
  }

  /** Part of `ClientConnection`. */
  get lastMessage(): Incoming | null {
    return this.incoming
  }

  /** Part of `ClientConnection`. */
  get traffic(): ClientTraffic {
    return this.chunks.traffic(this.outlet, this.incoming)
  }

  /** Part of `ClientConnection`. */
  takeTraffic(): ClientTraffic | undefined {
    return this.chunks.takeTraffic(this.outlet, this.incoming)
  }

  get remoteAddress(): string {
    return `${this.socket.remoteAddress}:${this.socket.remotePort}`
  }

  get listenerAddress(): string {
    const { address, port } = this.listener.settings
    return address.startsWith("unix:") ? address : `${address}:${port}`
  }

  /** Bytes that the socket has not taken yet. */
  get bufferedBytes(): number {
    return this.phase === Phase.Closed ? this.socket.bufferedBytes : this.outlet.waitingBytes
  }

  // --- the mailbox -------------------------------------------------------------------------------------------------

  /** The client has sent bytes. While the mailbox is full the socket is not read, and the client has to wait. */
  onChunk(chunk: Buffer): void {
    if (this.phase === Phase.Closed) return
    this.chunks.bytesReceived += chunk.length
    this.chunks.push(chunk, this.phase === Phase.Connected ? mailboxGraceBytes : 0)
    // A CONNECT that has waited through a pause would look new after the pacer.
    const mayWait = this.phase === Phase.AwaitingConnect && this.services.cluster.reconciler?.readsOldInput !== true
    if (mayWait && this.services.router.remote.holdsConnect(this)) return
    this.wake()
    const times = this.services.counters.times.publish
    if (this.scheduler.now >= times.dueAt) times.arrived(this.scheduler)
  }

  onDrain(): void {
    this.drained = true
    this.wake()
  }

  onSocketClosed(): void {
    this.socketGone = true
    if (this.phase === Phase.Closed) {
      this.idle.stop()
      this.keepBegun(0)
      if (this.ended) this.listener.closed(this)
      else if (this.isDraining) this.wake()
    } else if (this.phase === Phase.Connected && this.chunks.isEmpty && !this.reader.hasUnread) {
      // All packets are handled, so no DISCONNECT can follow. When thousands of clients leave at once, the broker first
      // serves the remaining clients.
      this.detach()
      this.wakeLast()
    } else this.wake()
  }

  /** A reload has changed how fast the client may publish. */
  limit(limits: LimitsSettings): void {
    this.incoming?.limit(limits)
  }

  /** Packets postpone the keep alive without moving the timer. */
  get neededAt(): number {
    return this.phase === Phase.Connected ? this.dueAt : 0
  }

  onTimer(): void {
    if (this.phase === Phase.Closed && !this.isDraining) this.socket.destroy()
    else this.wake()
  }

  post(event: ConnectionEvent): void {
    if (this.phase === Phase.Closed) return this.decline(event)
    if (this.events === noEvents) this.events = [event]
    else this.events.push(event)
    this.wake()
  }

  /** Part of `ClientConnection`. The connection has not had its turn yet, so its events say how it will end. */
  detached(): void {
    if (this.ending !== null) return
    const { attempt, events } = this
    const attached = events.find((event) => event._tag === "Attached")
    const close = events.find((event) => event._tag === "Close")
    if (attached !== undefined && attempt !== null) connectionLog.connected(this, attached.sessionPresent, attempt)
    const ending = close === undefined ? withoutDisconnect : endedFor(close.reasonCode, close.detail ?? close.reason)
    this.reportEnd(ending, this.accepting || attached !== undefined)
  }

  // --- one turn ----------------------------------------------------------------------------------------------------

  protected receive(): void {
    if (this.phase === Phase.Closed) return this.isDraining ? this.resumeDraining() : this.stop()
    if (this.events.length > 0) this.takeEvents()
    if (this.attempt !== null) this.awaitAuthentication(this.attempt)
    for (; this.pings > 0; this.pings--) this.outlet.appendBytes(pingrespBuffer)
    if (this.drained) {
      this.drained = false
      this.outlet.drained()
      // A client in a long download may be unable to ping, or may wait for its last PINGRESP.
      if (this.session !== null) this.idle.lastReceivedAt = this.scheduler.now
      this.session?.wake()
    }
    // While the broker reads nothing from a client, the client does not count as silent.
    if (this.isHeld) this.idle.lastReceivedAt = this.scheduler.now
    if (this.incoming?.release() === false) {
      const reason = this.incoming.isUndecided
        ? "a source of access rules or a plugin has no result for a message"
        : this.services.journal.admission.takesMessages
        ? "a queue or the store of another node has no room for a message"
        : "the store takes no changes"
      return this.disconnect(ReasonCode.QuotaExceeded, reason)
    }
    let isAllRead: boolean
    try {
      this.ruleAsking?.resume()
      this.request?.resume()
      if (this.enhanced !== null) this.resumeRenewal()
      isAllRead = takeFrames(this, this.scheduler)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      return this.onProtocolError(error)
    }
    this.chunks.pauseIfFull()
    // The connection first handles all packets that arrived before the socket closed. One of them may be a DISCONNECT.
    if (this.socketGone && !this.busy && isAllRead) return this.finish()
    if (this.idle.hasFired) this.onDeadline()
  }

  /** True while no packet is handled, because the connection waits for a response or has ended. */
  private get busy(): boolean {
    const { phase } = this
    return phase !== Phase.Connected && phase !== Phase.AwaitingConnect && phase !== Phase.Authenticating
  }

  /**
   * True while the broker reads nothing from the client: it publishes too fast, too many of its packets wait for the
   * store, or its will is on the way to the backup node.
   */
  private get isHeld(): boolean {
    return this.incoming?.isFull === true || this.session?.isBehind === true
  }

  /**
   * No packet is handled after the end [MQTT-3.14.4-2] [MQTT-3.1.4-5] [MQTT5-3.1.4-6]. If a client does not read its
   * responses, the broker stops reading from it.
   */
  get takesFrames(): boolean {
    return !this.busy && (this.socketGone || (this.outlet.takesResponses && !this.isHeld))
  }

  nextFrame(): boolean {
    while (!this.reader.next()) if (!this.takeChunk()) return false
    this.services.counters.packetReceived(this.reader.header >> 4)
    this.services.observers.packetReceived?.(this, this.reader.buffer, this.reader.start, this.reader.end)
    return true
  }

  /** Gives the next chunk to the reader. Returns false if there is none. */
  private takeChunk(): boolean {
    this.keepBegun(this.reader.pendingBytes)
    const chunk = this.chunks.take()
    if (chunk === undefined) {
      this.chunks.workedOff()
      return false
    }
    const rate = this.session === null ? slowestBytesPerSecond.connecting : slowestBytesPerSecond.connected
    this.idle.lastReceivedAt = progressAfter(this.idle.lastReceivedAt, chunk.length, rate, this.scheduler.now)
    this.services.counters.bytes_received_total += chunk.length
    if (this.phase === Phase.AwaitingConnect && this.reader.pendingBytes === 0) {
      if (isHttpCheck(chunk)) {
        this.finish(afterHttpCheck)
        return false
      }
      validateFirstByte(chunk)
    }
    this.reader.push(chunk)
    return true
  }

  /** Part of `FollowedClient`. */
  topicOfAlias(alias: number, isSent: boolean): string | undefined {
    return isSent ? this.aliases?.topicOf(alias) : this.incoming?.topicOf(alias)
  }

  private keepBegun(bytes: number): void {
    const { begunBytes } = this.chunks
    if (bytes === begunBytes) return
    this.chunks.begunBytes = bytes
    this.services.memory.unfinished.change(this, begunBytes, bytes)
  }

  /** Part of `PacketHolder`. */
  get owner(): Owner {
    return ownerOf(this.subject === noSubject ? { ...noSubject, address: this.socket.remoteAddress } : this.subject)
  }

  /** Part of `PacketHolder`. */
  evict(): void {
    if (this.phase === Phase.Closed) return this.socket.destroy()
    const reason = "unfinished packets take more memory than queue.max_memory allows"
    this.chunks.discard()
    this.post({ _tag: "Close", reasonCode: ReasonCode.QuotaExceeded, reason })
  }

  onFrame(): void {
    const type = this.reader.header >> 4
    // [MQTT5-3.1.2-30] [MQTT-7.0.0-2] Only a CONNECT, and the AUTH packets that belong to it, are handled before the
    // client is accepted.
    const session = this.session
    if (this.phase === Phase.Authenticating) return this.onControl(onlyAuth(decodeControl(this.reader, this.version)))
    if (this.phase === Phase.AwaitingConnect || session === null) {
      return this.onControl(decodeControl(this.reader, this.version))
    }
    this.idle.lastReceivedAt = this.scheduler.now
    switch (type) {
      case PacketType.Publish:
        return this.publishing(session).onPublish(this.reader)
      case PacketType.Puback:
      case PacketType.Pubrec:
      case PacketType.Pubcomp:
        // [MQTT5-3.3.4-10] [MQTT5-4.9.0-3] Acknowledgements are handled even while the client's receive maximum is
        // reached.
        return session.acknowledge(decodeAcknowledgement(this.reader, this.version) | type << 24)
      case PacketType.Pubrel:
        return this.publishing(session).onPubrel(decodeAcknowledgement(this.reader, this.version))
      case PacketType.Subscribe:
        return this.onRequest(session, "Subscribe")
      case PacketType.Unsubscribe:
        return this.onRequest(session, "Unsubscribe")
      default:
        return this.onControl(decodeControl(this.reader, this.version))
    }
  }

  private onRequest(session: SessionHandle, tag: "Subscribe" | "Unsubscribe"): void {
    invariant(this.request === null, "a request gets a response before the next packet is read")
    this.phase = Phase.Waiting
    this.request = new FilterRequest(this, session, this.incoming, new RequestDecoder(this.reader, this.version, tag))
    if (!this.hasRequested) this.request.joinBatch()
    this.hasRequested = true
    this.request.resume()
  }

  private publishing(session: SessionHandle): Incoming {
    return this.incoming ??= new Incoming(this.services, session, this, this.listener.limits)
  }

  private onControl(packet: ControlPacket): void {
    switch (packet._tag) {
      case "Connect":
        return this.onConnect(packet)
      case "Pingreq":
        // [MQTT-3.12.4-1] [MQTT5-3.12.4-1] The response comes in the next turn, after the deliveries that earlier
        // packets have caused.
        this.pings++
        return this.wake()
      case "Disconnect":
        return this.finish(endingOf(this.services.settings, packet, this.accepted.endsWithSession))
      case "Auth":
        return this.onAuth(packet)
    }
  }

  get asking(): RuleAsking {
    return this.ruleAsking ??= new RuleAsking(this)
  }

  awaitResults(next: () => void, other: OtherResult): void {
    this.phase = Phase.Waiting
    this.asking.wait(() => {
      if (this.phase === Phase.Closed) return
      this.phase = Phase.Connected
      next()
    }, other)
  }

  // --- CONNECT -----------------------------------------------------------------------------------------------------

  private onConnect(packet: Connect): void {
    if (this.phase !== Phase.AwaitingConnect) throw secondConnect()
    this.version = packet.protocolVersion
    this.maximumPacketSize = packet.maximumPacketSize
    this.phase = Phase.Opening
    this.attempt = new ConnectAttempt(packet, this.listener.settings, this)
    resumeConnecting(this, this.attempt, this.listener.sessions)
  }

  private awaitAuthentication(attempt: ConnectAttempt): void {
    if (attempt.hasResult) resumeConnecting(this, attempt, this.listener.sessions)
    else if (attempt.isAwaited && this.socketGone) this.finish()
  }

  private onAttached(session: SessionHandle, sessionPresent: boolean): void {
    const { attempt, services: { settings } } = this
    if (attempt === null) return
    invariant(this.session === null, "a connection gets one session and one CONNACK")
    this.session = session
    this.phase = Phase.Connected
    this.enhanced = attempt.enhanced
    this.reader.maximumPacketSize = settings.connection.maxPacketSize
    // [MQTT-3.1.4-4] [MQTT5-3.1.4-5] [MQTT5-3.2.0-2] This is the only CONNACK of this connection.
    if (!this.sendConnack(acceptance(settings, attempt, sessionPresent))) return this.finish()
    this.listener.admitted(this)
    if (session.isForBridge) this.recogniseBridge()
    this.accepting = true
    this.idle.lastReceivedAt = this.scheduler.now
    this.accepted = {
      connectedAt: this.scheduler.now,
      keepAliveSeconds: attempt.keepAliveSeconds,
      cleanStart: attempt.connect.cleanStart,
      endsWithSession: attempt.expiryMillis === 0
    }
    session.accepted()
    this.attempt = null
    if (this.ending === null) connectionLog.connected(this, sessionPresent, attempt)
    // [MQTT-3.1.2-24] [MQTT5-3.1.2-22] One and a half times the Keep Alive. With 0 the client may be silent for ever.
    this.idle.idleMillis = attempt.keepAliveSeconds * 1000 * settings.connection.keepAliveMultiplier || Infinity
    this.endAt(attempt.allowed?.expiresAt)
    const packet = autoSubscribe(this)
    if (packet === undefined) return
    this.phase = Phase.Waiting
    this.request = new FilterRequest(this, session, null, { packet, read: () => true })
  }

  /** MQTT 5 clients that are bridges get the marks of messages. MQTT 3 has no properties. */
  recogniseBridge(): void {
    if (this.version !== 5 || this.translation instanceof BridgeClientTranslation) return
    this.translation = new BridgeClientTranslation(this.translation)
  }

  /** Returns false if CONNACK exceeds the client's Maximum Packet Size. Then it is not sent. */
  private sendConnack(connack: Connack): boolean {
    const bytes = fittingConnack(connack, this.maximumPacketSize)
    if (bytes !== undefined) this.outlet.appendBytes(bytes)
    return bytes !== undefined
  }

  /** Sends a CONNACK with the reason and closes the connection [MQTT-3.2.2-5] [MQTT5-3.2.2-7]. */
  refuse(refusal: MqttRefusal): void {
    const blame = connectionLog.refused(this, refusal, this.attempt?.names ?? this.subject)
    this.sendConnack(refusalConnack(this.version, refusal, this.services.settings))
    this.finish({ ...endedFor(refusal.reasonCode, refusal.reason), cause: refusal.cause, blame })
  }

  // --- AUTH --------------------------------------------------------------------------------------------------------

  private onAuth(packet: Auth): void {
    if (this.attempt !== null) {
      this.attempt.onAuth(packet)
      return resumeConnecting(this, this.attempt, this.listener.sessions)
    }
    if (this.enhanced === null) throw withoutMethod()
    if (this.enhanced instanceof EnhancedAuth) return this.reauthenticate(this.enhanced.onAuth(packet))
    this.enhanced.onAuth(packet, this.subject)
    this.idle.set(this.dueAt)
  }

  /** A result waits while a packet waits, so no packet is checked with the rights of two tokens. */
  private resumeRenewal(): void {
    const { enhanced: renewal, session } = this
    if (!(renewal instanceof TokenRenewal) || this.phase !== Phase.Connected || session === null) return
    const { dueAt } = renewal
    const result = renewal.poll(this.subject)
    if (result === undefined) return renewal.dueAt === dueAt ? undefined : this.idle.set(this.dueAt)
    if (result._tag === "Refused") return this.disconnect(result.reasonCode, result.reason, result.detail)
    this.endAt(result.expiresAt)
    if (result.subject === this.subject) return this.sendAuth(renewal.applied())
    this.subject = result.subject
    this.ruleAsking?.permissions.replaceSubject(result.subject)
    session.command({ _tag: "Renew", connection: this })
  }

  /** `expiresAt` is a time of the system clock. */
  private endAt(expiresAt: number | undefined): void {
    this.idle.endsAt = expiresAt === undefined ? Infinity : this.scheduler.clock.fromSystemTime(expiresAt)
    this.idle.set(this.dueAt)
  }

  private reauthenticate(step: EnhancedStep): void {
    if (step._tag === "Send") this.sendAuth(step.bytes)
    else if (step._tag !== "Allow") this.disconnect(step.reasonCode, step.reason)
  }

  sendAuth(bytes: Uint8Array): void {
    this.outlet.appendBytes(bytes)
    this.idle.set(this.dueAt)
  }

  // --- events of the session ---------------------------------------------------------------------------------------

  private takeEvents(): void {
    const events = this.events
    this.events = noEvents
    for (const event of events) {
      // The connection has ended. If a session has attached to it in the meantime, that session must be told.
      if (this.phase === Phase.Closed) {
        this.decline(event)
        continue
      }
      switch (event._tag) {
        case "Attached":
          this.onAttached(event.session, event.sessionPresent)
          break
        case "Refused":
          this.refuse(event)
          break
        case "Subscribed":
          if (event.deferred === undefined) this.sendAck(this.request?.take(event))
          else this.writeAck(event.deferred)
          break
        case "Unsubscribed":
          this.sendAck(this.request?.take(event))
          break
        case "Renewed":
          if (this.enhanced instanceof TokenRenewal) this.sendAuth(this.enhanced.applied())
          break
        case "Close":
          this.disconnect(event.reasonCode, event.reason, event.detail)
          break
      }
    }
  }

  /** Sends SUBACK or UNSUBACK, and continues reading. */
  private sendAck(bytes: Uint8Array | undefined): void {
    if (bytes === undefined) return
    this.request = null
    this.phase = Phase.Connected
    this.idle.lastReceivedAt = this.scheduler.now
    this.writeAck(bytes)
  }

  /** A response above the client's Maximum Packet Size is not sent [MQTT5-3.1.2-24]. */
  private writeAck(bytes: Uint8Array): void {
    if (bytes.length > this.maximumPacketSize) {
      return this.disconnect(ReasonCode.PacketTooLarge, "the response is larger than the client takes")
    }
    if (bytes.length > 0) this.outlet.appendBytes(bytes)
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  private onProtocolError(error: ProtocolError): void {
    const { reasonCode } = error
    const reason = connectionLog.protocolError(this, error)
    if (this.phase === Phase.Authenticating) return this.refuse({ reasonCode, reason })
    if (this.phase !== Phase.AwaitingConnect) return this.disconnect(reasonCode, reason, reason, error.clause)
    // [MQTT-3.1.2-2] [MQTT-3.2.2-6] [MQTT5-3.1.2-2] [MQTT5-4.13.1-1] A CONNECT gets a response if its protocol version
    // can be read.
    const version = connackVersion(this.reader, error)
    if (version !== undefined) {
      this.version = version
      this.sendConnack(refusalConnack(version, { reasonCode, reason }))
    }
    this.finish(endedFor(reasonCode, reason))
  }

  /**
   * After CONNACK an MQTT 5 client gets a DISCONNECT with the reason [MQTT5-3.14.0-1] and without a session expiry
   * [MQTT5-3.14.2-2].
   */
  private disconnect(reasonCode: number, reason: string, logged = reason, clause?: string): void {
    let farewell: Uint8Array | undefined
    if (this.version === 5 && this.session !== null) {
      farewell = fittingDisconnect(this.services.settings, { reasonCode, reason }, this.maximumPacketSize)
    } else if (this.phase === Phase.Opening || this.phase === Phase.Authenticating) {
      // Another connection took over, or the session was not there in time. CONNACK has no reason code for that.
      this.sendConnack(refusalConnack(this.version, { reasonCode: ReasonCode.ServerUnavailable, reason }))
    }
    if (!this.socketGone && this.incoming?.drain() === true) this.incoming.farewell = farewell ?? noFarewell
    else if (farewell !== undefined) this.outlet.appendBytes(farewell)
    this.finish({ ...endedFor(reasonCode, logged), clause })
  }

  /**
   * Writes what is left, closes the socket and ends the actor. So no packet follows a DISCONNECT or a CONNACK that
   * refuses [MQTT-4.8.0-1] [MQTT-4.8.0-2] [MQTT5-4.13.2-1] [MQTT5-3.14.4-1] [MQTT5-3.14.4-2].
   */
  private finish(ending = withoutDisconnect): void {
    this.reportEnd(ending, this.accepting)
    this.phase = Phase.Closed
    this.listener.left(this)
    this.idle.stop()
    if (!this.socketGone) {
      this.chunks.discard()
      if (this.isDraining) this.idle.set(this.scheduler.now + drainMillis)
      else this.closeSocket(ending.because === "normal")
    }
    this.detach()
    this.wakeLast()
  }

  /** The connection has ended for its session and for the log, but its last acks and its DISCONNECT still wait. */
  private get isDraining(): boolean {
    return this.incoming !== null && this.incoming.farewell !== null
  }

  private resumeDraining(): void {
    if (!this.socketGone && this.incoming?.drain() === true && !this.idle.hasFired) return
    this.endDraining()
    this.wakeLast()
  }

  private endDraining(): void {
    const { incoming } = this
    if (incoming === null || incoming.farewell === null) return
    const { farewell } = incoming
    incoming.farewell = null
    if (this.socketGone) return
    if (farewell.length > 0) this.outlet.appendBytes(farewell)
    this.closeSocket(false)
  }

  private closeSocket(hasSentDisconnect: boolean): void {
    this.outlet.flushAll()
    // Without a DISCONNECT of the client, the socket is only half closed. After a full close, bytes that the client
    // still sends would cause a reset, and the client could lose the reason.
    if (hasSentDisconnect && this.socket.hangUp !== undefined) this.socket.hangUp()
    else this.socket.end()
    this.idle.set(this.scheduler.now + lingerMillis)
  }

  /** A second call does nothing. `wasConnected`: the start of the connection has been reported. */
  private reportEnd(ending: Ending, wasConnected: boolean): void {
    if (this.ending !== null) return
    this.ending = ending
    if (wasConnected) connectionLog.disconnected(this, ending, this.adviceOn(ending))
    else connectionLog.notAccepted(this, ending, this.attempt)
  }

  private adviceOn({ because, clause }: Ending): string | undefined {
    const { connectedAt, incoming, keepAliveSeconds, scheduler, services, session, sessionId, version } = this
    // Only a client that leaves or falls silent by itself may have given up at a packet.
    const hasGivenUp = because === "closed" || because === "keepalive_timeout"
    const inflight = hasGivenUp ? session?.details.outgoing?.inflight : undefined
    const begun = hasGivenUp ? { down: this.outlet.begunPacketBytes, up: this.reader.pendingBytes } : undefined
    const repeatsRefused = incoming?.repeatsRefused === true
    const last = { clientId: clientKeyOf(sessionId), version, connectedAt, clause, repeatsRefused, inflight }
    return loopAdvice({ ...last, keepAliveSeconds, begun }, services.log.history, scheduler.now)
  }

  /** Tells the session at once, before the client's next connection can arrive. A second call does nothing. */
  private detach(): void {
    const { expiryMillis, publishWill } = this.ending ?? withoutDisconnect
    this.session?.command({ _tag: "Detach", connection: this, publishWill, expiryMillis })
  }

  /** The finalizer of the fiber. After a crash or an interruption the socket is still open, so this closes it. */
  protected override closed(): void {
    const crashed = this.phase !== Phase.Closed
    this.phase = Phase.Closed
    this.endDraining()
    this.outlet.close()
    this.incoming?.close()
    this.reader.discard()
    this.keepBegun(this.socketGone ? 0 : this.socket.bufferedBytes)
    if (crashed) {
      this.reportEnd(crashedEnding, this.accepting)
      this.idle.stop()
      this.socket.destroy()
    }
    this.attempt?.cancel()
    if (this.enhanced instanceof TokenRenewal) this.enhanced.cancel()
    this.ruleAsking?.close()
    connectionLog.closed(this, this.session !== null)
    if (crashed) this.detach()
    this.session = null
    for (const event of this.events) this.decline(event)
    this.events = noEvents
    if (this.socketGone) this.listener.closed(this)
  }

  /** The client has gone while its session was being opened. The session has to know. */
  private decline(event: ConnectionEvent): void {
    if (event._tag === "Attached") event.session.command({ _tag: "Detach", connection: this, ...withoutDisconnect })
  }

  // --- time --------------------------------------------------------------------------------------------------------

  private onDeadline(): void {
    const { now } = this.scheduler
    const isAccepted = this.phase === Phase.Connected || this.phase === Phase.Waiting
    if (this.isHeld || this.phase === Phase.Waiting) this.idle.lastReceivedAt = now
    if (now < this.dueAt) return this.idle.set(this.dueAt)
    // CONNACK may wait for the store, whose own limit then ends the wait with a reason.
    if (this.phase === Phase.Opening && this.services.journal.admission.delaysWrites) return this.idle.set(now + 1_000)
    if (now >= this.idle.endsAt) {
      return this.disconnect(ReasonCode.MaximumConnectTime, "the authentication has expired")
    }
    if (this.enhanced instanceof EnhancedAuth && now >= this.enhanced.dueAt) {
      return this.reauthenticate(this.enhanced.late())
    }
    if (now >= this.unreadDueAt) {
      const reason = `the client has read nothing for ${Math.round((now - this.outlet.stalledSince) / 1000)} s`
      this.services.counters.connections_timed_out_total++
      return this.disconnect(ReasonCode.QuotaExceeded, reason)
    }
    // The retry of a renewal is due, but waits for a packet.
    if (isAccepted && now < this.idle.dueAt) return this.idle.set(Math.min(this.idle.dueAt, now + 1_000))
    const late = connectionLog.timedOut(this, this.phase, this.idle.idleMillis)
    const isWithoutConnect = this.phase === Phase.AwaitingConnect
    this.disconnect(ReasonCode.KeepAliveTimeout, "", late)
    // A client that has sent no CONNECT gets no response, so its socket is closed at the next tick.
    if (isWithoutConnect && !this.socketGone) this.idle.set(now)
  }

  private get dueAt(): number {
    return Math.min(this.idle.dueAt, this.enhanced?.dueAt ?? Infinity, this.unreadDueAt)
  }

  private get unreadDueAt(): number {
    return this.outlet.stalledSince + Math.max(unreadMillis, this.idle.idleMillis)
  }
}
