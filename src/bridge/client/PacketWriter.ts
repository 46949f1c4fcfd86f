// Writes the packets of a client to its socket. All packets of one turn of the event loop go out in one write.
import { Output } from "../../mqtt/Output.ts"

/** The part of a socket of node:net that a client needs. */
export interface ClientSocket {
  write(bytes: Buffer): boolean
  end(bytes: Uint8Array): void
  destroy(): void
  pause(): void
  resume(): void
  setTimeout(idleMillis: number, onIdle: () => void): void
}

export class PacketWriter {
  /** True while the socket has too many unsent bytes. `drained` says when to continue. */
  isFull = false
  private readonly socket: ClientSocket
  private readonly out = new Output()
  private written = 0
  private isFlushing = false
  private isOver = false
  private drains: Array<() => void> = []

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
    const all = this.drains
    this.drains = []
    for (const go of all) go()
  }
}
