// The network between one client and the broker. It counts connections, and can lose the broker's responses, so that a
// kill always meets messages in flight. TRACE=1 prints the packets.
import { parser } from "mqtt-packet"
import { once } from "node:events"
import * as net from "node:net"

/** One direction of the link, through all its connections. */
class Direction {
  /** QoS 2 messages that were sent again after their PUBREL. No receiver can recognize those. */
  repeatsAfterPubrel = 0
  /** Numbered messages that followed a higher number on their connection. */
  outOfOrder = 0
  readonly published = new Set<string>()
  private readonly payloads = new Map<number | undefined, string>()
  private readonly released = new Set<string | undefined>()

  watch(socket: net.Socket, label: string, protocolVersion: number): void {
    let previous = 0
    const packets = parser({ protocolVersion }).on("packet", (packet) => {
      if (process.env["TRACE"] === "1") trace(label, packet)
      if (packet.cmd === "pubrel") this.released.add(this.payloads.get(packet.messageId))
      if (packet.cmd !== "publish") return
      if (this.released.has(`${packet.payload}`)) this.repeatsAfterPubrel++
      if (Number(`${packet.payload}`) < previous) this.outOfOrder++
      previous = Number(`${packet.payload}`)
      this.published.add(`${packet.payload}`)
      this.payloads.set(packet.messageId, `${packet.payload}`)
    })
    socket.on("data", (chunk: Buffer) => packets.parse(chunk))
  }
}

const trace = (label: string, packet: object): void => {
  const { cmd, dup, messageId, payload, properties, reasonCode } = packet as Record<string, unknown>
  const fields = [label, cmd, messageId, dup && "dup", payload, reasonCode, JSON.stringify(properties)]
  process.stdout.write(`${fields.filter(Boolean).join(" ")}\n`)
}

export class Link {
  /** Those that the broker has accepted. */
  connections = 0
  isConnected = false
  readonly toBroker = new Direction()
  readonly toClient = new Direction()
  private readonly server: net.Server
  private readonly sockets = new Set<net.Socket>()
  private loss: { bytesLeft: number; readonly begins: () => void } | undefined

  constructor(name: string, version: number, brokerPort: () => number) {
    this.server = net.createServer({ noDelay: true }, (client) => {
      const broker = net.connect({ host: "127.0.0.1", port: brokerPort(), noDelay: true })
      for (const [socket, other] of [[client, broker], [broker, client]] as const) {
        this.sockets.add(socket)
        socket.on("error", () => other.end()).on("close", () => other.end())
      }
      client.pipe(broker)
      broker.once("data", (connack: Buffer) => {
        if (connack[3] !== 0) return
        this.connections++
        this.isConnected = true
        this.loss = undefined
        broker.once("close", () => this.isConnected = false)
      })
      broker.on("data", (chunk: Buffer) => client.write(this.whatArrivesOf(chunk)))
      this.toBroker.watch(client, `${name} >`, version)
      this.toClient.watch(broker, `${name} <`, version)
    })
  }

  async listen(): Promise<number> {
    await once(this.server.listen(0, "127.0.0.1"), "listening")
    return (this.server.address() as net.AddressInfo).port
  }

  /** The client gets only this many more bytes on its present connection. Resolves when the loss begins. */
  loseResponsesAfter(bytes: number): Promise<void> {
    return new Promise((begins) => this.loss = { bytesLeft: bytes, begins })
  }

  private whatArrivesOf(chunk: Buffer): Buffer {
    if (this.loss === undefined) return chunk
    const arriving = chunk.subarray(0, this.loss.bytesLeft)
    this.loss.bytesLeft -= arriving.length
    if (arriving.length < chunk.length) this.loss.begins()
    return arriving
  }

  close(): void {
    this.server.close()
    for (const socket of this.sockets) socket.destroy()
  }
}
