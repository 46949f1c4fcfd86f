// Reads the format of RecordWriter. Reading beyond the end throws a RangeError, so check bytes that may be damaged
// before you read them.
import { Buffer } from "node:buffer"

// Keeps a byte order mark, because it is an ordinary character of a topic.
const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/** Short ASCII texts that were read lately, by their hash. Rows repeat their topic filters and publishers. */
const recentTexts = new Array<string>(1_024).fill("")

export class RecordReader {
  offset = 0
  readonly bytes: Uint8Array
  private readonly view: DataView
  private buffer: Buffer | undefined

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  }

  get atEnd(): boolean {
    return this.offset >= this.bytes.length
  }

  uint8(): number {
    return this.view.getUint8(this.offset++)
  }

  uint16(): number {
    const value = this.view.getUint16(this.offset, true)
    this.offset += 2
    return value
  }

  uint32(): number {
    const value = this.view.getUint32(this.offset, true)
    this.offset += 4
    return value
  }

  float64(): number {
    const value = this.view.getFloat64(this.offset, true)
    this.offset += 8
    return value
  }

  varint(): number {
    const first = this.bytes[this.offset] ?? 128
    if (first < 128) {
      this.offset++
      return first
    }
    let value = 0
    for (let factor = 1;; factor *= 128) {
      const byte = this.view.getUint8(this.offset++)
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }

  text(): string {
    return this.textOf(this.uint32())
  }

  shortText(): string {
    return this.textOf(this.varint())
  }

  /** Skips a short text, and returns its size in bytes. */
  skipShortText(): number {
    const size = this.varint()
    this.offset += size
    return size
  }

  textOf(size: number): string {
    const start = this.offset
    this.offset = start + size
    if (size > 64) return decoder.decode(this.bytes.subarray(start, start + size))
    let hash = 0
    for (let index = start; index < start + size; index++) {
      const code = this.view.getUint8(index)
      if (code > 127) return decoder.decode(this.bytes.subarray(start, start + size))
      hash = (hash * 31 + code) & (recentTexts.length - 1)
    }
    const recent = recentTexts[hash] ?? ""
    if (recent.length === size && this.hasAt(start, recent)) return recent
    this.buffer ??= Buffer.from(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length)
    return recentTexts[hash] = this.buffer.toString("latin1", start, start + size)
  }

  private hasAt(start: number, text: string): boolean {
    for (let index = 0; index < text.length; index++) {
      if (this.bytes[start + index] !== text.charCodeAt(index)) return false
    }
    return true
  }

  /** Returns a copy, so that the result does not keep the whole page in memory. */
  data(): Uint8Array<ArrayBuffer> {
    // `slice` would not copy a Buffer.
    return new Uint8Array(this.take(this.uint32()))
  }

  /** Like `data`, but 16 KiB or more stay where they are. Their copy would cost more than the rest of the page. */
  largeData(): Uint8Array {
    const view = this.take(this.uint32())
    return view.length < 16 * 1024 ? new Uint8Array(view) : new Uint8Array(view.buffer, view.byteOffset, view.length)
  }

  /** Returns a view without a copy. */
  take(size: number): Uint8Array {
    if (this.offset + size > this.bytes.length) throw new RangeError("a record ends too early")
    this.offset += size
    return this.bytes.subarray(this.offset - size, this.offset)
  }
}
