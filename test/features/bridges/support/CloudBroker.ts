// A broker of the tests with the limits of a cloud service. It notes what it takes, and why it closes a connection. The
// bridge under test has to respect the limits: `offences` stays empty then, except where a test wants one.
import {
  generate,
  type IConnectPacket,
  type IPublishPacket,
  type ISubscribePacket,
  type Packet,
  parser
} from "mqtt-packet"
import { createServer, type Server, type Socket } from "node:net"
import { setTimeout as delay } from "node:timers/promises"

export interface CloudRules {
  /** The only version that it speaks. */
  readonly version: 4 | 5
  /** It closes the connection if a message has a higher QoS. */
  readonly maximumQoS: 0 | 1 | 2
  readonly maxPayloadBytes: number
  readonly maxTopicLevels: number
  /** What it does with a message that it never takes. With MQTT 3.1.1 it can only close the connection. */
  readonly refuses: "by closing" | "with a reason code"
  readonly maxFiltersPerSubscribe: number
  /** Messages that it has not acknowledged yet. */
  readonly receiveMaximum: number
  /** 0 = it takes the keep alive of the client. */
  readonly serverKeepAliveSeconds: number
  /** It acknowledges after this time, so that messages pile up. */
  readonly acknowledgeMillis: number
  /** False = MQTT 3.1.1 with the bridge bit is an unknown version. */
  readonly knowsBridgeBit: boolean
  /** True = it closes the connection without CONNACK if it does not know the version. */
  readonly isSilentAtOtherVersions: boolean
  /** True = it names its limits in CONNACK. */
  readonly tellsLimits: boolean
}

const likeAws: CloudRules = {
  version: 5,
  maximumQoS: 1,
  maxPayloadBytes: 128 * 1024,
  maxTopicLevels: 8,
  refuses: "with a reason code",
  maxFiltersPerSubscribe: 8,
  receiveMaximum: 100,
  serverKeepAliveSeconds: 0,
  acknowledgeMillis: 0,
  knowsBridgeBit: false,
  isSilentAtOtherVersions: false,
  tellsLimits: true
}

export interface Taken {
  readonly topic: string
  readonly payload: string
  readonly qos: number
  readonly retain: boolean
}

const unsupportedVersion = { 4: 1, 5: 0x84 } as const
const packetTooLarge = 0x95
const topicNameInvalid = 0x90
const receiveMaximumExceeded = 0x93
const qosNotSupported = 0x9b

export class CloudBroker {
  readonly taken: Array<Taken> = []
  /** Why it has closed connections or refused packets. */
  readonly offences: Array<string> = []
  readonly connects: Array<IConnectPacket> = []
  /** The filters of each SUBSCRIBE. */
  readonly subscribes: Array<ReadonlyArray<string>> = []
  pings = 0
  /** True = it neither takes nor acknowledges messages, and says nothing about it. */
  isStuck = false
  /** The most messages that were unacknowledged at a time. */
  mostUnacknowledged = 0
  private readonly rules: CloudRules
  private readonly server: Server
  private readonly clients = new Set<CloudClient>()

  private constructor(server: Server, rules: CloudRules) {
    this.server = server
    this.rules = rules
    server.on("connection", (socket: Socket) => {
      const client = new CloudClient(socket, this, rules)
      this.clients.add(client)
      socket.on("close", () => this.clients.delete(client))
    })
  }

  static start(rules: Partial<CloudRules> = {}): Promise<CloudBroker> {
    const server = createServer({ noDelay: true })
    return new Promise((resolve, reject) => {
      server.once("error", reject)
      server.listen(0, "127.0.0.1", () => resolve(new CloudBroker(server, { ...likeAws, ...rules })))
    })
  }

  get port(): number {
    const address = this.server.address()
    return address !== null && typeof address === "object" ? address.port : 0
  }

  /** To every client with a connection, whatever it has subscribed to. */
  publish(topic: string, payload: string, qos: 0 | 1 = 0): void {
    for (const client of this.clients) client.publish(topic, payload, qos)
  }

  /** Resolves once this is true. It fails with what the remote broker has seen. */
  async until(isSo: (remote: this) => boolean): Promise<void> {
    for (const deadline = Date.now() + 60_000; !isSo(this); await delay(10)) {
      if (Date.now() < deadline) continue
      const { connects, offences, subscribes, taken } = this
      const last = taken.slice(-3).map((one) => ({ ...one, payload: one.payload.slice(0, 50) }))
      throw new Error(
        `not within a minute: ${isSo}\n${
          JSON.stringify({
            connects: connects.length,
            offences: offences.slice(-5),
            subscribes,
            taken: taken.length,
            last
          })
        }`
      )
    }
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close()
    await new Promise<void>((resolve) => this.server.close(() => resolve()))
  }
}

class CloudClient {
  private readonly socket: Socket
  private readonly remote: CloudBroker
  private readonly rules: CloudRules
  private unacknowledged = 0
  private identifier = 0
  private silence: ReturnType<typeof setTimeout> | undefined
  private silenceMillis = 0
  private isAccepted = false

  constructor(socket: Socket, remote: CloudBroker, rules: CloudRules) {
    this.socket = socket
    this.remote = remote
    this.rules = rules
    const incoming = parser()
    incoming.on("packet", (packet: Packet) => {
      if (socket.destroyed) return
      this.silence?.refresh()
      this.take(packet)
    })
    incoming.on("error", (error: Error) => this.offend(`a packet that it cannot read: ${error.message}`))
    socket.on("data", (chunk: Buffer) => void incoming.parse(chunk))
    socket.on("error", () => {})
    socket.on("close", () => clearTimeout(this.silence))
  }

  publish(topic: string, payload: string, qos: 0 | 1): void {
    if (!this.isAccepted) return
    const messageId = this.identifier = this.identifier % 65_535 + 1
    this.send({ cmd: "publish", topic, payload, qos, messageId, dup: false, retain: false })
  }

  close(): void {
    this.socket.destroy()
  }

  private send(packet: Packet): void {
    if (!this.socket.destroyed) this.socket.write(generate(packet, { protocolVersion: this.rules.version }))
  }

  /** Closes the connection. A remote MQTT 5 broker says why. */
  private offend(what: string, reasonCode = 0x82): void {
    this.remote.offences.push(what)
    if (this.rules.version === 5 && this.isAccepted) this.send({ cmd: "disconnect", reasonCode })
    this.socket.destroySoon()
  }

  private take(packet: Packet): void {
    switch (packet.cmd) {
      case "connect":
        return this.onConnect(packet)
      case "publish":
        return this.onPublish(packet)
      case "subscribe":
        return this.onSubscribe(packet)
      case "unsubscribe":
        return this.send({
          cmd: "unsuback",
          messageId: packet.messageId ?? 0,
          granted: packet.unsubscriptions.map(() => 0)
        })
      case "pingreq":
        this.remote.pings++
        return this.send({ cmd: "pingresp" })
      case "disconnect":
        return this.close()
    }
  }

  private onConnect(packet: IConnectPacket): void {
    const { knowsBridgeBit, maximumQoS, receiveMaximum, serverKeepAliveSeconds, tellsLimits, version } = this.rules
    const { bridgeMode = false, keepalive = 0 } = packet
    this.remote.connects.push(packet)
    if (packet.protocolVersion !== version || (bridgeMode && !knowsBridgeBit)) {
      const code = unsupportedVersion[version]
      if (!this.rules.isSilentAtOtherVersions) {
        this.send({ cmd: "connack", sessionPresent: false, returnCode: code, reasonCode: code })
      }
      return void this.socket.destroySoon()
    }
    const seconds = version === 5 && serverKeepAliveSeconds > 0 ? serverKeepAliveSeconds : keepalive
    this.silenceMillis = seconds * 1_500
    if (seconds > 0) this.silence = setTimeout(() => this.offend("no packet within the keep alive"), this.silenceMillis)
    this.isAccepted = true
    this.send({
      cmd: "connack",
      sessionPresent: false,
      returnCode: 0,
      reasonCode: 0,
      ...(version === 5 && tellsLimits && {
        properties: {
          receiveMaximum,
          maximumQoS: maximumQoS === 2 ? undefined : maximumQoS,
          maximumPacketSize: this.rules.maxPayloadBytes + 1_000,
          ...(serverKeepAliveSeconds > 0 && { serverKeepAlive: serverKeepAliveSeconds })
        }
      })
    })
  }

  private onPublish({ messageId = 0, payload, qos, retain, topic }: IPublishPacket): void {
    const { acknowledgeMillis, maximumQoS, maxPayloadBytes, maxTopicLevels, receiveMaximum } = this.rules
    if (this.remote.isStuck) return
    if (qos > maximumQoS) return this.offend(`QoS ${qos}`, qosNotSupported)
    if (qos > 0) this.unacknowledged++
    this.remote.mostUnacknowledged = Math.max(this.remote.mostUnacknowledged, this.unacknowledged)
    if (this.unacknowledged > receiveMaximum) return this.offend("more than Receive Maximum", receiveMaximumExceeded)
    const error = payload.length > maxPayloadBytes
      ? { what: `${payload.length} bytes for ${topic}`, reasonCode: packetTooLarge }
      : topic.split("/").length > maxTopicLevels
      ? { what: `the levels of ${topic}`, reasonCode: topicNameInvalid }
      : undefined
    if (error !== undefined && (qos === 0 || this.rules.refuses === "by closing" || this.rules.version === 4)) {
      return this.offend(error.what, error.reasonCode)
    }
    if (error === undefined) this.remote.taken.push({ topic, payload: payload.toString(), qos, retain })
    else this.remote.offences.push(error.what)
    if (qos === 0) return
    // PUBACK has no reason code for a packet that is too large, so services use the one for any other reason.
    const reasonCode = error === undefined ? 0 : error.reasonCode === packetTooLarge ? 0x80 : error.reasonCode
    const acknowledge = () => {
      this.unacknowledged--
      this.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId, reasonCode })
    }
    if (acknowledgeMillis > 0) setTimeout(acknowledge, acknowledgeMillis)
    else acknowledge()
  }

  private onSubscribe({ messageId = 0, subscriptions }: ISubscribePacket): void {
    const { maxFiltersPerSubscribe, maximumQoS } = this.rules
    if (subscriptions.length > maxFiltersPerSubscribe) return this.offend(`${subscriptions.length} filters`)
    this.remote.subscribes.push(subscriptions.map(({ topic }) => topic))
    this.send({ cmd: "suback", messageId, granted: subscriptions.map(({ qos }) => Math.min(qos, maximumQoS)) })
  }
}
