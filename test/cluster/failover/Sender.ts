// A publisher that records each message. After a new CONNECT it sends its open exchanges again, as MQTT demands.
import type { Packet } from "mqtt-packet"
import { type Door, MiniClient } from "../../product/crash/MiniClient.ts"

export interface Sent {
  /** The publisher and the number of its connection. Messages of one stream have to keep their order. */
  readonly stream: string
  /** "stream:serial" */
  readonly payload: string
  readonly topic: string
  readonly qos: 1 | 2
  readonly delaySeconds: number
  /** From the PUBLISH to its response, on the monotonic clock. */
  readonly wait: { readonly from: number; to: number }
  isAcknowledged: boolean
  /** The message was also sent on a later connection, which may have led to another node. */
  isResent: boolean
}

const day = 86_400

export class Sender {
  readonly name: string
  readonly sent: Array<Sent> = []
  client: MiniClient | undefined
  /** How often the publisher found its durable session gone. */
  losses = 0
  private readonly qos: 1 | 2
  private readonly isDurable: boolean
  private readonly inFlight = new Map<number, Sent>()
  private connections = 0

  constructor(name: string, qos: 1 | 2, session: "durable" | "clean") {
    this.name = name
    this.qos = qos
    this.isDurable = session === "durable"
  }

  get isIdle(): boolean {
    return this.inFlight.size === 0
  }

  async connect(door: Door, signal: AbortSignal): Promise<void> {
    const onPacket = (packet: Packet, from: MiniClient) => this.onPacket(packet, from)
    const expiry = this.isDurable ? day : 0
    const client = this.client = await MiniClient.connect(door, { clientId: this.name, expiry, onPacket, signal })
    if (this.connections++ > 0 && !client.sessionPresent) {
      if (this.isDurable) this.losses++
      this.inFlight.clear()
    }
    for (const [messageId, message] of this.inFlight) {
      if (message.isAcknowledged) client.send({ cmd: "pubrel", messageId })
      else {
        message.isResent = true
        this.send(messageId, message)
      }
    }
  }

  /** Does nothing while the publisher has no connection. */
  publish(topic: string, delaySeconds: number): Sent | undefined {
    const messageId = this.sent.length % 65_535 + 1
    if (this.client?.closed !== false) return undefined
    const stream = `${this.name}.${this.connections}`
    const payload = `${stream}:${this.sent.length + 1}`
    const [{ qos }, wait] = [this, { from: performance.now(), to: Infinity }]
    const message = { stream, payload, topic, delaySeconds, qos, wait, isAcknowledged: false, isResent: false }
    this.sent.push(message)
    this.inFlight.set(messageId, message)
    this.send(messageId, message)
    return message
  }

  private send(messageId: number, { delaySeconds, isResent, payload, qos, topic: target }: Sent): void {
    const topic = delaySeconds > 0 ? `$delayed/${delaySeconds}/${target}` : target
    this.client?.send({ cmd: "publish", topic, payload, qos, dup: isResent, retain: false, messageId })
  }

  private onPacket(packet: Packet, client: MiniClient): void {
    if (packet.cmd !== "puback" && packet.cmd !== "pubrec" && packet.cmd !== "pubcomp") return
    const { cmd, messageId = 0, reasonCode = 0 } = packet
    const message = this.inFlight.get(messageId)
    if (message === undefined) return
    message.wait.to = Math.min(message.wait.to, performance.now())
    if (cmd !== "pubcomp") message.isAcknowledged = reasonCode < 0x80
    if (cmd === "pubrec" && message.isAcknowledged) client.send({ cmd: "pubrel", messageId })
    else this.inFlight.delete(messageId)
  }
}
