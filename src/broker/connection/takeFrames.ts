// The input of a client's connection, or of a bridge's connection to its remote broker. Received bytes wait in a
// bounded mailbox with backpressure, and each turn handles a limited number of packets.
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { TcpSocket } from "../../base/platform/Tcp.ts"
import type { OtherResult } from "./RuleAsking.ts"

export interface FrameSource {
  /** False while no packet may be handled. */
  readonly takesFrames: boolean
  /** Moves the reader to the next packet. Returns false if none has arrived completely. Throws ProtocolError. */
  nextFrame(): boolean
  /** Handles the packet in the reader. */
  onFrame(): void
  /** Reads nothing until the responses are there, then calls `next` in a turn of the connection. */
  awaitResults(next: () => void, other: OtherResult): void
  /** Asks for another turn. */
  wake(): void
}

/** Limit of packets that one connection handles in one turn, so that a busy client does not delay the others. */
const framesPerTurn = 512
/** The cost of a small packet, for `Scheduler.spend`. The router adds the cost of matching and delivering. */
const stepsPerFrame = 8

/**
 * Reads the stream of bytes in its order [MQTT-7.1.1-1] [MQTT5-4.2-1]. Packets are handled one after the other, so
 * their responses have the same order [MQTT-4.6.0-2] [MQTT-4.6.0-3]. Returns false if the turn ended before all were
 * handled.
 */
export const takeFrames = (source: FrameSource, scheduler: Scheduler): boolean => {
  let budget = framesPerTurn
  while (source.takesFrames) {
    if (!source.nextFrame()) return true
    source.onFrame()
    if (--budget > 0 && !scheduler.spend(stepsPerFrame)) continue
    source.wake()
    return false
  }
  return true
}

/** The slowest arrival of a packet that counts as progress. Before the login, a connection has to be faster. */
export const slowestBytesPerSecond = { connected: 100, connecting: 1_000 } as const

/**
 * Returns the time of the last progress after `bytes` of an incomplete packet have arrived. Each byte makes up for some
 * silence, so a sender that trickles falls behind until its time limit ends it.
 */
export const progressAfter = (progressAt: number, bytes: number, bytesPerSecond: number, now: number): number =>
  Math.min(now, progressAt + bytes * 1000 / bytesPerSecond)

/**
 * The bytes that the platform has read for one connection and that the connection has not handled yet.
 * Invariant: a full mailbox stops reading from the socket until all bytes are handled. So it never holds more than its
 * capacity, its grace and one read (512 KiB on Bun).
 */
export class ChunkMailbox {
  /** The bytes of an incomplete packet, or the unsent ones after the end. The connection sets this. */
  begunBytes = 0
  private readonly socket: TcpSocket
  private readonly capacity: number
  /** The oldest chunk. It is usually the only one, and then no array is needed. */
  private first: Buffer | undefined = undefined
  private later: Array<Buffer> | undefined = undefined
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
    return this.first === undefined
  }

  get firstByte(): number | undefined {
    return this.first?.[0]
  }

  /**
   * To pause a socket and resume it takes four system calls. So a caller whose next turn ends with `pauseIfFull` may give
   * `graceBytes` beyond the capacity.
   */
  push(chunk: Buffer, graceBytes = 0): void {
    if (this.first === undefined) this.first = chunk
    else (this.later ??= []).push(chunk)
    this.bytes += chunk.length
    if (this.bytes >= this.capacity + graceBytes) this.pauseIfFull()
  }

  pauseIfFull(): void {
    if (this.bytes < this.capacity || this.paused) return
    this.paused = true
    this.socket.pause()
  }

  /** Returns the oldest chunk, or undefined if there is none. */
  take(): Buffer | undefined {
    const { first, later } = this
    this.first = later?.[this.next++]
    if (later !== undefined && this.next === later.length) {
      this.later = undefined
      this.next = 0
    }
    return first
  }

  /**
   * Drops all chunks. The socket is still read, because otherwise the broker would not notice that the client has
   * closed it.
   */
  discard(): void {
    this.first = this.later = undefined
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
