// Collects chunks until a request head or a PROXY header is complete.
// Invariant: the cost depends only on the number of bytes, even if each chunk is one byte, because the buffer doubles
// when it is full.

const nothing = Buffer.alloc(0)

export class GrowingBytes {
  private store: Buffer = nothing
  private used = 0

  get length(): number {
    return this.used
  }

  /** All bytes so far. The caller may keep them, because later chunks are written after them. */
  get bytes(): Buffer {
    return this.used === this.store.length ? this.store : this.store.subarray(0, this.used)
  }

  append(chunk: Buffer): void {
    if (this.used === 0) {
      // Usually there is only one chunk, so the first one is not copied.
      this.store = chunk
      this.used = chunk.length
      return
    }
    const needed = this.used + chunk.length
    if (needed > this.store.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.store.length * 2))
      this.store.copy(larger, 0, 0, this.used)
      this.store = larger
    }
    chunk.copy(this.store, this.used)
    this.used = needed
  }
}
