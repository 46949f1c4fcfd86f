// A small MQTT 5 client for measurements of single packets in a cluster.
import * as net from "node:net"
import { setTimeout as pause } from "node:timers/promises"
import { generate, type Packet, parser } from "mqtt-packet"
import { ReasonCode } from "../../src/mqtt/ReasonCode.ts"

const retryMillis = 250

export class ProbeClient {
  readonly socket: net.Socket
  readonly packets: Array<Packet> = []
  private wake: () => void = () => {}

  private constructor(socket: net.Socket) {
    this.socket = socket
    const incoming = parser({ protocolVersion: 5 })
    incoming.on("packet", (packet) => {
      this.packets.push(packet)
      this.wake()
    })
    socket.on("data", (chunk) => void incoming.parse(Buffer.from(chunk)))
    socket.on("error", () => {})
  }

  /** If the broker refuses the client, the `cause` of the error is the reason code. */
  static async connect(
    port: number,
    clientId: string,
    expiry: number,
    localAddress?: string,
    keepalive = 0
  ): Promise<{ client: ProbeClient; millis: number; present: boolean }> {
    const socket = net.connect({ host: "127.0.0.1", port, localAddress, noDelay: true })
    await new Promise((resolve) => socket.once("connect", resolve))
    const client = new ProbeClient(socket)
    const began = performance.now()
    client.send({
      cmd: "connect",
      protocolId: "MQTT",
      protocolVersion: 5,
      clean: expiry === 0,
      keepalive,
      clientId,
      properties: { sessionExpiryInterval: expiry, receiveMaximum: 65_535 }
    })
    const closed = new Promise<undefined>((resolve) => socket.once("close", () => resolve(undefined)))
    const connack = await Promise.race([client.next("connack"), closed])
    const millis = performance.now() - began
    if (connack?.cmd !== "connack" || connack.reasonCode !== 0) {
      socket.destroy()
      throw new Error(`${clientId}: ${JSON.stringify(connack) ?? "the connection was closed"}`, {
        cause: connack?.cmd === "connack" ? connack.reasonCode : undefined
      })
    }
    return { client, millis, present: connack.sessionPresent }
  }

  /** Retries after "server unavailable", which a client gets until its failed node returns or is adopted. */
  static async resume(port: number, clientId: string, expiry: number): ReturnType<typeof ProbeClient.connect> {
    for (;; await pause(retryMillis, undefined, { ref: false })) {
      const response = await ProbeClient.connect(port, clientId, expiry).catch((error: Error) => {
        if (error.cause !== ReasonCode.ServerUnavailable) throw error
      })
      if (response !== undefined) return response
    }
  }

  send(packet: Packet): void {
    this.socket.write(generate(packet, { protocolVersion: 5 }))
  }

  async subscribe(topic: string): Promise<void> {
    this.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 1 }] })
    await this.next("suback")
  }

  /** Publishes with QoS 1, and waits for the ack. */
  async publish(topic: string): Promise<void> {
    this.send({ cmd: "publish", topic, payload: "x", qos: 1, messageId: 1, dup: false, retain: false })
    await this.next("puback")
  }

  /** Waits for a message with QoS 1, and acknowledges it. */
  async receive(): Promise<void> {
    this.send({ cmd: "puback", messageId: (await this.next("publish")).messageId ?? 0 })
  }

  async next(cmd: Packet["cmd"]): Promise<Packet> {
    for (;;) {
      const at = this.packets.findIndex((packet) => packet.cmd === cmd)
      const found = this.packets[at]
      if (found !== undefined) {
        this.packets.splice(at, 1)
        return found
      }
      await new Promise<void>((resolve) => (this.wake = resolve))
    }
  }
}
