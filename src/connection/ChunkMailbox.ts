// The bytes that the platform has read for one connection and that the connection has not handled yet. Invariant: a
// full mailbox stops reading from the socket until all bytes are handled. So it never holds more than its capacity and
// one read (512 KiB on Bun).
import type { TcpSocket } from "../platform/Tcp.ts"

/** Shared by all empty mailboxes, so nothing is ever pushed to it. */
const noChunks: Array<Buffer> = []

export class ChunkMailbox {
  private readonly socket: TcpSocket
  private readonly capacity: number
  private chunks: Array<Buffer> = noChunks
  private next = 0
  /** Bytes that are not handled yet, including those that `take` has returned. */
  private bytes = 0
  private paused = false

  /** `capacity` is in bytes. */
  constructor(socket: TcpSocket, capacity: number) {
    this.socket = socket
    this.capacity = capacity
  }

  get isEmpty(): boolean {
    return this.chunks === noChunks
  }

  push(chunk: Buffer): void {
    if (this.chunks === noChunks) this.chunks = [chunk]
    else this.chunks.push(chunk)
    this.bytes += chunk.length
    if (this.bytes < this.capacity || this.paused) return
    this.paused = true
    this.socket.pause()
  }

  /** Returns the oldest chunk, or undefined if there is none. */
  take(): Buffer | undefined {
    const { chunks } = this
    const chunk = chunks[this.next++]
    if (this.next >= chunks.length) {
      this.chunks = noChunks
      this.next = 0
    }
    return chunk
  }

  /**
   * Drops all chunks. The socket is still read, because otherwise the broker would not notice that the client has
   * closed it.
   */
  discard(): void {
    this.chunks = noChunks
    this.next = 0
    this.workedOff()
  }

  /** The chunks that were taken are handled. If none is left, the socket is read again. */
  workedOff(): void {
    if (!this.isEmpty) return
    this.bytes = 0
    if (!this.paused) return
    this.paused = false
    this.socket.resume()
  }
}
