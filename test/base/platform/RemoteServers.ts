// Servers on loopback to which `dial` connects. They hand over raw connections, so tests play the remote broker byte by
// byte.
import { createServer as createTcpServer, type Server, type Socket } from "node:net"
import { createServer as createTlsServer, type TlsOptions } from "node:tls"
import { acceptanceOf } from "../../../src/base/platform/httpHead.ts"
import { closeFrame, longestFrameHeader, putHeaderBefore } from "../../../src/base/platform/websocket/encodeFrame.ts"
import { FrameDecoder } from "../../../src/base/platform/websocket/FrameDecoder.ts"
import { certificates } from "../../support/certificates.ts"
import { Happenings } from "./RawClient.ts"

/** The remote broker's end of a connection. */
export class Accepted extends Happenings {
  readonly received: Array<Buffer> = []
  receivedBytes = 0
  ended = false
  /** Also true after a reset. */
  closed = false
  readonly socket: Socket
  private readonly below: Socket

  constructor(socket: Socket, below: Socket) {
    super()
    this.socket = socket
    this.below = below
    socket.on("error", () => {})
    socket.on("data", (chunk: Buffer) => this.take(chunk))
    socket.on("end", () => {
      this.ended = true
      this.happened()
    })
    socket.on("close", () => {
      this.closed = true
      this.happened()
    })
  }

  protected take(chunk: Buffer): void {
    this.received.push(chunk)
    this.receivedBytes += chunk.length
    this.happened()
  }

  get bytes(): Buffer {
    return Buffer.concat(this.received)
  }

  write(bytes: Buffer | string): void {
    this.socket.write(bytes)
  }

  end(bytes: string): void {
    this.socket.end(bytes)
  }

  pause(): void {
    this.socket.pause()
  }

  resume(): void {
    this.socket.resume()
  }

  reset(): void {
    this.below.resetAndDestroy()
  }
}

/** Speaks WebSocket: its bytes are the payload of the frames. */
class WebSocketAccepted extends Accepted {
  private readonly decoder = new FrameDecoder(Number.MAX_SAFE_INTEGER)
  private readonly onOpen: () => void
  private request: string | undefined = ""

  constructor(socket: Socket, below: Socket, onOpen: () => void) {
    super(socket, below)
    this.onOpen = onOpen
  }

  protected override take(chunk: Buffer): void {
    if (this.request === undefined) return this.takeFrames(chunk)
    this.request += chunk.toString("latin1")
    if (!this.request.endsWith("\r\n\r\n")) return
    const key = /^sec-websocket-key: (.+)\r$/im.exec(this.request)?.[1] ?? ""
    this.request = undefined
    this.socket.write(
      "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
        `Sec-WebSocket-Accept: ${acceptanceOf(key)}\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n`
    )
    this.onOpen()
  }

  private takeFrames(chunk: Buffer): void {
    const payload = this.decoder.decode(chunk)
    if (payload.length > 0) super.take(payload)
    if (this.decoder.end !== undefined) this.socket.end()
  }

  override write(bytes: Buffer | string): void {
    const payload = Buffer.from(bytes)
    const frame = Buffer.alloc(longestFrameHeader + payload.length)
    payload.copy(frame, longestFrameHeader)
    this.socket.write(frame.subarray(putHeaderBefore(frame, longestFrameHeader, payload.length)))
  }

  override end(bytes: string): void {
    this.write(bytes)
    this.socket.end(closeFrame(1000))
  }
}

export type RemoteScheme = "mqtt" | "mqtts" | "ws" | "wss"

export interface RemoteServer {
  readonly address: string
  readonly port: number
  /** The first connection. */
  readonly accepted: Promise<Accepted>
}

export class RemoteServers {
  private readonly servers: Array<Server> = []
  private readonly sockets = new Set<Socket>()

  async listen(
    scheme: RemoteScheme,
    options: TlsOptions = {},
    onAccepted: (remote: Accepted) => void = () => {}
  ): Promise<RemoteServer> {
    let server: Server
    const accepted = new Promise<Accepted>((resolve) => {
      let below: Socket | undefined
      const ready = (remote: Accepted) => {
        resolve(remote)
        onAccepted(remote)
      }
      const accept = (socket: Socket) => {
        if (scheme === "mqtt" || scheme === "mqtts") return ready(new Accepted(socket, below ?? socket))
        const made: Accepted = new WebSocketAccepted(socket, below ?? socket, () => ready(made))
      }
      server = scheme === "mqtt" || scheme === "ws"
        ? createTcpServer({ noDelay: true }, accept)
        : createTlsServer({ ...this.pair(), ...options }, accept)
      server.on("connection", (socket: Socket) => {
        below = socket
        this.sockets.add(socket)
        socket.on("error", () => {})
        socket.on("close", () => this.sockets.delete(socket))
      })
      server.on("tlsClientError", () => {})
      this.servers.push(server)
    })
    const port = await new Promise<number>((resolve) =>
      server.listen(0, "127.0.0.1", () => {
        const address = server.address()
        resolve(typeof address === "object" && address !== null ? address.port : 0)
      })
    )
    return { address: `${scheme}://127.0.0.1:${port}`, port, accepted }
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy()
    for (const server of this.servers) server.close()
  }

  private pair(): { readonly cert: string; readonly key: string } {
    const { certificate, key } = certificates().pair("server")
    return { cert: certificate, key }
  }
}
