import { Buffer } from "node:buffer"
import { copyBytes } from "../base/std/copyBytes.ts"

/**
 * A shared buffer for everything that is sent in one tick. Encoders append at `position`. Sessions keep their ranges
 * (buffer, start, end) and hand them to their sockets before the tick ends.
 * Invariant: bytes below `position` are not overwritten until `clear` or `giveBack`, so the ranges stay valid.
 */
export class Output {
  buffer: Buffer
  position: number
  private readonly initialSize: number

  constructor(initialSize = 65_536) {
    this.buffer = Buffer.allocUnsafeSlow(initialSize)
    this.position = 0
    this.initialSize = initialSize
  }

  /**
   * Makes room for `bytes` at `position`. If the buffer is full, a new one replaces it and `position` becomes 0. Ranges
   * of the old buffer stay valid. A caller that builds one contiguous range must compare `buffer` before and after.
   */
  reserve(bytes: number): void {
    if (this.position + bytes > this.buffer.length) this.replace(bytes)
  }

  /** Calls `reserve` itself. */
  append(source: Buffer, start: number, end: number): void {
    this.reserve(end - start)
    copyBytes(source, start, end, this.buffer, this.position)
    this.position += end - start
  }

  /** A range is no longer in use. If it is the last one, the next write reuses its memory, which the processor has cached. */
  giveBack(buffer: Buffer, start: number, end: number): void {
    if (buffer === this.buffer && end === this.position) this.position = start
  }

  /** Call this only when no range is in use: the next writes overwrite the same memory. */
  clear(): void {
    this.position = 0
    // After one very large tick, the memory must be freed.
    if (this.buffer.length > this.initialSize * 16) this.buffer = Buffer.allocUnsafeSlow(this.initialSize)
  }

  private replace(bytes: number): void {
    const doubled = Math.min(this.buffer.length * 2, this.initialSize * 16)
    this.buffer = Buffer.allocUnsafeSlow(Math.max(doubled, bytes))
    this.position = 0
  }
}
