import { Buffer } from "node:buffer"
import { copyBytes } from "./copyBytes.ts"
import { headerLength } from "./FrameReader.ts"
import type { Frame } from "./Message.ts"
import { variableByteIntegerSize, writeVariableByteInteger } from "./variableByteInteger.ts"

// Many copies lie in one block of memory, as received packets do. A separate buffer for each would cost more than the
// copying.
// `Message.detach` takes a message out of its block if it is kept for a long time.
const blockSize = 64 * 1024
let block = Buffer.allocUnsafeSlow(0)
let position = 0

/** The range of a copy in the block. All calls share this object, so read it at once. */
const copied = { buffer: block, start: 0, end: 0 }

/**
 * Copies the PUBLISH in buffer[start..end) without the property in [from..to). `first` is the position of the first
 * property, and `payload` that of the payload.
 */
export const withoutProperty = (
  buffer: Buffer,
  start: number,
  end: number,
  first: number,
  payload: number,
  from: number,
  to: number
): Frame => {
  const topic = start + headerLength(end - start)
  const left = payload - first - (to - from)
  const before = first - variableByteIntegerSize(payload - first) - topic
  const remaining = before + variableByteIntegerSize(left) + left + end - payload
  const size = 1 + variableByteIntegerSize(remaining) + remaining
  if (position + size > block.length) {
    block = Buffer.allocUnsafeSlow(Math.max(size, blockSize))
    position = 0
  }
  copied.buffer = block
  copied.start = position
  copied.end = position += size
  block[copied.start] = buffer[start] as number
  let at = writeVariableByteInteger(block, copied.start + 1, remaining)
  copyBytes(buffer, topic, topic + before, block, at)
  at = writeVariableByteInteger(block, at + before, left)
  if (from > first) copyBytes(buffer, first, from, block, at)
  copyBytes(buffer, to, end, block, at + from - first)
  return copied
}
