// The frames that wait for one peer, as blocks of whole frames in two lists. Credit-based flow control gives
// backpressure. Frames of the link itself and of membership are sent first and need no credit, so that a busy peer does
// not look dead.
// Invariant: each list keeps the order of `push`. The waiting bytes exceed the limit by at most one frame. The bytes
// sent without a response exceed the peer's window by at most one block.
import { FrameKind } from "../Bus.ts"
import { frameHeaderBytes } from "./FrameCutter.ts"
import type { Writer } from "./Seal.ts"

const blockBytes = 64 * 1024
/** Limit of waiting bytes in the urgent list, far more than its frames need. */
const urgentBytes = 16 * 1024 * 1024

/**
 * Requests and responses about sessions are short, so they may exceed the limit by this factor. Bulk data may not,
 * because it is sent again.
 */
const sessionRequestFactor = 1.25
const isSessionRequest = (kind: number): boolean =>
  kind === FrameKind.OwnerOrder || kind === FrameKind.OwnerRefused ||
  (kind > FrameKind.SessionPart && kind < FrameKind.RetainedDelta)

interface Block {
  readonly buffer: Buffer
  length: number
}

class BlockList {
  readonly blocks: Array<Block> = []
  bytes = 0
  private spare: Block | undefined = undefined

  push(kind: number, body: Uint8Array): void {
    const size = frameHeaderBytes + body.length
    let block = this.blocks.at(-1)
    if (block === undefined || block.buffer.length - block.length < size) {
      block = this.spare !== undefined && size <= blockBytes
        ? this.spare
        : { buffer: Buffer.allocUnsafeSlow(Math.max(blockBytes, size)), length: 0 }
      if (block === this.spare) this.spare = undefined
      this.blocks.push(block)
    }
    const { buffer, length } = block
    buffer.writeUInt32BE(1 + body.length, length)
    buffer[length + 4] = kind
    buffer.set(body, length + frameHeaderBytes)
    block.length += size
    this.bytes += size
  }

  /** Writes the oldest block. Returns false if the socket could not send all bytes. */
  write(socket: Writer): boolean {
    const block = this.blocks.shift()
    if (block === undefined) return true
    const all = socket.write(block.buffer, 0, block.length)
    this.bytes -= block.length
    block.length = 0
    if (block.buffer.length === blockBytes) this.spare = block
    return all
  }

  clear(): void {
    this.blocks.length = 0
    this.bytes = 0
    this.spare = undefined
  }
}

export class SendQueue {
  /** Bytes written in total. */
  written = 0
  /** True if a frame was rejected, or the queue is more than half full. The parts are then told when there is space. */
  wanted = false
  private readonly urgent = new BlockList()
  private readonly usual = new BlockList()
  private readonly limit: number
  private readonly window: number
  private spent = 0
  private handled = 0
  private held = false

  /**
   * `limit` is the number of bytes that may wait. `window` is the number of bytes that may be sent before the peer
   * confirms that it has handled them.
   */
  constructor(limit: number, window: number) {
    this.limit = limit
    this.window = window
  }

  get bytes(): number {
    return this.usual.bytes
  }

  get isCongested(): boolean {
    return this.usual.bytes > this.limit / 2
  }

  /** Bytes that were sent and that the peer has not handled yet. */
  get underWay(): number {
    return this.spent - this.handled
  }

  /**
   * Returns true if there is space again and a part waits for it. Further calls return false until a part waits again.
   */
  takeRoom(): boolean {
    if (!this.wanted || this.usual.bytes > this.limit / 4) return false
    this.wanted = false
    return true
  }

  /** Returns false if the queue is full. */
  push(kind: number, body: Uint8Array): boolean {
    if (!needsCredit(kind)) {
      if (this.urgent.bytes > urgentBytes) return false
      this.urgent.push(kind, body)
      return true
    }
    const limit = isSessionRequest(kind) ? this.limit * sessionRequestFactor : this.limit
    if (this.usual.bytes + body.length > limit && this.usual.bytes > 0) {
      this.wanted = true
      return false
    }
    this.usual.push(kind, body)
    if (this.isCongested) this.wanted = true
    return true
  }

  /** The peer has handled this number of bytes of the usual list since the link was opened. */
  credit(handled: number): void {
    if (handled > this.spent) throw new RangeError(`credit for ${handled} bytes; ${this.spent} were sent`)
    this.handled = Math.max(this.handled, handled)
  }

  /** The socket accepts bytes again. */
  drained(): void {
    this.held = false
  }

  /** Writes all blocks that may be sent now. */
  flush(socket: Writer): void {
    while (this.urgent.bytes > 0) {
      const before = this.urgent.bytes
      if (!this.urgent.write(socket)) this.held = true
      this.written += before - this.urgent.bytes
    }
    while (this.usual.bytes > 0 && !this.held && this.underWay < this.window) {
      const before = this.usual.bytes
      if (!this.usual.write(socket)) this.held = true
      this.spent += before - this.usual.bytes
      this.written += before - this.usual.bytes
    }
  }

  clear(): void {
    this.urgent.clear()
    this.usual.clear()
  }
}

/** The receiver counts the same frames: those of the list that needs credit. */
export const needsCredit = (kind: number): boolean => kind >= FrameKind.RoutesDelta

/** A node that has been quiet makes this many writes for each peer without a pause. */
export const burstWrites = 200
/** A node that needs more writes than this in a millisecond, for all peers together, is under load. */
const writesPerMilli = 0.25
/** The pause grows with the number of peers. So more peers do not cause more writes. */
const pauseMillisPerPeer = 1
const longestPauseMillis = 25

/** All other frames leave at the end of their turn, and take the waiting frames of their link along. */
export const mayWait = (kind: number): boolean =>
  kind === FrameKind.RoutesDelta || kind === FrameKind.Poll || kind === FrameKind.Votes

/**
 * Lets routes and polls leave in batches while many clients connect. Each subscription is a frame for every peer, and
 * each write wakes a process, which costs far more than the frame itself. Links.ts owns it.
 * A node with few such frames writes them at once. No frame waits for longer than `longestPauseMillis`, and
 * a link keeps the order of its frames.
 */
export class WritePacer<Link> {
  private readonly write: (link: Link) => void
  private readonly waiting = new Set<Link>()
  /** Recent writes. The number falls by `writesPerMilli`. */
  private writes = 0
  private countedAt = 0

  constructor(write: (link: Link) => void) {
    this.write = write
  }

  /** The link has a frame that may wait. Calls `write` at once, or after a pause. */
  request(link: Link, peers: number, now: number): void {
    if (this.waiting.has(link)) return
    const burst = burstWrites * peers
    const left = Math.max(0, this.writes - (now - this.countedAt) * writesPerMilli)
    // The count stops a little above the burst, so the pauses end soon after the load.
    this.writes = Math.min(left + 1, burst + burstWrites / 2)
    this.countedAt = now
    if (this.writes <= burst) return this.write(link)
    if (this.waiting.size === 0) setTimeout(this.release, Math.min(longestPauseMillis, peers * pauseMillisPerPeer))
    this.waiting.add(link)
  }

  private readonly release = (): void => {
    for (const link of this.waiting) this.write(link)
    this.waiting.clear()
  }
}
