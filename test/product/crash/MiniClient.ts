// An MQTT 5 client for the crash test. It sends and receives packets over one connection. The caller keeps the state of
// the exchanges, as a device would on its disk.
import { generate, type Packet, parser } from "mqtt-packet"
import { connect, type Socket } from "node:net"

/** The address of a broker: a port on this machine, or the path of a socket. */
export type Door = number | string

export interface MiniOptions {
  readonly clientId: string
  /** The session expiry in seconds. 0 asks for a clean session. */
  readonly expiry: number
  /** Called for each packet in order. The first calls may come before `connect` has resolved. */
  readonly onPacket: (packet: Packet, client: MiniClient) => void
  /** Called with Session Present of CONNACK, before any other packet is handled. */
  readonly onSession?: (present: boolean) => void
  /** Closes the connection, also while it waits for CONNACK. */
  readonly signal?: AbortSignal | undefined
}

const patience = 60_000

export class ConnectRefused extends Error {
  readonly reasonCode: number | undefined

  constructor(clientId: string, response: Packet) {
    super(`${clientId}: ${JSON.stringify(response)}`)
    this.reasonCode = response.cmd === "connack" ? response.reasonCode : undefined
  }
}

export class MiniClient {
  sessionPresent = false
  closed = false
  /** When the broker last sent something, on the monotonic clock. */
  heardAt = performance.now()
  /** If true, the acks to one chunk go in one write. That saves much time under load. */
  gathers = false
  readonly ended: Promise<void>
  private readonly socket: Socket
  private acks: Array<Buffer> | null = null

  private constructor(socket: Socket, onPacket: (packet: Packet) => void) {
    this.socket = socket
    const incoming = parser({ protocolVersion: 5 })
    incoming.on("packet", onPacket)
    socket.on("data", (chunk) => {
      this.heardAt = performance.now()
      const acks: Array<Buffer> = []
      if (this.gathers) this.acks = acks
      incoming.parse(Buffer.from(chunk))
      this.acks = null
      if (acks.length > 0) socket.write(Buffer.concat(acks))
    })
    this.ended = new Promise((resolve) =>
      socket.once("close", () => {
        this.closed = true
        resolve()
      })
    )
  }

  static connect(door: Door, { clientId, expiry, onPacket, onSession, signal }: MiniOptions): Promise<MiniClient> {
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => reject(new Error(`${clientId}: no CONNACK`)), patience)
      const socket = connect(
        typeof door === "number" ? { host: "127.0.0.1", port: door, noDelay: true } : { path: door }
      )
      socket.on("error", reject)
      socket.on("close", () => {
        clearTimeout(late)
        reject(new Error(`${clientId}: closed`))
      })
      signal?.addEventListener("abort", () => socket.destroy())
      let accepted = false
      const client = new MiniClient(socket, (packet) => {
        if (accepted) return onPacket(packet, client)
        clearTimeout(late)
        if (packet.cmd !== "connack" || packet.reasonCode !== 0) {
          return reject(new ConnectRefused(clientId, packet))
        }
        accepted = true
        client.sessionPresent = packet.sessionPresent
        onSession?.(packet.sessionPresent)
        resolve(client)
      })
      socket.once("connect", () =>
        client.send({
          cmd: "connect",
          protocolId: "MQTT",
          protocolVersion: 5,
          clean: expiry === 0,
          keepalive: 0,
          clientId,
          properties: { sessionExpiryInterval: expiry }
        }))
    })
  }

  send(packet: Packet): void {
    if (this.closed) return
    const bytes = generate(packet, { protocolVersion: 5 })
    if (this.acks === null) this.socket.write(bytes)
    else this.acks.push(bytes)
  }

  drop(): void {
    this.socket.destroy()
  }
}
