import { Buffer } from "node:buffer"
import { malformed, ProtocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"

/**
 * Cuts the bytes of one connection into packets. Call `push` with a chunk, then `next` until it returns false. After
 * `next` returned true, the packet is buffer[start..end). `header` is its first byte, `bodyStart` the start of its
 * body. A packet that lies in one chunk is not copied. A packet that spans chunks is joined in a separate buffer. Do
 * not use the reader after a ProtocolError: it cannot find the start of the next packet.
 * The reader checks the size of a packet before it stores a byte of its body.
 */
export class FrameReader {
  /** In bytes, for the whole packet with its fixed header. */
  maximumPacketSize: number
  header = 0
  buffer: Buffer = nothing
  start = 0
  bodyStart = 0
  end = 0
  private chunk: Buffer = nothing
  private position = 0
  // The start of an incomplete packet: `joined` has `held` bytes of it. `expected` is its whole size, 0 while unknown.
  private joined: Buffer = nothing
  private held = 0
  private expected = 0

  constructor(maximumPacketSize: number) {
    this.maximumPacketSize = maximumPacketSize
  }

  /** Bytes stored of an incomplete packet. */
  get pendingBytes(): number {
    return this.held
  }

  /** True if the last chunk has bytes that `next` has not read yet. */
  get hasUnread(): boolean {
    return this.position < this.chunk.length
  }

  /** The first byte that `next` has not read yet. */
  get firstUnread(): number | undefined {
    return this.chunk[this.position]
  }

  /**
   * The chunk is not copied, and messages are views of it: nobody may write to it again. The chunk should own its
   * memory, because a small view of a large slab would keep the slab in memory.
   */
  push(chunk: Uint8Array): void {
    const view = Buffer.isBuffer(chunk) ? chunk : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength)
    // Copies only if the caller pushes again before `next` returned false.
    this.chunk = this.position === this.chunk.length ? view : Buffer.concat([this.chunk.subarray(this.position), view])
    this.position = 0
  }

  /** Throws ProtocolError: 0x95 if the packet is too large, 0x81 if its length is not a variable byte integer. */
  next(): boolean {
    if (this.held !== 0) return this.nextJoined()
    const chunk = this.chunk
    const start = this.position
    const available = chunk.length - start
    if (available >= 2) {
      const first = chunk[start + 1] as number
      const size = first < 0x80 ? first + 2 : measure(chunk, start, available)
      // [MQTT5-3.2.2-15] The size is checked before any byte of the body is stored.
      if (size > this.maximumPacketSize) throw tooLarge(size, this.maximumPacketSize)
      if (size !== 0 && size <= available) {
        this.header = chunk[start] as number
        this.buffer = chunk
        this.start = start
        this.bodyStart = start + headerLength(size)
        this.position = this.end = start + size
        return true
      }
      this.expected = size
    } else this.expected = 0
    if (available !== 0) this.take(available)
    // An idle connection must not keep its last chunk in memory.
    this.chunk = this.buffer = nothing
    this.position = 0
    return false
  }

  /** Frees an incomplete packet. Do not use the reader afterwards. */
  discard(): void {
    this.joined = this.buffer = nothing
    this.held = 0
  }

  private nextJoined(): boolean {
    let available = this.chunk.length - this.position
    while (this.expected === 0 && available !== 0) {
      this.take(1)
      available--
      this.expected = measure(this.joined, 0, this.held)
      if (this.expected > this.maximumPacketSize) throw tooLarge(this.expected, this.maximumPacketSize)
    }
    if (this.expected !== 0) this.take(Math.min(this.expected - this.held, available))
    if (this.expected === 0 || this.held < this.expected) {
      this.chunk = this.buffer = nothing
      this.position = 0
      return false
    }
    this.buffer = this.joined
    this.header = this.joined[0] as number
    this.start = 0
    this.bodyStart = headerLength(this.expected)
    this.end = this.expected
    this.joined = nothing
    this.held = 0
    return true
  }

  private take(bytes: number): void {
    const needed = this.held + bytes
    if (needed > this.joined.length) {
      // The buffer grows with the bytes received, not with the size in the header: a header alone must not cost a
      // megabyte.
      const capacity = Math.max(needed, Math.min(this.expected, Math.max(4096, needed * 4)))
      const grown = Buffer.allocUnsafeSlow(capacity)
      this.joined.copy(grown, 0, 0, this.held)
      this.joined = grown
    }
    this.chunk.copy(this.joined, this.held, this.position, this.position + bytes)
    this.held = needed
    this.position += bytes
  }
}

const nothing = Buffer.alloc(0)

const tooLarge = (size: number, maximum: number): ProtocolError =>
  // The limit is the Maximum Packet Size of CONNACK, section 3.2.2.3.6. MQTT5-3.1.2-24 is the same rule for the server.
  new ProtocolError(
    ReasonCode.PacketTooLarge,
    "MQTT5-3.2.2.3.6",
    `a packet of ${size} bytes where ${maximum} is the limit`
  )

/**
 * Length of the fixed header of a packet of `size` bytes in total. The encoding is minimal, so the size determines it.
 */
export const headerLength = (size: number): number => size <= 129 ? 2 : size <= 16_386 ? 3 : size <= 2_097_155 ? 4 : 5

/** Size of the whole packet that begins at `start`, or 0 while its length is incomplete. */
export const measure = (bytes: Buffer, start: number, available: number): number => {
  let remaining = 0
  for (let i = 1; i < available; i++) {
    const byte = bytes[start + i] as number
    remaining += (byte & 0x7f) * 128 ** (i - 1)
    if (byte < 0x80) {
      // [MQTT-1.5.5-1] The encoding must use the fewest bytes possible.
      if (byte === 0 && i > 1) {
        throw malformed("MQTT-1.5.5-1", "a remaining length with more bytes than it needs")
      }
      return remaining + i + 1
    }
    if (i === 4) {
      throw malformed("MQTT5-1.5.5", "a remaining length of more than four bytes")
    }
  }
  return 0
}
