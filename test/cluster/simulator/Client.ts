// A simulated MQTT 5 client. It keeps its session state as the specification says, connects to any node when it loses
// its connection, and records what it sees for the checker.
import { PacketType } from "../../../src/mqtt/Packet.ts"
import type { TcpSocket } from "../../../src/base/platform/Tcp.ts"
import { mqttPort } from "./Machine.ts"
import type { Network } from "./Network.ts"
import * as packets from "./packets.ts"
import type { World } from "./World.ts"

/** One connection, from its CONNECT on. A time is Infinity until its event has happened. */
export interface Visit {
  readonly node: string
  readonly terms: packets.ConnectTerms
  readonly askedAt: number
  acceptedAt: number
  subscribedAt: number
  subscribedTo?: string
  endedAt: number
  sessionPresent: boolean
}

export interface Sent {
  readonly topic: string
  readonly payload: string
  readonly qos: 1 | 2
  readonly retain: boolean
  /** The bytes of the properties, as Latin-1. */
  readonly properties: string
  readonly identifier: number
  readonly at: number
  /** Set for a delayed message: the time at which a node has published it. */
  readonly routedAt?: number
  /** The connections on which the PUBLISH went out. */
  readonly visits: Array<Visit>
  acknowledgedAt: number
}

export interface Delivery {
  readonly topic: string
  readonly payload: string
  readonly properties: string
  readonly at: number
  readonly visit: Visit
}

export class Client {
  readonly id: string
  readonly visits: Array<Visit> = []
  readonly sent: Array<Sent> = []
  readonly received: Array<Delivery> = []
  /** QoS 2 messages that came with a packet identifier that was not released yet. */
  readonly ignored: Array<Delivery> = []
  terms: packets.ConnectTerms = { cleanStart: false, isDurable: true }
  /** The client subscribes to this in each new session. */
  topicFilter: string | undefined
  onAccepted: () => void = () => {}
  /** False: the client stays away when it loses its connection. */
  reconnects = true
  /** The client acknowledges each message after this time. */
  workMillis = 0
  /** How many unfinished messages the client sends, whatever CONNACK says. */
  window = 20
  private lastIdentifier = 0
  private readonly network: Network
  private readonly world: World
  private readonly nodes: ReadonlyArray<string>
  private readonly keepAliveSeconds: number
  private socket: TcpSocket | undefined
  /** Cancels the attempt to connect, the wait for it, or the keep alive. */
  private cancel: () => void = () => {}
  private hasHeard = false
  private isSubscribed = false
  private readonly unfinished = new Map<number, Sent>()
  private readonly unreleased = new Set<number>()
  private readonly unsent: Array<Pick<Sent, "payload" | "properties" | "qos" | "retain" | "topic">> = []

  constructor(id: string, network: Network, nodes: ReadonlyArray<string>) {
    this.id = id
    this.network = network
    this.world = network.world
    this.nodes = nodes
    this.keepAliveSeconds = this.world.pick([3, 6, 12])
  }

  get visit(): Visit {
    return this.visits[this.visits.length - 1]
  }

  get isConnected(): boolean {
    return this.socket !== undefined && this.visit.acceptedAt < Infinity
  }

  get isIdle(): boolean {
    return this.unfinished.size + this.unsent.length === 0
  }

  connect(node = this.world.pick(this.nodes)): void {
    this.leave("close")
    const handlers = {
      open: (socket: TcpSocket) => this.opened(socket, node),
      data: (socket: TcpSocket, bytes: Buffer) => this.read(socket, bytes),
      drain: () => {},
      close: (socket: TcpSocket) => socket === this.socket && this.lost()
    }
    this.cancel = this.network.connect(
      { host: node, port: mqttPort, timeoutMillis: 1_000 },
      handlers,
      () => this.lost()
    )
  }

  /** With "vanish" the node does not notice anything, as when a device changes its network. */
  leave(how: "disconnect" | "close" | "vanish"): void {
    this.cancel()
    if (this.socket === undefined) return
    this.world.trace?.(`${this.id} leaves ${this.visit.node}: ${how}`)
    if (how === "disconnect") this.write(packets.disconnect)
    if (how !== "vanish") this.socket.destroy()
    this.socket = undefined
    this.visit.endedAt = this.world.now
  }

  connectAfter(millis: number): void {
    this.cancel()
    this.wait(millis, () => this.connect())
  }

  /**
   * The process is killed. The next one resumes the session without its state, and numbers its packets from 1. Returns
   * the number of unfinished messages.
   */
  restart(): number {
    const { size } = this.unfinished
    this.leave("close")
    this.world.trace?.(`${this.id} restarts without its state`)
    this.unfinished.clear()
    this.unreleased.clear()
    this.unsent.length = 0
    this.lastIdentifier = 0
    this.connectAfter(this.world.spread(1, 500))
    return size
  }

  /** The client connects anew, and subscribes whatever CONNACK says. */
  subscribeAgain(): void {
    this.isSubscribed = false
    this.connect()
  }

  publish(topic: string, payload: string, qos: 1 | 2, retain = false, properties = ""): void {
    this.unsent.push({ topic, payload, qos, retain, properties })
    this.sendWaiting()
  }

  private sendWaiting(): void {
    while (this.isConnected && this.unsent.length > 0 && this.unfinished.size < this.window) {
      const identifier = ++this.lastIdentifier
      const sent = { ...this.unsent.shift(), identifier, at: this.world.now, visits: [], acknowledgedAt: Infinity }
      this.sent.push(sent)
      this.unfinished.set(identifier, sent)
      this.send(sent)
    }
  }

  private send(sent: Sent): void {
    if (sent.acknowledgedAt < Infinity) return this.write(packets.pubrel(sent.identifier))
    this.world.trace?.(`${this.id} publishes ${sent.payload} with QoS ${sent.qos} on ${this.visit.node}`)
    this.write(packets.publish(sent, sent.visits.length > 0))
    sent.visits.push(this.visit)
  }

  private wait(millis: number, run: () => void): void {
    const event = this.world.after(millis, run)
    this.cancel = () => (event.run = null)
  }

  private opened(socket: TcpSocket, node: string): TcpSocket {
    const { terms, world } = this
    const times = { askedAt: world.now, acceptedAt: Infinity, subscribedAt: Infinity, endedAt: Infinity }
    this.visits.push({ node, terms, sessionPresent: false, ...times })
    this.socket = socket
    world.trace?.(`${this.id} connects to ${node}${terms.cleanStart ? " with a clean start" : ""}`)
    this.write(packets.connect(this.id, this.keepAliveSeconds, terms))
    this.keepAlive()
    return socket
  }

  private keepAlive(): void {
    this.hasHeard = false
    this.wait(this.keepAliveSeconds * 1_000, () => {
      if (!this.hasHeard) return this.lost()
      this.write(packets.pingreq)
      this.keepAlive()
    })
  }

  private lost(): void {
    this.leave("close")
    if (this.reconnects) this.connectAfter(this.world.spread(5, 2_000))
  }

  private write(bytes: Buffer): void {
    this.socket.write(bytes, 0, bytes.length)
  }

  /** The network delivers whole writes, and the broker writes whole packets. */
  private read(socket: TcpSocket, bytes: Buffer): void {
    for (let at = 0; at < bytes.length && socket === this.socket;) {
      const isLong = bytes[at + 1] > 127
      const start = at + (isLong ? 3 : 2)
      const end = start + (isLong ? bytes[at + 1] - 128 + bytes[at + 2] * 128 : bytes[at + 1])
      this.hasHeard = true
      this.onPacket(bytes[at], bytes, start, end)
      at = end
    }
  }

  private onPacket(first: number, bytes: Buffer, start: number, end: number): void {
    const identifier = bytes[start] << 8 | bytes[start + 1]
    switch (first >> 4) {
      case PacketType.Connack:
        return bytes[start + 1] === 0 ? this.accepted(bytes[start] === 1) : this.lost()
      case PacketType.Publish:
        return this.onPublish(first >> 1 & 3, bytes, start, end)
      case PacketType.Puback:
      case PacketType.Pubrec: {
        const sent = this.unfinished.get(identifier)
        if (sent === undefined) return
        if (end > start + 2 && bytes[start + 2] >= 0x80) return this.refused(sent)
        this.world.trace?.(`${this.id} has the acknowledgement of ${sent.payload}`)
        sent.acknowledgedAt = this.world.now
        return sent.qos === 1 ? this.finish(identifier) : this.send(sent)
      }
      case PacketType.Pubcomp:
        return this.finish(identifier)
      case PacketType.Pubrel:
        this.unreleased.delete(identifier)
        return this.write(packets.pubcomp(identifier))
      case PacketType.Suback:
        this.world.trace?.(`${this.id} has subscribed to ${this.topicFilter}`)
        this.isSubscribed = true
        this.visit.subscribedAt = this.world.now
        this.visit.subscribedTo = this.topicFilter
        return
      case PacketType.Disconnect:
        return this.lost()
    }
  }

  /** The client gives a refused message up. But it repeats its status as long as the connection lasts. */
  private refused({ identifier, payload, qos, retain, topic }: Sent): void {
    const { socket, world } = this
    world.trace?.(`${this.id} has a refusal of ${payload}`)
    if (retain) world.after(500, () => socket === this.socket && this.publish(topic, payload, qos, retain))
    this.finish(identifier)
  }

  private finish(identifier: number): void {
    this.unfinished.delete(identifier)
    this.sendWaiting()
  }

  private accepted(sessionPresent: boolean): void {
    const { visit, world } = this
    world.trace?.(`${this.id} is on ${visit.node}, session present ${Number(sessionPresent)}`)
    visit.acceptedAt = world.now
    visit.sessionPresent = sessionPresent
    if (!sessionPresent) {
      this.unfinished.clear()
      this.unreleased.clear()
      this.isSubscribed = false
    }
    if (!this.isSubscribed && this.topicFilter !== undefined) this.write(packets.subscribe(this.topicFilter))
    for (const sent of this.unfinished.values()) this.send(sent)
    this.sendWaiting()
    this.onAccepted()
  }

  private onPublish(qos: number, bytes: Buffer, start: number, end: number): void {
    const topicEnd = start + 2 + bytes[start + 1]
    const identifier = bytes.readUInt16BE(topicEnd)
    const payload = bytes.toString("latin1", topicEnd + 3 + bytes[topicEnd + 2], end)
    const isKnown = qos === 2 && this.unreleased.has(identifier)
    this.world.trace?.(`${this.id} ${isKnown ? "ignores" : "gets"} ${payload} as packet ${identifier}`)
    const deliveries = isKnown ? this.ignored : this.received
    deliveries.push({
      topic: bytes.toString("latin1", start + 2, topicEnd),
      payload,
      properties: bytes.toString("latin1", topicEnd + 3, topicEnd + 3 + bytes[topicEnd + 2]),
      at: this.world.now,
      visit: this.visit
    })
    if (qos === 2) this.unreleased.add(identifier)
    const { socket, workMillis } = this
    const response = qos === 2 ? packets.pubrec(identifier) : packets.puback(identifier)
    if (workMillis === 0) this.write(response)
    else this.world.after(workMillis, () => socket === this.socket && this.write(response))
  }
}
