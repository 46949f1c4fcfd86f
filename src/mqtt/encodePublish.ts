import { copyBytes } from "../base/std/copyBytes.ts"
import type { Message } from "./Message.ts"
import type { Output } from "./Output.ts"
import {
  appendOutgoing,
  firstByte,
  outgoingSize,
  type PublishHop,
  Shape,
  writePacketIdentifier
} from "./publishLayout.ts"

/**
 * Writes a message as the PUBLISH for one session. If the layout stays the same, it copies the received bytes and
 * changes a few of them.
 */

// A PUBLISH with one of these flags cannot be copied as received.
const needsMore = Shape.Version5 | Shape.TopicAlias | Shape.Expiry | Shape.OtherTopic | Shape.Marked

/**
 * Size of the whole packet in bytes. Compare the size with the client's Maximum Packet Size before you write. The size
 * can exceed `noMaximumPacketSize`, which no fixed header can announce.
 */
export const publishSize = (message: Message, hop: PublishHop): number => outgoingSize(message, hop)

/**
 * Appends the packet. `now` is needed for the remaining message expiry [MQTT-3.3.2-6]. Callers on the packet path reuse
 * one object as `hop`, which is as fast as separate arguments.
 */
export const writePublish = (out: Output, message: Message, hop: PublishHop, now: number): void => {
  const { qos } = hop
  const shape = message.shape
  const version5 = hop.version === 5
  if (
    (shape & needsMore) === (version5 ? Shape.Version5 : 0) && ((shape & Shape.QoS) === 0) === (qos === 0) &&
    (!version5 || (hop.subscriptionIdentifiers === undefined && hop.topicAlias === 0))
  ) {
    const { buffer, start, end } = message
    const size = end - start
    out.reserve(size)
    const target = out.buffer
    const at = out.position
    copyBytes(buffer, start, end, target, at)
    // [MQTT-3.3.1-3] [MQTT5-3.3.1-3] DUP does not depend on the DUP of the received packet.
    target[at] = firstByte(hop)
    if (qos !== 0) writePacketIdentifier(target, at, size, hop.packetIdentifier)
    out.position = at + size
    return
  }
  hop.remainingExpiry = message.expiresAt === 0 ? 0 : remainingSeconds(message.expiresAt - now)
  appendOutgoing(message, hop, out)
}

/** Rounded up, so that a message sent at once keeps its original interval. */
const remainingSeconds = (milliseconds: number): number =>
  milliseconds <= 0 ? 0 : Math.min(Math.ceil(milliseconds / 1000), 0xffff_ffff)
