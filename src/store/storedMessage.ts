// Turns a Message into a row and back. The store keeps the PUBLISH as received, with two changes. The topic name
// replaces a topic alias, because an alias ends with its connection. A bridge mark is written into the properties.
// Plain functions.
import { Buffer } from "node:buffer"
import { errorMessage } from "../base/std/errors.ts"
import { messageOwner, noOwner, originWithOwner, parseOwner } from "../metrics/ledger/Owner.ts"
import { headerLength } from "../mqtt/FrameReader.ts"
import { markApart } from "../mqtt/markApart.ts"
import { Message, type Origin, originWithAttempts } from "../mqtt/Message.ts"
import { outgoingSize, type PublishHop, Shape, writeOutgoing } from "../mqtt/publishLayout.ts"
import { readReceiptId } from "../mqtt/receiptId.ts"
import type { TopicTable } from "../mqtt/TopicTable.ts"
import type { StoredContent } from "./Engine.ts"

/** `messageOf` copies packets up to this size in bytes, so these may be views of a whole page. */
export const smallPacket = 1_000

const isStoredAsReceived = ({ mark, shape }: Message): boolean => (shape & Shape.TopicAlias) === 0 && mark === undefined

const withMark = (message: Message): Message =>
  message.mark === undefined ? message : message.forBridge(message.topicName)

const hopToStore = ({ expiresAt, qos, receivedAt, retain, shape }: Message): PublishHop => ({
  version: 5,
  qos,
  dup: false,
  retain,
  packetIdentifier: 1,
  subscriptionIdentifiers: undefined,
  remainingExpiry: (shape & Shape.Expiry) === 0 ? -1 : Math.ceil((expiresAt - receivedAt) / 1000),
  topicAlias: 0,
  omitTopic: false
})

/** The size in bytes of the packet that `contentOf` returns. */
export const storedSize = (message: Message): number =>
  isStoredAsReceived(message) ? message.end - message.start : outgoingSize(withMark(message), hopToStore(message))

/** Returns the message's own bytes if nothing has to be replaced. */
export const contentOf = (message: Message, owner?: string): StoredContent => {
  const { attempts, buffer, end, eventId, expiresAt, publisher, receivedAt, shape, start } = message
  if (isStoredAsReceived(message)) {
    // The first view of a small buffer is expensive, because the runtime has to make an ArrayBuffer for it.
    const packet = end - start === buffer.length ? buffer : buffer.subarray(start, end)
    return { packet, shape, publisher, receivedAt, expiresAt, owner, attempts, eventId }
  }
  const source = withMark(message)
  const hop = hopToStore(message)
  const packet = Buffer.allocUnsafeSlow(outgoingSize(source, hop))
  writeOutgoing(source, hop, packet, 0)
  const written = (source.shape | Shape.Version5) & ~Shape.TopicAlias
  return { packet, shape: written, publisher, receivedAt, expiresAt, owner, attempts, eventId }
}

/** For a retained or delayed message, which counts against the quota of its owner after a restart too. */
export const contentWithOwner = (message: Message): StoredContent => {
  const owner = messageOwner(message)
  return contentOf(message, owner === noOwner ? undefined : owner)
}

/** Returns undefined for a damaged row, and passes the reason to `unreadable`. */
export const readableMessage = (
  content: StoredContent,
  topics: TopicTable,
  unreadable: (reason: string) => void
): Message | undefined => {
  try {
    return messageOf(content, topics)
  } catch (error) {
    unreadable(errorMessage(error))
    return undefined
  }
}

const copyOf = (packet: Uint8Array): Buffer => {
  const copy = Buffer.allocUnsafeSlow(packet.length)
  copy.set(packet)
  return copy
}

/** Throws if the bytes are not a message. */
export const messageOf = (content: StoredContent, topics: TopicTable): Message => {
  const { packet, shape } = content
  const buffer = packet.length <= smallPacket
    ? copyOf(packet)
    : Buffer.from(packet.buffer, packet.byteOffset, packet.byteLength)
  const size = buffer.length
  const topicStart = headerLength(size) + 2
  const topicEnd = topicStart + buffer.readUInt16BE(topicStart - 2)
  let payload = topicEnd + ((shape & Shape.QoS) === 0 ? 0 : 2)
  if ((shape & Shape.Version5) !== 0) {
    let length = 0
    for (let shift = 0;; shift += 7) {
      const byte = buffer.readUInt8(payload++)
      length |= (byte & 0x7f) << shift
      if (byte < 0x80) break
    }
    payload += length
  }
  if (payload > size) throw new RangeError("a stored message ends too early")
  const message = new Message(
    topics.lookup(buffer, topicStart, topicEnd),
    originWithAttempts(storedOrigin(content), content.attempts),
    buffer,
    0,
    size,
    size - payload,
    shape & ~Shape.Marked,
    content.receivedAt,
    content.expiresAt
  )
  readReceiptId(message)
  message.eventId = content.eventId
  return (shape & Shape.Marked) === 0 ? message : markApart(message)
}

/** Neighbouring rows usually have the same publisher, so they share its identity. */
const last: { publisher: string; owner: string; origin: Origin } = { publisher: "", owner: "", origin: "" }

const storedOrigin = ({ owner, publisher }: StoredContent): Origin => {
  if (owner === undefined) return publisher
  if (owner === last.owner && publisher === last.publisher) return last.origin
  last.publisher = publisher
  last.owner = owner
  return last.origin = originWithOwner(publisher, parseOwner(owner))
}
