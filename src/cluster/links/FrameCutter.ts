// Cuts the bytes of a link into frames: length (32 bits), kind (8 bits) and body.
// Invariant: a frame above the maximum is rejected by its header, before any byte of its body is stored.

export const frameHeaderBytes = 5

export class FrameTooLong extends Error {
  constructor(length: number, maximum: number) {
    super(`a frame of ${length} bytes, above the limit of ${maximum}`)
  }
}

export class FrameCutter {
  /** The frame that `next` has found. `body` is a view and only valid until the next call. */
  kind = 0
  body: Buffer = Buffer.alloc(0)
  /** Limit for kind and body together, in bytes. */
  maximum: number

  private chunks: Array<Buffer> = []
  private bytes = 0
  private offset = 0

  constructor(maximum: number) {
    this.maximum = maximum
  }

  push(chunk: Buffer): void {
    if (chunk.length === 0) return
    this.chunks.push(chunk)
    this.bytes += chunk.length
  }

  /** Returns false if there is no complete frame. Throws FrameTooLong. */
  next(): boolean {
    if (this.bytes < frameHeaderBytes) return false
    const head = this.gather(frameHeaderBytes)
    const length = head.readUInt32BE(this.offset)
    if (length < 1 || length > this.maximum) throw new FrameTooLong(length, this.maximum)
    const whole = 4 + length
    if (this.bytes < whole) return false
    const chunk = this.gather(whole)
    this.kind = chunk.readUInt8(this.offset + 4)
    this.body = chunk.subarray(this.offset + frameHeaderBytes, this.offset + whole)
    this.offset += whole
    this.bytes -= whole
    if (this.offset === chunk.length) {
      this.chunks.shift()
      this.offset = 0
    }
    return true
  }

  /** Returns the first chunk, with at least `size` bytes after the offset. */
  private gather(size: number): Buffer {
    const first = this.chunks[0] ?? this.body
    if (first.length - this.offset >= size) return first
    // Joins all chunks at once. So each chunk of a long frame is copied only once, when the frame is complete.
    const joined = Buffer.concat([first.subarray(this.offset), ...this.chunks.slice(1)])
    this.chunks = [joined]
    this.offset = 0
    return joined
  }
}
