import { readMark } from "./bridgeMark.ts"
import { Message } from "./Message.ts"
import { propertiesStart, Shape } from "./publishLayout.ts"
import { skipPublishProperty } from "./publishProperties.ts"
import { withoutProperty } from "./withoutProperty.ts"

/**
 * Moves the mark of bridges from the bytes of a message into `Message.mark`. Messages from the store and from other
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
    return apart
  }
  return message
}
