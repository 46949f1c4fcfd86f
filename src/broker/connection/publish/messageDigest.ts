// The digest by which a repeated QoS 2 message is told from a new one with the same packet identifier. It has 32 bits:
// MurmurHash3, and CRC-32 for long parts. It needs no key, because a client can only confuse its own messages.
// The result never changes, because the store and other nodes have it.
import type { Buffer } from "node:buffer"
import { crc32 } from "../../../base/platform/crc32.ts"
import { fnv1a } from "../../../base/std/hash.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { Property } from "../../../mqtt/Properties.ts"
import { propertiesStart } from "../../../mqtt/publishLayout.ts"
import { skipPublishProperty } from "../../../mqtt/publishProperties.ts"
import type { TopicName } from "../../../mqtt/TopicTable.ts"
import { isPlaceholder } from "../../session/AwaitingPubrel.ts"

/** From this size on, the runtime's CRC-32 makes up for the cost of its call. */
const nativeFrom = 512

/** Publishers repeat their topic, and their packets come in batches. */
let lastName: TopicName | undefined
let lastHash = 0

/** Covers topic, RETAIN, properties and payload. A repeat may have another topic alias, and a lower expiry. */
export const messageDigest = (message: Message): number => {
  const { buffer, end, topicName } = message
  const payload = end - message.payloadLength
  if (topicName !== lastName) lastHash = fnv1a((lastName = topicName).text) | 0
  let digest = step(lastHash, message.retain ? 1 : 0)
  for (let at = propertiesStart(message), next = at; at < payload; at = next) {
    next = skipPublishProperty(buffer, at)
    if (buffer[at] === Property.TopicAlias || buffer[at] === Property.MessageExpiryInterval) continue
    digest = withBytes(digest, buffer, at, next)
  }
  digest = withBytes(digest, buffer, payload, end)
  return isPlaceholder(digest) ? 1 : digest
}

const withBytes = (before: number, buffer: Buffer, from: number, to: number): number => {
  let digest = step(before, to - from)
  if (to - from >= nativeFrom) return step(digest, crc32(buffer.subarray(from, to)) | 0)
  let at = from
  for (; at + 4 <= to; at += 4) digest = step(digest, buffer.readInt32LE(at))
  let rest = 0
  for (; at < to; at++) rest = rest << 8 | (buffer[at] as number)
  return step(digest, rest)
}

const step = (digest: number, word: number): number => {
  const spread = Math.imul(word, 0xcc9e2d51)
  const joined = digest ^ Math.imul(spread << 15 | spread >>> 17, 0x1b873593)
  return Math.imul(joined << 13 | joined >>> 19, 5) + 0xe6546b64 | 0
}
