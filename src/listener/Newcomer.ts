// Holds a new socket for which the listener has no free slot. Another client may have closed its socket a moment
// before, and the runtime reports such events in any order. So the newcomer waits for a few rounds of the event loop.
// Then it becomes a connection, which either has a slot or is refused.
// Invariant: no data of the client is lost in the meantime, and at most one chunk is held.
import type { TcpSocket } from "../platform/Tcp.ts"

/** Handles the events of a socket: a connection, or a newcomer that is not one yet. */
export interface SocketOwner {
  onChunk(chunk: Buffer): void
  onDrain(): void
  onSocketClosed(): void
}

/**
 * Number of event loop rounds to wait. A DISCONNECT that arrives in one round may be handled only in the next. Also,
 * one round may report only some of the clients that left, and on a busy machine it may run only one actor.
 */
const rounds = 30

export class Newcomer implements SocketOwner {
  readonly socket: TcpSocket
  private connection: SocketOwner | undefined = undefined
  private readonly chunks: Array<Buffer> = []
  private isGone = false

  constructor(socket: TcpSocket) {
    this.socket = socket
  }

  onChunk(chunk: Buffer): void {
    if (this.connection !== undefined) return this.connection.onChunk(chunk)
    this.chunks.push(chunk)
    this.socket.pause()
  }

  onDrain(): void {
    this.connection?.onDrain()
  }

  onSocketClosed(): void {
    this.isGone = true
    this.connection?.onSocketClosed()
  }

  /** `open` creates the connection. It returns undefined if it closed the socket instead. */
  enter(open: () => SocketOwner | undefined): void {
    if (this.isGone) return
    const connection = this.connection = open()
    if (connection === undefined) return
    this.socket.resume()
    for (const chunk of this.chunks.splice(0)) connection.onChunk(chunk)
  }
}

/** All waiting newcomers of a listener, in order of arrival. */
export class Newcomers {
  private waiting: Array<{ readonly newcomer: Newcomer; left: number }> = []
  private readonly hasSlot: () => boolean
  private readonly enter: (newcomer: Newcomer) => void

  /** `enter` is called once for each newcomer: when a slot is free, or after the last round. */
  constructor(hasSlot: () => boolean, enter: (newcomer: Newcomer) => void) {
    this.hasSlot = hasSlot
    this.enter = enter
  }

  get size(): number {
    return this.waiting.length
  }

  add(socket: TcpSocket): Newcomer {
    const newcomer = new Newcomer(socket)
    if (this.waiting.length === 0) setImmediate(() => this.goRound())
    this.waiting.push({ newcomer, left: rounds })
    return newcomer
  }

  /** Called when the listener closes. */
  destroyAll(): void {
    for (const { newcomer } of this.waiting.splice(0)) newcomer.socket.destroy()
  }

  private goRound(): void {
    const all = this.waiting
    this.waiting = []
    for (const one of all) {
      if (--one.left > 0 && !this.hasSlot()) this.waiting.push(one)
      else this.enter(one.newcomer)
    }
    if (this.waiting.length > 0) setImmediate(() => this.goRound())
  }
}
