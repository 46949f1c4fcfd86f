// Writes rows into a growing buffer: little-endian numbers, and texts and bytes with their length before them. Written
// bytes keep their offset, even when a larger buffer replaces the old one.

const encoder = new TextEncoder()

export class RecordWriter {
  length = 0
  private bytes: Uint8Array<ArrayBuffer>
  private view: DataView
  /** The length of `bytes`, which is slow to ask for until the code is compiled. */
  private capacity: number

  constructor(capacity = 1024) {
    this.capacity = capacity
    this.bytes = new Uint8Array(capacity)
    this.view = new DataView(this.bytes.buffer)
  }

  uint8(value: number): void {
    this.room(1)
    this.bytes[this.length++] = value
  }

  uint16(value: number): void {
    this.room(2)
    this.view.setUint16(this.length, value, true)
    this.length += 2
  }

  uint32(value: number): void {
    this.room(4)
    this.view.setUint32(this.length, value, true)
    this.length += 4
  }

  float64(value: number): void {
    this.room(8)
    this.view.setFloat64(this.length, value, true)
    this.length += 8
  }

  /** A whole number up to 2^53, seven bits in each byte, the lowest first. */
  varint(value: number): void {
    this.room(8)
    let rest = value
    for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 128)) this.bytes[this.length++] = (rest % 128) | 128
    for (; rest > 127; rest >>>= 7) this.bytes[this.length++] = rest | 128
    this.bytes[this.length++] = rest
  }

  /** Like `text`, with a varint as length. */
  shortText(value: string): void {
    const { length } = value
    this.room(1 + length)
    const { bytes } = this
    const start = this.length + 1
    let all = length
    for (let index = 0; index < length; index++) all |= bytes[start + index] = value.charCodeAt(index)
    if (all < 128) {
      bytes[this.length] = length
      this.length = start + length
    } else {
      const encoded = encoder.encode(value)
      this.varint(encoded.length)
      this.raw(encoded)
    }
  }

  text(value: string): void {
    this.room(4 + value.length * 3)
    const start = this.length + 4
    let index = 0
    for (; index < value.length; index++) {
      const code = value.charCodeAt(index)
      if (code > 127) break
      this.bytes[start + index] = code
    }
    const size = index === value.length ? index : encoder.encodeInto(value, this.bytes.subarray(start)).written
    this.view.setUint32(this.length, size, true)
    this.length = start + size
  }

  data(value: Uint8Array): void {
    this.uint32(value.length)
    this.raw(value)
  }

  raw(value: Uint8Array): void {
    const size = value.length
    this.room(size)
    this.bytes.set(value, this.length)
    this.length += size
  }

  /** Like `raw` for source[start..end), without the cost of a view. */
  range(source: Buffer, start: number, end: number): void {
    this.room(end - start)
    this.length += source.copy(this.bytes, this.length, start, end)
  }

  /** Leaves room for the varint that `endSized` writes: the size of all that is written in between. */
  beginSized(): number {
    this.uint8(0)
    return this.length
  }

  endSized(start: number): void {
    const size = this.length - start
    if (size < 128) return void (this.bytes[start - 1] = size)
    const content = this.bytes.slice(start, this.length)
    this.length = start - 1
    this.varint(size)
    this.raw(content)
  }

  overwriteUint16(offset: number, value: number): void {
    this.view.setUint16(offset, value, true)
  }

  overwriteUint32(offset: number, value: number): void {
    this.view.setUint32(offset, value, true)
  }

  /** Returns a copy of the written bytes in its own buffer, which may be transferred. */
  finish(): Uint8Array<ArrayBuffer> {
    return this.bytes.slice(0, this.length)
  }

  /** Returns a view of the written bytes. It is valid until the next write. */
  written(): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(0, this.length)
  }

  private room(size: number): void {
    if (this.length + size > this.capacity) this.grow(this.length + size)
  }

  private grow(needed: number): void {
    this.capacity = Math.max(needed, this.capacity * 2)
    const larger = new Uint8Array(this.capacity)
    larger.set(this.bytes.subarray(0, this.length))
    this.bytes = larger
    this.view = new DataView(larger.buffer)
  }
}
