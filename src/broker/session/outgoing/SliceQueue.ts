// Holds the packets of an outlet that the link cannot carry soon, and feeds the socket with slices of them. Bytes in a
// socket cannot be passed, and show no progress until all have left. So the socket and the kernel each get only what
// the link carries in about half a second. That amount begins small and doubles, as in TCP's slow start. Each slice
// that has left is a `drain`, which time limits count as progress. An outlet gets its queue with the first large or
// refused write.
// Invariant: only a response passes other packets, never a begun one, and only on a link that is slow.
import { measure } from "../../../mqtt/FrameReader.ts"
import { PacketType } from "../../../mqtt/Packet.ts"

/** The part of a socket that an outlet needs (`platform/Tcp.ts`). */
export interface OutletSocket {
  write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean
  readonly bufferedBytes: number
  limitUnsent?(bytes: number): void
}

export const smallestSlice = 16 * 1024
const largestSlice = 1024 * 1024

/**
 * The slice doubles if the socket takes this many within `slowMillis`. A larger limit lets the socket and the kernel
 * take almost three slices that the link has not carried, so a lower number would double it on every link.
 */
const slicesToGrow = 4

/** A link is slow if one slice takes longer, or if packets have waited here for longer without a break. */
const slowMillis = 1_000

/**
 * A bridge's PINGREQ stays in its place, because its response proves that the earlier packets have arrived. A PUBREL
 * stays too, because the client would take a repeated PUBLISH behind it for a new message.
 */
const passingTypes = [PacketType.Puback, PacketType.Pubrec, PacketType.Pubcomp, PacketType.Pingresp]
  .reduce((types, type) => types | 1 << type, 0)

const nothing = Buffer.alloc(0)

export class SliceQueue implements OutletSocket {
  /** The bytes of the responses that were added while the outlet was congested. The outlet counts them. */
  responseBytes = 0
  /** Since when the socket has a slice that it has not sent. Infinity: it takes more. */
  blockedAt = Infinity
  /** The size of the last packet that needed several slices. It is under way while `restOfPacket` is above 0. */
  private packetBytes = 0
  private restOfPacket = 0
  private readonly socket: OutletSocket
  private readonly clock: { readonly now: number }
  private readonly limitsKernel: boolean
  private slice = smallestSlice
  /** The bytes that the socket has got since `countedFrom`. */
  private counted = 0
  private countedFrom = 0
  /** `bytes[start..end)` waits: the rest of a begun packet, and then whole packets. */
  private bytes: Buffer = nothing
  private start = 0
  private end = 0
  private waitingSince = 0
  /** The number of bytes at the end that `takeResponses` has not seen yet. They are whole packets. */
  private unseen = 0
  /** True if an UNSUBACK may wait, which a later SUBACK must not pass. */
  private hasUnsuback = false
  /** These go as soon as no packet is begun. */
  private responses: Array<Buffer> = []
  private responsesLength = 0

  constructor(socket: OutletSocket, clock: { readonly now: number }, limitsKernel: boolean) {
    this.socket = socket
    this.clock = clock
    this.limitsKernel = limitsKernel
  }

  get bufferedBytes(): number {
    return this.socket.bufferedBytes + this.end - this.start + this.responsesLength
  }

  /** The size of the packet of which the socket has got only a part, or 0. */
  get begunPacketBytes(): number {
    return this.restOfPacket > 0 ? this.packetBytes : 0
  }

  /** `buffer[start..end)` has whole packets. */
  write(buffer: Buffer, start: number, end: number): boolean {
    const sentTo = this.start === this.end ? this.feed(buffer, start, end) : start
    if (sentTo === end) return this.blockedAt === Infinity
    this.unseen += end - sentTo - (sentTo === start ? 0 : this.restOfPacket)
    this.keep(buffer, sentTo, end)
    return false
  }

  /** The socket has sent all that it had. */
  drained(): void {
    const { now } = this.clock
    const waitedMillis = now - this.blockedAt
    this.blockedAt = Infinity
    if (waitedMillis > slowMillis) this.resize(this.slice * slowMillis / 2 / waitedMillis)
    if (this.start === this.end) return
    if (now - this.waitingSince > slowMillis) this.takeResponses()
    if (this.responses.length > 0) {
      this.start = this.feed(this.bytes, this.start, this.start + this.restOfPacket)
      if (this.restOfPacket === 0) this.sendResponses()
    }
    this.start = this.feed(this.bytes, this.start, this.end)
    this.unseen = Math.min(this.unseen, this.end - this.start - this.restOfPacket)
    if (this.start === this.end) this.clear()
    else if (4 * (this.end - this.start) < this.bytes.length) this.move(0)
  }

  /** Gives the socket all that waits, before its end. */
  release(): void {
    if (this.start === this.end) return
    const { bytes, end, restOfPacket, socket, start } = this
    this.resize(largestSlice)
    socket.write(bytes, start, start + restOfPacket, restOfPacket)
    this.sendResponses()
    socket.write(bytes, start + restOfPacket, end)
    this.clear()
  }

  clear(): void {
    this.bytes = nothing
    this.start =
      this.end =
      this.unseen =
      this.restOfPacket =
      this.responsesLength =
        0
    this.responses.length = 0
    this.hasUnsuback = false
  }

  /** Writes slices until the socket has enough. Returns the position of the first byte that it has not got. */
  private feed(buffer: Buffer, start: number, end: number): number {
    let at = start
    while (at < end && (this.blockedAt === Infinity || 2 * this.socket.bufferedBytes < this.slice)) {
      let to = this.restOfPacket > 0 ? at : this.endOfWholePackets(buffer, at, end)
      let tailBytes: number | undefined
      if (to === at) {
        if (this.restOfPacket === 0) this.restOfPacket = this.packetBytes = sizeAt(buffer, at, end)
        tailBytes = Math.min(this.restOfPacket, this.slice)
        this.restOfPacket -= tailBytes
        to += tailBytes
      }
      this.pass(buffer, at, to, tailBytes)
      at = to
    }
    return at
  }

  /** Returns the end of the packets from `start` on that fit into a slice. */
  private endOfWholePackets(buffer: Buffer, start: number, end: number): number {
    if (end - start <= this.slice) return end
    for (let at = start;;) {
      const next = at + sizeAt(buffer, at, end)
      if (next - start > this.slice) return at
      at = next
    }
  }

  private pass(buffer: Buffer, start: number, end: number, tailBytes?: number): void {
    const { now } = this.clock
    if (!this.socket.write(buffer, start, end, tailBytes) && this.blockedAt === Infinity) this.blockedAt = now
    if (now - this.countedFrom > slowMillis) {
      this.countedFrom = now
      this.counted = 0
    }
    this.counted += end - start
    if (this.counted > slicesToGrow * this.slice) this.resize(2 * this.slice)
  }

  private resize(wanted: number): void {
    const slice = Math.min(largestSlice, Math.max(smallestSlice, Math.floor(wanted)))
    this.counted = 0
    if (slice === this.slice) return
    this.slice = slice
    if (this.limitsKernel) this.socket.limitUnsent?.(slice)
  }

  private keep(buffer: Buffer, start: number, end: number): void {
    if (this.start === this.end) this.waitingSince = this.clock.now
    if (this.end + end - start > this.bytes.length) this.move(end - start)
    this.end += buffer.copy(this.bytes, this.end, start, end)
  }

  /** Moves the waiting bytes into a buffer with room for `more`. */
  private move(more: number): void {
    const waiting = this.end - this.start
    const bytes = Buffer.allocUnsafeSlow(waiting + more + (waiting >> 1) + 256)
    this.end = this.bytes.copy(bytes, 0, this.start, this.end)
    this.start = 0
    this.bytes = bytes
  }

  /** Takes the responses out of the packets that have come since the last call, and closes the gaps. */
  private takeResponses(): void {
    const { bytes, end } = this
    let kept = end - this.unseen
    for (let at = kept, next; at < end; at = next) {
      next = at + sizeAt(bytes, at, end)
      const type = (bytes[at] ?? 0) >> 4
      if (type === PacketType.Unsuback) this.hasUnsuback = true
      if ((passingTypes & 1 << type) !== 0 || (type === PacketType.Suback && !this.hasUnsuback)) {
        this.responses.push(Buffer.from(bytes.subarray(at, next)))
        this.responsesLength += next - at
      } else {
        if (kept < at) bytes.copyWithin(kept, at, next)
        kept += next - at
      }
    }
    this.end = kept
    this.unseen = 0
  }

  private sendResponses(): void {
    const bytes = Buffer.concat(this.responses)
    this.responses.length = this.responsesLength = 0
    if (bytes.length > 0) this.pass(bytes, 0, bytes.length)
  }
}

const sizeAt = (buffer: Buffer, start: number, end: number): number => measure(buffer, start, end - start)
