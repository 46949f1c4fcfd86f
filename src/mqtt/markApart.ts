// Takes the bridge mark out of the bytes of a PUBLISH.
import { Buffer } from "node:buffer"
import { copyBytes } from "../base/std/copyBytes.ts"
import { readMark } from "./bridgeMark.ts"
import { headerLength } from "./FrameReader.ts"
import { type Frame, Message } from "./Message.ts"
import { propertiesStart, Shape } from "./publishLayout.ts"
import { skipPublishProperty } from "./publishProperties.ts"
import { variableByteIntegerSize, writeVariableByteInteger } from "./variableByteInteger.ts"

/**
 * Moves the bridge mark from the bytes of a message into `Message.mark`. Messages from the store and from other
 * nodes need this. Returns a copy, or the message itself if there is no mark.
 */
export const markApart = (message: Message): Message => {
  const { buffer, end, expiresAt, origin, payloadLength, receivedAt, shape, start, topicName } = message
  if ((shape & Shape.Version5) === 0) return message
  const first = propertiesStart(message)
  const payload = end - payloadLength
  for (let at = first, next = at; at < payload; at = next) {
    next = skipPublishProperty(buffer, at)
    const mark = readMark(buffer, at, next)
    if (mark === undefined) continue
    const copy = withoutProperty(buffer, start, end, first, payload, at, next)
    const apart = new Message(
      topicName,
      origin,
      copy.buffer,
      copy.start,
      copy.end,
      payloadLength,
      shape,
      receivedAt,
      expiresAt
    )
    apart.mark = mark
    apart.receiptId = message.receiptId
    apart.eventId = message.eventId
    return apart
  }
  return message
}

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
