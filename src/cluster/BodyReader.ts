// Reads the format of BodyWriter.
// Invariant: a read beyond the end, or invalid UTF-8, throws a RangeError or a TypeError. That closes the link
// (Bus.ts), because no version of emqttd sends such bytes.

// Keeps a byte order mark, because it is an ordinary character of a topic.
const decoder = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true })

export class BodyReader {
  offset = 0
  readonly bytes: Buffer

  constructor(bytes: Buffer) {
    this.bytes = bytes
  }

  get atEnd(): boolean {
    return this.offset >= this.bytes.length
  }

  get left(): number {
    return this.bytes.length - this.offset
  }

  uint8(): number {
    return this.bytes.readUInt8(this.advance(1))
  }

  uint16(): number {
    return this.bytes.readUInt16BE(this.advance(2))
  }

  uint32(): number {
    return this.bytes.readUInt32BE(this.advance(4))
  }

  /** Throws for a number above 2^53 - 1. */
  uint64(): number {
    const at = this.advance(8)
    const value = this.bytes.readUInt32BE(at) * 0x1_0000_0000 + this.bytes.readUInt32BE(at + 4)
    if (!Number.isSafeInteger(value)) throw new RangeError("a number above 2^53 - 1")
    return value
  }

  float64(): number {
    return this.bytes.readDoubleBE(this.advance(8))
  }

  /** Reads all remaining texts. */
  texts(): ReadonlyArray<string> {
    const values: Array<string> = []
    while (!this.atEnd) values.push(this.text())
    return values
  }

  text(): string {
    return decoder.decode(this.take(this.uint16()))
  }

  /** Returns a copy, which the caller may keep. */
  data(): Buffer {
    return Buffer.from(this.take(this.uint32()))
  }

  /** Returns a view without a copy. It is valid as long as the body. */
  take(size: number): Buffer {
    const start = this.advance(size)
    return this.bytes.subarray(start, start + size)
  }

  private advance(size: number): number {
    const start = this.offset
    if (start + size > this.bytes.length) throw new RangeError("a frame ends too early")
    this.offset = start + size
    return start
  }
}
