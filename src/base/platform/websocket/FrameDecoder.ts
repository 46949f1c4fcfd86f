// Decodes the frames of one WebSocket connection (RFC 6455 section 5) as their bytes arrive. Pure. It unmasks the
// payload in place, and moves it over the headers between the frames. So nothing is copied elsewhere, and the payload
// of a chunk is one range. Payload does not move at all if it has no mask and comes first in its chunk.
// Invariant: it keeps bytes only if a chunk ends in the middle of a header or control frame.
import { copyBytes } from "../../std/copyBytes.ts"
import { tryOr } from "../../std/errors.ts"

/** From RFC 6455 section 7.4.1. */
export const CloseCode = {
  Normal: 1000,
  ProtocolError: 1002,
  UnsupportedData: 1003,
  InvalidPayload: 1007,
  MessageTooBig: 1009,
  InternalError: 1011
} as const

/** The end of a stream of frames. `error` is for the log; undefined if the other side sent a proper Close frame. */
export interface StreamEnd {
  /** The code of the Close frame for the response. */
  readonly code: number
  readonly error: string | undefined
  /** The text in the Close frame of the other side. It may be anything. */
  readonly text?: string
}

const opcodes = { continuation: 0x0, text: 0x1, binary: 0x2, close: 0x8, ping: 0x9, pong: 0xa } as const

const nothing = Buffer.alloc(0)
const longestHeader = 14
const longestControl = 125
/** For fewer bytes, creating a view of the chunk costs more than it saves. */
const wordsFrom = 16

export class FrameDecoder {
  /** The payload of the last Ping in the decoded chunk. The caller sets it to undefined after its response. */
  ping: Buffer | undefined = undefined
  /** Set once. After that, all further bytes are ignored. */
  end: StreamEnd | undefined = undefined
  private readonly maximum: number
  private readonly isMasked: boolean
  /** Bytes of the current frame's payload that have not arrived yet. */
  remaining = 0
  /** The mask, rotated so that its lowest byte applies to the next byte of the payload. */
  private mask = 0
  /** Bytes of the current message so far; negative between two messages. */
  private message = -1
  /** An incomplete header, and how many bytes of it have arrived. */
  private header: Buffer | undefined = undefined
  private held = 0
  /**
   * The current control frame: its opcode (0 = none) and its payload, of which the last `remaining` bytes are missing.
   */
  private control = 0
  private controlPayload = nothing

  /**
   * `maximum` is the size limit of a message in bytes, for one frame and for all its fragments. Frames have a mask if
   * they come `from` a client, and none if they come from a server.
   */
  constructor(maximum: number, from: "client" | "server" = "client") {
    this.maximum = maximum
    this.isMasked = from === "client"
  }

  /** Returns the payload in the chunk, which is a range of the chunk itself. */
  decode(chunk: Buffer): Buffer {
    const length = chunk.length
    let at = 0
    let start = -1
    let out = 0
    let words: Int32Array | undefined
    while (this.end === undefined) {
      if (this.remaining > 0) {
        if (at === length) break
        const taken = Math.min(this.remaining, length - at)
        if (this.control !== 0) this.takeControl(chunk, at, taken)
        else {
          if (start < 0) start = out = at
          if (this.isMasked) {
            if (taken >= wordsFrom) words ??= new Int32Array(chunk.buffer, 0, chunk.buffer.byteLength >> 2)
            unmask(chunk, words, at, at + taken, this.mask)
            this.mask = turned(this.mask, taken)
          }
          if (out !== at) copyBytes(chunk, at, at + taken, chunk, out)
          out += taken
        }
        this.remaining -= taken
        at += taken
        continue
      }
      if (this.control !== 0) {
        this.onControl(this.control, this.controlPayload)
        continue
      }
      if (at === length) break
      at += this.header === undefined ? this.readHeader(chunk, at, length - at) : this.joinHeader(chunk, at)
    }
    return start < 0 ? nothing : out - start === length ? chunk : chunk.subarray(start, out)
  }

  /** Returns the number of bytes used: a complete header, or all available bytes, which are then kept. */
  private readHeader(bytes: Buffer, at: number, available: number): number {
    const needed = this.validateHeader(bytes, at, available)
    if (this.end !== undefined) return 0
    if (available >= needed) {
      this.beginFrame(bytes, at, needed)
      return needed
    }
    this.header = Buffer.allocUnsafeSlow(longestHeader)
    this.held = bytes.copy(this.header, 0, at, at + available)
    return available
  }

  private joinHeader(bytes: Buffer, at: number): number {
    const header = this.header ?? nothing
    header[this.held++] = bytes[at] as number
    const needed = this.validateHeader(header, 0, this.held)
    if (this.end === undefined && this.held >= needed) {
      this.header = undefined
      this.beginFrame(header, 0, needed)
    }
    return 1
  }

  /**
   * Returns the length of the header at `at`, as far as its first two bytes tell. Ends the stream if the header is
   * invalid.
   */
  private validateHeader(bytes: Buffer, at: number, available: number): number {
    if (available < 2) return 2
    const first = bytes[at] as number
    const second = bytes[at + 1] as number
    const opcode = first & 0x0f
    const short = second & 0x7f
    if ((first & 0x70) !== 0) this.fail(CloseCode.ProtocolError, "a frame with a reserved bit set")
    else if (second >= 0x80 !== this.isMasked) {
      this.fail(CloseCode.ProtocolError, this.isMasked ? "a frame without a mask" : "a frame with a mask")
    } else if (opcode >= opcodes.close) {
      if (opcode > opcodes.pong) this.fail(CloseCode.ProtocolError, `a frame with opcode ${opcode}`)
      else if (first < 0x80) this.fail(CloseCode.ProtocolError, "a control frame in fragments")
      else if (short > longestControl) this.fail(CloseCode.ProtocolError, "a control frame of more than 125 bytes")
    } else if (opcode === opcodes.continuation) {
      if (this.message < 0) this.fail(CloseCode.ProtocolError, "a continuation frame without a message")
    } else if (opcode > opcodes.binary) this.fail(CloseCode.ProtocolError, `a frame with opcode ${opcode}`)
    else if (this.message >= 0) this.fail(CloseCode.ProtocolError, "a new message inside a fragmented one")
    // [MQTT-6.0.0-1] [MQTT5-6.0.0-1] Only binary frames are allowed.
    else if (opcode === opcodes.text) this.fail(CloseCode.UnsupportedData, "a text frame, but MQTT needs binary frames")
    return (short === 126 ? 4 : short === 127 ? 10 : 2) + (this.isMasked ? 4 : 0)
  }

  private beginFrame(bytes: Buffer, at: number, headerLength: number): void {
    const first = bytes[at] as number
    const short = (bytes[at + 1] as number) & 0x7f
    const size = short < 126
      ? short
      : short === 126
      ? (bytes[at + 2] as number) << 8 | (bytes[at + 3] as number)
      : bytes.readUInt32BE(at + 2) * 2 ** 32 + bytes.readUInt32BE(at + 6)
    if (this.isMasked) {
      const key = at + headerLength - 4
      this.mask = (bytes[key] as number) | (bytes[key + 1] as number) << 8 | (bytes[key + 2] as number) << 16 |
        (bytes[key + 3] as number) << 24
    }
    if ((first & 0x08) !== 0) {
      this.control = first & 0x0f
      this.controlPayload = size === 0 ? nothing : Buffer.allocUnsafeSlow(size)
      this.remaining = size
      return
    }
    const message = Math.max(0, this.message) + size
    if (message > this.maximum) {
      return this.fail(CloseCode.MessageTooBig, `a message of ${message} bytes where ${this.maximum} is the limit`)
    }
    this.remaining = size
    this.message = first >= 0x80 ? -1 : message
  }

  private takeControl(chunk: Buffer, at: number, length: number): void {
    const payload = this.controlPayload
    const held = payload.length - this.remaining
    for (let i = 0; i < length; i++) payload[held + i] = (chunk[at + i] as number) ^ (this.mask >>> 8 * (i & 3))
    this.mask = turned(this.mask, length)
  }

  private onControl(opcode: number, payload: Buffer): void {
    this.control = 0
    this.controlPayload = nothing
    if (opcode === opcodes.ping) this.ping = payload
    else if (opcode === opcodes.close) this.onClose(payload)
  }

  private onClose(payload: Buffer): void {
    if (payload.length === 0) {
      this.end = { code: CloseCode.Normal, error: undefined }
      return
    }
    if (payload.length === 1) return this.fail(CloseCode.ProtocolError, "a Close frame of one byte")
    const code = payload.readUInt16BE(0)
    if (!isCloseCode(code)) return this.fail(CloseCode.ProtocolError, `a Close frame with code ${code}`)
    const text = decodedText(payload.subarray(2))
    if (text === undefined) return this.fail(CloseCode.InvalidPayload, "a Close frame whose text is not UTF-8")
    this.end = { code, error: undefined, text }
  }

  private fail(code: number, error: string): void {
    this.end = { code, error }
  }
}

const isCloseCode = (code: number): boolean =>
  code >= 1000 && code <= 1014 && code !== 1004 && code !== 1005 && code !== 1006 || code >= 3000 && code <= 4999

const utf8 = new TextDecoder("utf-8", { fatal: true })
const decodedText = (bytes: Buffer): string | undefined => tryOr(() => utf8.decode(bytes), undefined)

/** The mask after this number of bytes. */
const turned = (mask: number, bytes: number): number => {
  const bits = 8 * (bytes & 3)
  return bits === 0 ? mask : mask >>> bits | mask << 32 - bits
}

const unmaskBytes = (chunk: Buffer, from: number, to: number, mask: number): void => {
  for (let at = from, bits = 0; at < to; at++, bits = bits + 8 & 31) chunk[at] = (chunk[at] as number) ^ (mask >>> bits)
}

/** Unmasks chunk[from..to). `words` is a little-endian view of the whole buffer in which the chunk lies. */
const unmask = (chunk: Buffer, words: Int32Array | undefined, from: number, to: number, mask: number): void => {
  if (words === undefined || to - from < wordsFrom) return unmaskBytes(chunk, from, to, mask)
  const { byteOffset } = chunk
  const first = (byteOffset + from + 3) >> 2
  const end = (byteOffset + to) >> 2
  const alignedFrom = 4 * first - byteOffset
  const alignedMask = turned(mask, alignedFrom - from)
  unmaskBytes(chunk, from, alignedFrom, mask)
  for (let word = first; word < end; word++) words[word] = (words[word] as number) ^ alignedMask
  unmaskBytes(chunk, 4 * end - byteOffset, to, alignedMask)
}
