// A relay between two nodes. It passes their frames on, and can change, add or drop frames.
import { connect, createServer, type Server, type Socket } from "node:net"
import { FrameCutter } from "../../src/cluster/links/FrameCutter.ts"

export type Direction = "to the acceptor" | "to the initiator"

export interface RelayedFrame {
  readonly kind: number
  readonly body: Buffer
}

/** `number` counts the frames of one direction, from 0. */
export type Meddling = (frame: RelayedFrame, direction: Direction, number: number) => ReadonlyArray<RelayedFrame>

export const frameOf = ({ body, kind }: RelayedFrame): Buffer => {
  const header = Buffer.alloc(5)
  header.writeUInt32BE(1 + body.length, 0)
  header[4] = kind
  return Buffer.concat([header, body])
}

export class Relay {
  readonly seen: Array<RelayedFrame & { readonly direction: Direction }> = []
  private readonly sockets: Array<Socket> = []
  private readonly server: Server

  constructor(target: number, meddle: Meddling) {
    this.server = createServer((initiator) => {
      const acceptor = connect(target, "127.0.0.1")
      this.pass(initiator, acceptor, "to the acceptor", meddle)
      this.pass(acceptor, initiator, "to the initiator", meddle)
    }).listen(0, "127.0.0.1")
  }

  get port(): number {
    const address = this.server.address()
    return address !== null && typeof address === "object" ? address.port : 0
  }

  close(): void {
    this.server.close()
    for (const socket of this.sockets) socket.destroy()
  }

  private pass(from: Socket, to: Socket, direction: Direction, meddle: Meddling): void {
    const cutter = new FrameCutter(64 * 1024 * 1024)
    let count = 0
    this.sockets.push(from)
    from.on("error", () => {})
    from.on("close", () => to.end())
    from.on("data", (chunk: Buffer) => {
      cutter.push(chunk)
      while (cutter.next()) {
        const frame = { kind: cutter.kind, body: Buffer.from(cutter.body) }
        this.seen.push({ ...frame, direction })
        for (const one of meddle(frame, direction, count++)) to.write(frameOf(one))
      }
    })
  }
}
