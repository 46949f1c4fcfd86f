// An ordinary MQTT client that connects, subscribes and publishes. `emqttd pub`, `sub`, `bench` and `copy` use it, and
// `bridge test` does on a socket of its own. Each request gets exactly one response or fails, at the latest when the
// broker has been silent for `timeoutMillis`, and has had the time to receive what was published.
import { hostPort } from "../../base/platform/hostPort.ts"
import { otherProtocol, portExpects } from "../../base/platform/outbound/otherProtocol.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import { errorCode, errorMessage } from "../../base/std/errors.ts"
import { millisAtMinimumRate } from "../../base/std/progress.ts"
import { decodeAcknowledgement, writeAcknowledgement } from "../../mqtt/acknowledgement.ts"
import { ByteReader } from "../../mqtt/ByteReader.ts"
import { decodeConnack } from "../../mqtt/decodeConnack.ts"
import {
  type ClientConnect,
  type ClientSubscribe,
  encodeConnect,
  encodeDisconnect,
  encodeSubscribe,
  encodeUnsubscribe,
  pingreq
} from "../../mqtt/encodeClient.ts"
import { publishSize, writePublish } from "../../mqtt/encodePublish.ts"
import { FrameReader } from "../../mqtt/FrameReader.ts"
import type { Message } from "../../mqtt/Message.ts"
import { Output } from "../../mqtt/Output.ts"
import { type AcknowledgementType, noMaximumPacketSize, PacketType, type ProtocolVersion } from "../../mqtt/Packet.ts"
import { Property } from "../../mqtt/Properties.ts"
import type { PropertyList } from "../../mqtt/propertyList.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { ReceivedPublish } from "../../mqtt/ReceivedPublish.ts"
import { type BrokerAccess, socketTo } from "./BrokerAccess.ts"
import { BrokerFailed, isVersionRefused, reasonText } from "./BrokerFailed.ts"

/** The CONNECT without user name and password, which are in the BrokerAccess. */
export type ClientSession = Omit<ClientConnect, "username" | "password">

type Identity = Pick<ClientSession, "clientId" | "version">

export interface ClientWatch {
  /** Gets a line for each packet, in the words of mosquitto's `-d`. */
  readonly trace?: ((line: string) => void) | undefined
  /** Called for each message when it arrives. With QoS 2, the call waits for PUBREL, but see `lateAcks`. */
  readonly onDelivery?: ((delivery: ReceivedPublish) => void) | undefined
  /** Without this, the client acknowledges each message before `onDelivery`. */
  readonly lateAcks?: LateAcks
  /** Called once if the connection ends without `close` after the broker has accepted the client. */
  readonly onLost?: ((failed: BrokerFailed) => void) | undefined
  /** Sees each packet first. The client ignores the packet if this returns false. */
  readonly admits?: (reader: FrameReader) => boolean
  /** A larger packet ends the connection. */
  readonly maximumPacketSize?: number
}

/** Lets a subscriber acknowledge only the messages that it has kept. Those with QoS 2 then come before their PUBREC. */
export interface LateAcks {
  /** Called just before `onDelivery`. Call `acknowledge` when the message is safe, in the order of the messages. */
  readonly defer: (acknowledge: () => void) => void
  /** The identifiers between PUBREC and PUBREL. They outlast a connection, so that no message comes twice. */
  readonly received: Set<number>
}

/** Reason codes: one for a message, one for each topic filter of a subscription. */
type ReasonCodes = ReadonlyArray<number>

const success: ReasonCodes = [0]

interface Waiter extends Omit<PromiseWithResolvers<ReasonCodes>, "promise"> {
  /** The response proves that this many bytes of PUBLISH packets have arrived. */
  readonly proves: number
}

const timeoutMillis = 30_000
/** After DISCONNECT, the broker has this time to close the connection. */
const farewellMillis = 1_000
/** The buffers of a slow link hold about this much, besides the packet that is being written. */
const bufferedBytes = 256 * 1024
/** Pending responses are stored by packet identifier. CONNACK has none, so it uses this key. */
const connackKey = -1
/** The broker numbers its own messages, so the key of a PUBREL is this plus its identifier. */
const pubrelKey = 0x1_0000

const closedInHandshake =
  "the broker closed the connection during the TLS handshake. Perhaps this port does not speak TLS"
const handshakeReasons: ReadonlyMap<string, string> = new Map([
  ["ERR_SSL_WRONG_VERSION_NUMBER", "this port does not speak TLS"],
  ["ECONNRESET", closedInHandshake],
  ["ERR_SOCKET_CLOSED", closedInHandshake]
])

export class BrokerClient {
  onDelivery: (delivery: ReceivedPublish) => void
  /** The client's own id, or the one that the broker has assigned. "" if both are unknown. */
  clientId: string
  /** How many unacknowledged QoS 1 and 2 messages the broker accepts. */
  receiveMaximum = 65_535
  private maximumPacketSize = noMaximumPacketSize
  private readonly name: string
  private readonly version: ProtocolVersion
  private readonly watch: ClientWatch
  private readonly trace: ((line: string) => void) | undefined
  private readonly socket: ClientSocket
  private readonly reader: FrameReader
  private readonly waiting = new Map<number, Waiter>()
  private readonly pings: Array<Waiter> = []
  private readonly released = new Map<number, ReceivedPublish>()
  private readonly closed = Promise.withResolvers<void>()
  private readonly writer: PacketWriter
  private keepAlive: ReturnType<typeof setInterval> | undefined
  private failure: BrokerFailed | undefined
  private watchdog: ReturnType<typeof setTimeout> | undefined
  /** When bytes last moved, or the wait began. A time of `performance.now`. */
  private progressAt = 0
  private publishedBytes = 0
  private provedBytes = 0
  private largestPublishBytes = 0
  private isPaused = false
  private isClosing = false
  private lastIdentifier = 0
  private isConnected = true
  private hasResponded = false
  private isAccepted = false

  private constructor(name: string, socket: ClientSocket, session: Identity, watch: ClientWatch) {
    this.name = name
    this.socket = socket
    this.writer = new PacketWriter(socket)
    this.reader = new FrameReader(watch.maximumPacketSize ?? noMaximumPacketSize)
    this.version = session.version
    this.clientId = session.clientId
    this.watch = watch
    this.onDelivery = watch.onDelivery ?? (() => {})
    const { trace } = watch
    if (trace !== undefined) {
      this.trace = (line) => trace(`Client ${this.clientId === "" ? "(null)" : this.clientId} ${line}`)
    }
  }

  /** Connects with MQTT 5, and falls back to 3.1.1. The session ends with the connection. */
  static async open(broker: BrokerAccess): Promise<BrokerClient> {
    const session = {
      clientId: `emqttd-copy-${crypto.randomUUID().slice(0, 8)}`,
      cleanStart: true,
      keepAliveSeconds: 0,
      will: undefined,
      properties: []
    }
    try {
      return await BrokerClient.connect(broker, { ...session, version: 5 })
    } catch (error) {
      if (!(error instanceof BrokerFailed) || !isVersionRefused(error.failure)) throw error
      return await BrokerClient.connect(broker, { ...session, version: 4 })
    }
  }

  /** Rejects with a BrokerFailed. */
  static async connect(broker: BrokerAccess, session: ClientSession, watch: ClientWatch = {}): Promise<BrokerClient> {
    const { password, username } = broker
    // An authentication method is a login of its own.
    const hasMethod = session.properties.some(([identifier]) => identifier === Property.AuthenticationMethod)
    const own = hasMethod ? undefined : await broker.owner?.open()
    const socket = own ?? socketTo(broker)
    const client = new BrokerClient(hostPort(broker.host, broker.port), socket, session, watch)
    client.isConnected = own !== undefined
    const hasTls = broker.tls !== undefined
    socket.once(hasTls ? "secureConnect" : "connect", () => client.isConnected = true)
    socket.on("data", (chunk: Buffer) => client.onData(chunk))
    socket.on("drain", () => {
      client.progressAt = performance.now()
      client.writer.onDrain()
    })
    socket.on("error", (error) => client.lost(error.message, errorCode(error), hasTls))
    socket.on("close", () => {
      client.lost("the broker closed the connection", "", hasTls)
      client.onEnded()
    })
    const code = await client.logIn(encodeConnect({ ...session, username, password }))
    if (code !== 0) {
      void client.close()
      throw Object.assign(client.refusal(code), { advice: broker.owner?.advice })
    }
    if (session.keepAliveSeconds > 0) {
      client.keepAlive = setInterval(() => {
        // Without a response the connection counts as lost, and `onLost` reports that.
        client.ping().catch(() => {})
      }, session.keepAliveSeconds * 1000)
    }
    return client
  }

  /** A client with few packets on an open socket. The caller calls `logIn`, `onData` and `onClosed`. */
  static over(socket: TcpSocket, session: Identity, watch: ClientWatch): BrokerClient {
    const write = (bytes: Uint8Array): boolean => {
      socket.write(Buffer.from(bytes), 0, bytes.length)
      return true
    }
    return new BrokerClient(
      hostPort(socket.remoteAddress, socket.remotePort),
      {
        write,
        end: (bytes) => {
          write(bytes)
          socket.end()
        },
        destroy: () => socket.destroy(),
        pause: () => socket.pause(),
        resume: () => socket.resume()
      },
      session,
      watch
    )
  }

  /** Sends CONNECT, and returns the code of CONNACK. */
  async logIn(packet: Buffer): Promise<number> {
    this.trace?.("sending CONNECT")
    const [code = 0] = await this.ask(connackKey, packet)
    return code
  }

  /** Returns a reason code for each topic filter. The codes 0 to 2 are the granted QoS. */
  async subscribe(request: ClientSubscribe): Promise<ReadonlyArray<number>> {
    const identifier = this.nextIdentifier()
    for (const filter of request.topicFilters) {
      const options = (this.version === 5 ? request.options : 0).toString(16).padStart(2, "0")
      this.trace?.(
        `sending SUBSCRIBE (Mid: ${identifier}, Topic: ${filter}, QoS: ${request.qos}, Options: 0x${options})`
      )
    }
    return await this.ask(identifier, encodeSubscribe(this.version, identifier, request))
  }

  async unsubscribe(topicFilters: ReadonlyArray<string>, properties: PropertyList): Promise<void> {
    const identifier = this.nextIdentifier()
    for (const filter of topicFilters) this.trace?.(`sending UNSUBSCRIBE (Mid: ${identifier}, Topic: ${filter})`)
    await this.ask(identifier, encodeUnsubscribe(this.version, identifier, topicFilters, properties))
  }

  /** Resolves when the broker has handled all earlier packets of this client. */
  async ping(): Promise<void> {
    this.trace?.("sending PINGREQ")
    await new Promise<ReasonCodes>((resolve, reject) => {
      if (this.failure !== undefined) return reject(this.failure)
      this.beginWait()
      this.pings.push({ resolve, reject, proves: this.publishedBytes })
      this.writer.send(pingreq)
    })
  }

  /**
   * Returns the reason code. With QoS 0 there is no response, so the code is 0. `topicAlias` replaces the topic
   * if `omitTopic` is true.
   */
  async publish(message: Message, now: number, topicAlias = 0, omitTopic = false): Promise<number> {
    const { qos } = message
    if (this.writer.isFull) {
      this.beginWait()
      await this.writer.drained()
    }
    if (this.failure !== undefined) throw this.failure
    const packetIdentifier = this.nextIdentifier()
    const hop = {
      version: this.version,
      qos,
      dup: false,
      retain: message.retain,
      packetIdentifier: qos === 0 ? 0 : packetIdentifier,
      subscriptionIdentifiers: undefined,
      remainingExpiry: 0,
      topicAlias,
      omitTopic
    }
    const size = publishSize(message, hop)
    if (size > this.maximumPacketSize) return ReasonCode.PacketTooLarge
    this.trace?.(`sending PUBLISH (d0, ${described(message, packetIdentifier)})`)
    writePublish(this.writer.room(size), message, hop, now)
    this.publishedBytes += size
    this.largestPublishBytes = Math.max(this.largestPublishBytes, size)
    if (qos === 0) return 0
    const [code = 0] = await this.ackOf(packetIdentifier)
    return code
  }

  /** True while the socket has too many unsent bytes. Then `publish` waits. */
  get isBehind(): boolean {
    return this.writer.isFull
  }

  /** Resolves when the exchanges of `lateAcks` are complete, or the connection has ended. */
  async awaitPubrels(): Promise<void> {
    await Promise.allSettled(Array.from(this.watch.lateAcks?.received ?? [], (one) => this.ackOf(pubrelKey + one)))
  }

  pause(): void {
    this.isPaused = true
    this.socket.pause()
  }

  resume(): void {
    if (this.isPaused) this.progressAt = performance.now()
    this.isPaused = false
    this.socket.resume()
  }

  /**
   * Sends DISCONNECT after everything else. Resolves when the broker has closed the connection, or has been silent for a
   * second after the time for the upload.
   */
  async close(reasonCode = 0, properties: PropertyList = []): Promise<void> {
    clearInterval(this.keepAlive)
    if (this.failure !== undefined) return
    this.trace?.("sending DISCONNECT")
    this.onDelivery = () => {}
    this.writer.end()
    this.failure = new BrokerFailed(`${this.name}: closed`)
    this.resume()
    this.socket.end(encodeDisconnect(this.version, reasonCode, properties))
    this.isClosing = true
    this.progressAt = performance.now()
    this.watchSilence()
    await this.closed.promise
  }

  private get isWaiting(): boolean {
    return this.waiting.size + this.pings.length > 0 || this.writer.isAwaited || this.isClosing
  }

  private beginWait(): void {
    if (!this.isWaiting) this.progressAt = performance.now()
    this.watchdog ??= setTimeout(() => this.watchSilence(), timeoutMillis).unref()
  }

  /** The client cannot see how far an upload has come, so the broker gets the time for it at the minimum rate. */
  private watchSilence(): void {
    clearTimeout(this.watchdog)
    this.watchdog = undefined
    if (!this.isWaiting) return
    const now = performance.now()
    if (this.isPaused) this.progressAt = now
    const unproved = Math.min(this.publishedBytes - this.provedBytes, this.largestPublishBytes + bufferedBytes)
    const left = this.progressAt + (this.isClosing ? farewellMillis : timeoutMillis) + millisAtMinimumRate(unproved) -
      now
    if (left > 0) this.watchdog = setTimeout(() => this.watchSilence(), Math.min(left, timeoutMillis)).unref()
    else if (this.isClosing) this.socket.destroy()
    else this.end("the broker does not respond", "ETIMEDOUT")
  }

  private onEnded(): void {
    this.isClosing = false
    clearTimeout(this.watchdog)
    this.closed.resolve()
  }

  private nextIdentifier(): number {
    do this.lastIdentifier = this.lastIdentifier % 65_535 + 1
    while (this.waiting.has(this.lastIdentifier))
    return this.lastIdentifier
  }

  private ask(key: number, packet: Buffer): Promise<ReasonCodes> {
    if (this.failure === undefined) this.writer.send(packet)
    return this.ackOf(key)
  }

  private ackOf(key: number): Promise<ReasonCodes> {
    return new Promise((resolve, reject) => {
      if (this.failure !== undefined) return reject(this.failure)
      this.beginWait()
      this.waiting.set(key, { resolve, reject, proves: key < pubrelKey ? this.publishedBytes : 0 })
    })
  }

  private onAck(key: number, codes: ReasonCodes): void {
    const waiter = this.waiting.get(key)
    this.waiting.delete(key)
    if (waiter !== undefined) this.settle(waiter, codes)
  }

  private settle({ proves, resolve }: Waiter, codes: ReasonCodes): void {
    this.provedBytes = Math.max(this.provedBytes, proves)
    resolve(codes)
  }

  private fail(error: BrokerFailed): void {
    if (this.failure !== undefined) return
    this.failure = error
    clearInterval(this.keepAlive)
    const all = [...this.waiting.values(), ...this.pings.splice(0)]
    this.waiting.clear()
    this.writer.end()
    this.socket.destroy()
    for (const { reject } of all) reject(error)
    if (this.isAccepted) this.watch.onLost?.(error)
  }

  private lost(reason: string, code: string, hasTls: boolean): void {
    if (!this.isConnected) return this.end(hasTls ? handshakeReasons.get(code) ?? reason : reason, code)
    if (this.hasResponded) return this.end(reason, code)
    // Many servers close the connection without a response if the protocol is wrong. Brokers for MQTT 3 do so for MQTT 5.
    const guess = `${reason}. Perhaps this port expects ${hasTls ? "a client certificate" : "TLS"} or WebSocket`
    if (this.version !== 5) return this.end(guess, code)
    const reasonCode = ReasonCode.UnsupportedProtocolVersion
    this.fail(new BrokerFailed(`${this.name}: ${guess}, or ${reasonText(reasonCode)}`, { _tag: "Refused", reasonCode }))
  }

  private end(reason: string, code: string): void {
    if (this.isConnected) this.fail(new BrokerFailed(`${this.name}: ${reason}`, { _tag: "Lost", reason }))
    else this.fail(new BrokerFailed(`${this.name}: ${reason}`, { _tag: "Unreachable", code }, this.name))
  }

  private refusal(reasonCode: number): BrokerFailed {
    const line = `${this.name} refuses the connection: ${reasonText(reasonCode)}`
    return new BrokerFailed(line, { _tag: "Refused", reasonCode })
  }

  onClosed(reason: string): void {
    this.end(reason, "")
    this.onEnded()
  }

  onData(chunk: Buffer): void {
    this.progressAt = performance.now()
    const expects = this.hasResponded ? undefined : otherProtocol(chunk)
    if (expects !== undefined) {
      this.fail(new BrokerFailed(`${this.name}: ${portExpects[expects]}`, { _tag: "WrongPort", expects }))
    }
    this.hasResponded = true
    if (this.failure !== undefined) return
    try {
      this.reader.push(chunk)
      while (this.failure === undefined && this.reader.next()) {
        if (this.watch.admits?.(this.reader) !== false) this.onPacket()
      }
    } catch (error) {
      const reason = errorMessage(error)
      this.fail(new BrokerFailed(`${this.name}: ${reason}`, { _tag: "Lost", reason, cause: error }))
    }
  }

  private onPacket(): void {
    const { bodyStart, buffer, end, header } = this.reader
    const type = header >> 4
    switch (type) {
      case PacketType.Connack:
        return this.onConnack()
      case PacketType.Publish:
        return this.onPublish()
      case PacketType.Suback:
      case PacketType.Unsuback: {
        this.trace?.(`received ${type === PacketType.Suback ? "SUBACK" : "UNSUBACK"}`)
        const bytes = new ByteReader(buffer, bodyStart, end)
        const identifier = bytes.uint16()
        if (this.version === 5) {
          const length = bytes.variableByteInteger()
          bytes.position += length
        }
        const codes = [...buffer.subarray(bytes.position, end)]
        if (type === PacketType.Suback) this.watch.trace?.(`Subscribed (mid: ${identifier}): ${codes.join(", ")}`)
        return this.onAck(identifier, codes)
      }
      case PacketType.Pingresp: {
        this.trace?.("received PINGRESP")
        // A PINGRESP proves only what came before the oldest PINGREQ.
        const proves = this.pings[0]?.proves ?? 0
        for (const ping of this.pings.splice(0)) this.settle({ ...ping, proves }, success)
        return
      }
      case PacketType.Disconnect: {
        const code = end > bodyStart ? buffer[bodyStart] ?? 0 : 0
        this.trace?.(`received DISCONNECT (${code})`)
        return this.fail(
          new BrokerFailed(`${this.name} ends the connection: ${reasonText(code)}`, { _tag: "Ended", reasonCode: code })
        )
      }
    }
    this.onAcknowledgement()
  }

  private onAcknowledgement(): void {
    const type = this.reader.header >> 4
    const acknowledgement = decodeAcknowledgement(this.reader, this.version)
    const identifier = acknowledgement & 0xffff
    const code = acknowledgement >>> 16
    if (type === PacketType.Pubrel) {
      this.trace?.(`received PUBREL (Mid: ${identifier})`)
      this.acknowledge(PacketType.Pubcomp, identifier)
      const delivery = this.released.get(identifier)
      this.released.delete(identifier)
      this.watch.lateAcks?.received.delete(identifier)
      this.onAck(pubrelKey + identifier, success)
      if (delivery !== undefined) this.onDelivery(delivery)
    } else if (type === PacketType.Pubrec && code < 0x80) {
      this.trace?.(`received PUBREC (Mid: ${identifier})`)
      this.acknowledge(PacketType.Pubrel, identifier)
    } else {
      const name = type === PacketType.Puback ? "PUBACK" : type === PacketType.Pubrec ? "PUBREC" : "PUBCOMP"
      this.trace?.(`received ${name} (Mid: ${identifier}, RC:${code})`)
      this.onAck(identifier, code === 0 ? success : [code])
    }
  }

  private onConnack(): void {
    const { bodyStart, buffer, end } = this.reader
    const code = buffer[bodyStart + 1] ?? ReasonCode.UnspecifiedError
    // A broker of MQTT 3 responds in its own form.
    const isOld = this.version === 5 && end - bodyStart === 2
    if (this.version === 5 && !isOld) {
      const connack = decodeConnack(this.reader, 5)
      this.receiveMaximum = connack.receiveMaximum
      this.maximumPacketSize = connack.maximumPacketSize
      this.clientId = connack.assignedClientId ?? this.clientId
    }
    this.trace?.(`received CONNACK (${code})`)
    if (isOld) return this.fail(this.refusal(ReasonCode.UnsupportedProtocolVersion))
    this.isAccepted = code === 0
    if (this.isAccepted && ((buffer[bodyStart] ?? 0) & 1) === 0) this.watch.lateAcks?.received.clear()
    this.onAck(connackKey, [code])
  }

  private onPublish(): void {
    const delivery = new ReceivedPublish(this.reader, this.version)
    const { packetIdentifier, qos } = delivery
    this.trace?.(`received PUBLISH (d${delivery.dup ? 1 : 0}, ${described(delivery, packetIdentifier)})`)
    const { lateAcks } = this.watch
    // A trace keeps Mosquitto's order, in which a message with QoS 2 follows its PUBCOMP.
    if (lateAcks !== undefined && (qos === 1 || (qos === 2 && this.trace === undefined))) {
      const type = qos === 1 ? PacketType.Puback : PacketType.Pubrec
      const isRepeat = qos === 2 && lateAcks.received.has(packetIdentifier)
      this.traceAcknowledgement(type, packetIdentifier)
      lateAcks.defer(() => {
        if (qos === 2) lateAcks.received.add(packetIdentifier)
        writeAcknowledgement(this.writer.room(5), type, packetIdentifier, 0, this.version)
      })
      return isRepeat ? undefined : this.onDelivery(delivery)
    }
    if (qos === 1) this.acknowledge(PacketType.Puback, packetIdentifier)
    if (qos < 2) return this.onDelivery(delivery)
    this.released.set(packetIdentifier, delivery)
    this.acknowledge(PacketType.Pubrec, packetIdentifier)
  }

  private acknowledge(type: AcknowledgementType, packetIdentifier: number): void {
    this.traceAcknowledgement(type, packetIdentifier)
    writeAcknowledgement(this.writer.room(5), type, packetIdentifier, 0, this.version)
  }

  private traceAcknowledgement(type: AcknowledgementType, packetIdentifier: number): void {
    this.trace?.(`sending ${sentAcknowledgements.get(type)?.replace("$", String(packetIdentifier))}`)
  }
}

const sentAcknowledgements: ReadonlyMap<AcknowledgementType, string> = new Map([
  [PacketType.Puback, "PUBACK (m$, rc0)"],
  [PacketType.Pubrec, "PUBREC (m$, rc0)"],
  [PacketType.Pubrel, "PUBREL (m$)"],
  [PacketType.Pubcomp, "PUBCOMP (m$)"]
])

const described = ({ payload, qos, retain, topic }: Message | ReceivedPublish, packetIdentifier: number): string =>
  `q${qos}, r${retain ? 1 : 0}, m${packetIdentifier}, '${topic}', ... (${payload.length} bytes)`

/** The part of a socket of node:net that a client needs. */
interface ClientSocket {
  write(bytes: Buffer): boolean
  end(bytes: Uint8Array): void
  destroy(): void
  pause(): void
  resume(): void
}

/** Writes the packets of a client to its socket. All packets of one turn of the event loop go out in one write. */
class PacketWriter {
  /** True while the socket has too many unsent bytes. `drained` says when to continue. */
  isFull = false
  private readonly socket: ClientSocket
  private readonly out = new Output()
  private written = 0
  private isFlushing = false
  private isOver = false
  private readonly drains: Array<() => void> = []

  constructor(socket: ClientSocket) {
    this.socket = socket
  }

  /** The caller writes `size` bytes at once. */
  room(size: number): Output {
    const { out } = this
    const { buffer } = out
    if (out.position + size > buffer.length) this.flush()
    out.reserve(size)
    if (out.buffer !== buffer) this.written = 0
    if (!this.isFlushing) {
      this.isFlushing = true
      queueMicrotask(() => {
        this.isFlushing = false
        this.flush()
      })
    }
    return out
  }

  send(packet: Buffer): void {
    this.room(packet.length).append(packet, 0, packet.length)
  }

  get isAwaited(): boolean {
    return this.drains.length > 0
  }

  drained(): Promise<void> {
    return this.isFull && !this.isOver ? new Promise((resolve) => this.drains.push(resolve)) : Promise.resolve()
  }

  /** Writes the waiting packets. Later packets are dropped. */
  end(): void {
    this.flush()
    this.isOver = true
    this.onDrain()
  }

  private flush(): void {
    const { buffer, position } = this.out
    if (this.written === position || this.isOver) return
    const bytes = buffer.subarray(this.written, position)
    this.written = position
    if (!this.socket.write(bytes)) this.isFull = true
  }

  onDrain(): void {
    this.isFull = false
    for (const go of this.drains.splice(0)) go()
  }
}
