// The way out to one client: ranges of bytes that are written to the socket once a turn. The connection and its session
// append to it. The scheduler flushes it when no actor has anything left to do. Packets leave in the order in
// which they were appended, except that responses pass messages on a slow link (SliceQueue.ts). Nothing leaves after
// `close`.
import type { Scheduler, Task } from "../../../base/otp/Scheduler.ts"
import type { Counters } from "../../../metrics/Counters.ts"
import type { FollowedClient, Observers } from "../../../metrics/Observers.ts"
import type { Frame } from "../../../mqtt/Message.ts"
import type { Output } from "../../../mqtt/Output.ts"
import { PacketType } from "../../../mqtt/Packet.ts"
import { largePacket } from "./MemoryHolder.ts"
import { QueuedMemory } from "./QueuedMemory.ts"
import { type OutletSocket, SliceQueue, smallestSlice } from "./SliceQueue.ts"

export type { OutletSocket }

/**
 * If more than this waits within a turn, it is written at once. Otherwise the burst of one turn would look like
 * congestion.
 */
const earlyFlushBytes = 256 * 1024

/** The high watermark if `connection.write_high_watermark` is 0. */
const defaultHighWatermark = 1024 * 1024

/** A client is read while its messages congest the outlet, until this many bytes of responses wait with them. */
const maxResponseBytes = 16 * 1024

/** More than any kernel holds for a socket. */
const noKernelLimit = 2 ** 30

/**
 * The buffer in which the packets of a turn are encoded. All outlets of a broker share it. It starts again at 0 after
 * all outlets with ranges in it were flushed. That is safe, because sockets take or copy all bytes of a write.
 */
export class Arena {
  readonly output: Output
  /** The outlets find them here, because an outlet has no room for another field. */
  readonly observers: Observers
  private users = 0

  constructor(output: Output, observers: Observers) {
    this.output = output
    this.observers = observers
  }

  acquire(): void {
    this.users++
  }

  release(): void {
    if (--this.users === 0) this.output.clear()
  }
}

/** An outlet has 18 fields. With a 19th, Bun needs more memory for each client. */
export class Outlet implements Task {
  /** The PUBLISH packets of this connection, for the management API. Connection has no room for further fields. */
  messagesSent = 0
  private flushedBytes = 0
  /** True while the socket holds more than the high watermark. Then messages wait, but see `dropsQos0`. */
  congested = false
  /** The client that gets these bytes, for a live trace. */
  private readonly client: FollowedClient | null
  /** A SliceQueue takes the place of the socket when it is needed. */
  private socket: OutletSocket
  private readonly scheduler: Scheduler
  readonly arena: Arena
  readonly counters: Counters
  /** `connection.write_high_watermark` in bytes. */
  private readonly setWatermark: number
  private buffer: Buffer | null = null
  private start = 0
  private end = 0
  /** The ranges before the last one. Most turns have only the last. */
  private earlier: Array<Frame> | null = null
  private pending = 0
  private scheduled = false
  private closed = false
  private readonly memory: QueuedMemory
  /** The number of bytes in the socket, as last reported to `memory`. */
  private unsent = 0

  constructor(
    socket: OutletSocket,
    scheduler: Scheduler,
    arena: Arena,
    counters: Counters,
    highWatermark: number,
    memory = new QueuedMemory(Infinity),
    client: FollowedClient | null = null
  ) {
    this.client = client
    this.memory = memory
    this.socket = socket
    this.scheduler = scheduler
    this.arena = arena
    this.counters = counters
    this.setWatermark = highWatermark
    // A burst that fits into the kernel's buffer must not be dropped.
    if (this.dropsQos0) socket.limitUnsent?.(noKernelLimit)
  }

  private get queue(): SliceQueue | undefined {
    return this.socket instanceof SliceQueue ? this.socket : undefined
  }

  /** False if the remote end leaves so many responses unread that its further packets have to wait. */
  get takesResponses(): boolean {
    return !this.congested || (this.messagesSent > 0 && (this.queue?.responseBytes ?? 0) < maxResponseBytes)
  }

  /** Since when the congested socket has sent nothing. Infinity if it is not congested. */
  get stalledSince(): number {
    return this.congested ? this.queue?.blockedAt ?? Infinity : Infinity
  }

  /** The size of a large packet of which the socket has got only a part, or 0. */
  get begunPacketBytes(): number {
    return this.queue?.begunPacketBytes ?? 0
  }

  private get highWatermark(): number {
    return this.setWatermark || defaultHighWatermark
  }

  /** True if the operator has set a watermark. Above it, QoS 0 messages are dropped instead of queued. */
  get dropsQos0(): boolean {
    return this.setWatermark > 0
  }

  /** The bytes that the kernel had not taken at the last write. Unless it is 0, `drained` follows. */
  get unsentBytes(): number {
    return this.unsent
  }

  /** All bytes that were appended. */
  get bytesSent(): number {
    return this.flushedBytes + this.pending
  }

  /** The bytes that the kernel has not taken by now. */
  get waitingBytes(): number {
    return this.pending + (this.unsent === 0 ? 0 : this.socket.bufferedBytes)
  }

  /** True if only `replayed` bytes congest the socket. Live messages get half of the watermark beyond them. */
  hasRoomBehind(replayed: number): boolean {
    return this.unsent > this.highWatermark && this.waitingBytes <= replayed + this.highWatermark / 2
  }

  /**
   * Adds one whole packet, `buffer[start..end)`, which must not change until the end of the turn. Neighbouring ranges
   * become one.
   */
  append(buffer: Buffer, start: number, end: number): void {
    if (this.closed) return
    const { packetSent } = this.arena.observers
    if (packetSent !== null && this.client !== null) packetSent(this.client, buffer, start, end)
    if (this.buffer === buffer && this.end === start) {
      this.end = end
    } else {
      if (this.buffer !== null) {
        const range = { buffer: this.buffer, start: this.start, end: this.end }
        if (this.earlier === null) this.earlier = [range]
        else this.earlier.push(range)
      } else if (!this.scheduled) {
        this.scheduled = true
        this.arena.acquire()
        this.scheduler.enqueueFlush(this)
      }
      this.buffer = buffer
      this.start = start
      this.end = end
    }
    this.pending += end - start
    if (this.congested && (buffer[start] ?? 0) >> 4 !== PacketType.Publish) this.countResponse(end - start)
    if (this.pending >= earlyFlushBytes) this.flush()
  }

  /** Ends the turn of a session. Its copies of large packets have to count before the next session makes its own. */
  flushIfLarge(): void {
    if (this.pending >= largePacket) this.flush()
  }

  private countResponse(bytes: number): void {
    const { queue } = this
    if (queue !== undefined) queue.responseBytes += bytes
  }

  /** Adds a whole control packet, whose bytes nobody else changes. */
  appendBytes(bytes: Uint8Array): void {
    this.counters.packetSent((bytes[0] ?? 0) >> 4)
    const buffer = bytes instanceof Buffer ? bytes : Buffer.from(bytes)
    this.append(buffer, 0, buffer.length)
  }

  run(): void {
    this.scheduled = false
    try {
      this.flush()
    } finally {
      this.arena.release()
    }
  }

  /** Writes everything that waits. */
  flush(): void {
    const buffer = this.buffer
    if (buffer === null) return
    const pending = this.pending
    this.buffer = null
    this.pending = 0
    this.counters.bytes_sent_total += pending
    this.flushedBytes += pending
    if (pending > smallestSlice) this.useQueue()
    const taken = this.earlier === null
      ? this.socket.write(buffer, this.start, this.end)
      : this.writeJoined(this.earlier, buffer, pending)
    this.arena.output.giveBack(buffer, this.start, this.end)
    // `drained` follows only if the socket did not take the whole write.
    if (taken && this.unsent === 0) this.congested = false
    else this.measure(taken ? 0 : this.useQueue().bufferedBytes)
  }

  /** Gives the socket everything, before its end. */
  flushAll(): void {
    this.flush()
    this.queue?.release()
  }

  /** The socket has sent all that it had. */
  drained(): void {
    this.queue?.drained()
    this.remeasure()
  }

  protected remeasure(): void {
    this.measure(this.socket.bufferedBytes)
  }

  private useQueue(): SliceQueue {
    const queue = this.queue ?? new SliceQueue(this.socket, this.scheduler, !this.dropsQos0)
    return this.socket = queue
  }

  private measure(unsent: number): void {
    const difference = unsent - this.unsent
    // No session pauses a client that only leaves responses unread. Congestion stops its requests.
    this.congested = unsent > (this.messagesSent === 0 && this.memory.isShort ? 0 : this.highWatermark)
    this.unsent = unsent
    const { queue } = this
    if (queue !== undefined && !this.congested) queue.responseBytes = 0
    this.memory.unsentChanged(difference)
  }

  close(): void {
    this.closed = true
    this.queue?.clear()
    if (this.unsent > 0) this.measure(0)
    this.buffer = null
    this.earlier = null
    this.pending = 0
  }

  private writeJoined(earlier: Array<Frame>, last: Buffer, total: number): boolean {
    const output = this.arena.output
    output.reserve(total)
    const joined = output.buffer
    const from = output.position
    let position = from
    for (const range of earlier) position += range.buffer.copy(joined, position, range.start, range.end)
    position += last.copy(joined, position, this.start, this.end)
    // The arena's position does not advance. So the next outlet reuses this memory, which the processor has cached.
    this.earlier = null
    return this.socket.write(joined, from, position)
  }
}
