import { Buffer } from "node:buffer"
import { copyBytes } from "../base/std/copyBytes.ts"
import { type Mark, markSize, writeMark } from "./bridgeMark.ts"
import { headerLength } from "./FrameReader.ts"
import type { Output } from "./Output.ts"
import type { ProtocolVersion, QoS } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { skipPublishProperty } from "./publishProperties.ts"
import { variableByteIntegerSize, writeVariableByteInteger } from "./variableByteInteger.ts"

/**
 * Turns the bytes of a received PUBLISH into those of an outgoing one: with another QoS or version, with topic alias,
 * subscription identifiers and remaining expiry. It works on the bytes directly and creates no objects.
 */

/** `shape` of a PUBLISH: the low three bits of its first byte (RETAIN, QoS), and flags for its properties. */
export const Shape = {
  Retain: 1,
  QoS: 6,
  /** The packet has a property section. */
  Version5: 8,
  /** The packet has a topic alias, and perhaps no topic name. */
  TopicAlias: 16,
  Expiry: 32,
  /** The topic of the message differs from the topic in its bytes. */
  OtherTopic: 64,
  /** A packet for a bridge or for the store: it gets the mark of the message as a user property (bridgeMark.ts). */
  Marked: 128
} as const

/** A PUBLISH as received. */
export interface PublishBytes {
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
  readonly payloadLength: number
  readonly shape: number
  readonly topic: string
  readonly mark: Mark | undefined
}

/** The wanted values of the outgoing packet. MQTT 3.1 and 3.1.1 ignore the fields that only MQTT 5 has. */
export interface PublishHop {
  version: ProtocolVersion
  qos: QoS
  dup: boolean
  retain: boolean
  packetIdentifier: number
  /** MQTT 5. */
  subscriptionIdentifiers: ReadonlyArray<number> | undefined
  /** MQTT 5, in seconds; -1 omits the property. `writePublish` sets it. */
  remainingExpiry: number
  /** MQTT 5; 0 = none. */
  topicAlias: number
  /** MQTT 5, only together with an alias. */
  omitTopic: boolean
}

export const firstByte = (hop: PublishHop): number => 0x30 | (hop.qos << 1) | (hop.dup ? 8 : 0) | (hop.retain ? 1 : 0)

const differs = Shape.Version5 | Shape.TopicAlias | Shape.OtherTopic | Shape.Marked

/** True if only first byte, packet identifier and expiry differ between the received and the outgoing packet. */
export const isSameLayout = (source: PublishBytes, hop: PublishHop): boolean => {
  const shape = source.shape
  const version5 = hop.version === 5
  return (shape & differs) === (version5 ? Shape.Version5 : 0) &&
    ((shape & Shape.QoS) === 0) === (hop.qos === 0) &&
    (!version5 || (hop.subscriptionIdentifiers === undefined && hop.topicAlias === 0)) &&
    ((shape & Shape.Expiry) === 0 || hop.remainingExpiry >= 0)
}

/** Size of the outgoing packet in bytes. More than `noMaximumPacketSize` if no fixed header can announce it. */
export const outgoingSize = (source: PublishBytes, hop: PublishHop): number => {
  if (isSameLayout(source, hop)) return source.end - source.start
  measure(source, hop)
  return 1 + variableByteIntegerSize(measured.remaining) + measured.remaining
}

/** Writes `outgoingSize` bytes and returns the position after them. */
export const writeOutgoing = (source: PublishBytes, hop: PublishHop, target: Buffer, at: number): number => {
  if (isSameLayout(source, hop)) return writeAsItCame(source, hop, target, at)
  measure(source, hop)
  return writeAnew(source, hop, target, at)
}

/** Like `writeOutgoing`, into an output that makes room for the packet. */
export const appendOutgoing = (source: PublishBytes, hop: PublishHop, out: Output): void => {
  if (isSameLayout(source, hop)) {
    out.reserve(source.end - source.start)
    out.position = writeAsItCame(source, hop, out.buffer, out.position)
    return
  }
  measure(source, hop)
  out.reserve(1 + variableByteIntegerSize(measured.remaining) + measured.remaining)
  out.position = writeAnew(source, hop, out.buffer, out.position)
}

/** Position of the first property, after the property length. Without properties it is the start of the payload. */
export const propertiesStart = (source: PublishBytes): number => {
  const { buffer, start, end, shape } = source
  if ((shape & Shape.Version5) === 0) return end - source.payloadLength
  const topic = start + headerLength(end - start) + 2
  let at = topic + uint16(buffer, topic - 2) + ((shape & Shape.QoS) === 0 ? 0 : 2)
  while ((buffer[at++] as number) >= 0x80);
  return at
}

const writeAsItCame = (source: PublishBytes, hop: PublishHop, target: Buffer, at: number): number => {
  const { buffer, start, end } = source
  copyBytes(buffer, start, end, target, at)
  target[at] = firstByte(hop)
  if (hop.qos !== 0) writePacketIdentifier(target, at, end - start, hop.packetIdentifier)
  const after = at + end - start
  if ((source.shape & Shape.Expiry) !== 0) {
    writeExpiry(target, at + propertiesStart(source) - start, after - source.payloadLength, hop.remainingExpiry)
  }
  return after
}

/** Overwrites the packet identifier of the PUBLISH (QoS 1 or 2) that has `size` bytes at `start`. */
export const writePacketIdentifier = (target: Buffer, start: number, size: number, packetIdentifier: number): void => {
  const topic = start + headerLength(size)
  const at = topic + 2 + uint16(target, topic)
  target[at] = packetIdentifier >>> 8
  target[at + 1] = packetIdentifier & 0xff
}

// Positions in the source and lengths in the target. All calls share one object; no call uses values of an earlier one.
const measured = { topicFrom: 0, topicTo: 0, topicLength: 0, propertiesFrom: 0, propertiesLength: 0, remaining: 0 }

/** True if the topic in the bytes cannot be copied, because it is missing or differs from the topic of the message. */
const hasOwnTopic = (shape: number, topicFrom: number, topicTo: number): boolean =>
  topicFrom === topicTo || (shape & Shape.OtherTopic) !== 0

const measure = (source: PublishBytes, hop: PublishHop): void => {
  const { buffer, start, end, payloadLength, shape } = source
  const topicFrom = start + headerLength(end - start) + 2
  const topicTo = topicFrom + uint16(buffer, topicFrom - 2)
  measured.topicFrom = topicFrom
  measured.topicTo = topicTo
  measured.topicLength = hop.omitTopic && hop.version === 5
    ? 0
    : hasOwnTopic(shape, topicFrom, topicTo)
    ? Buffer.byteLength(source.topic)
    : topicTo - topicFrom
  let remaining = 2 + measured.topicLength + (hop.qos === 0 ? 0 : 2) + payloadLength
  if (hop.version === 5) {
    let from = end - payloadLength
    if ((shape & Shape.Version5) !== 0) {
      from = topicTo + ((shape & Shape.QoS) === 0 ? 0 : 2)
      while ((buffer[from++] as number) >= 0x80);
    }
    let length = end - payloadLength - from
    if ((shape & Shape.TopicAlias) !== 0) length -= 3
    if ((shape & Shape.Expiry) !== 0 && hop.remainingExpiry < 0) length -= 5
    if ((shape & Shape.Marked) !== 0 && source.mark !== undefined) length += markSize(source.mark)
    if (hop.topicAlias !== 0) length += 3
    if (hop.subscriptionIdentifiers !== undefined) {
      for (const identifier of hop.subscriptionIdentifiers) length += 1 + variableByteIntegerSize(identifier)
    }
    measured.propertiesFrom = from
    measured.propertiesLength = length
    remaining += variableByteIntegerSize(length) + length
  }
  measured.remaining = remaining
}

const writeAnew = (source: PublishBytes, hop: PublishHop, target: Buffer, start: number): number => {
  const { buffer, end, payloadLength } = source
  const { topicFrom, topicTo, topicLength } = measured
  target[start] = firstByte(hop)
  let at = writeVariableByteInteger(target, start + 1, measured.remaining)
  target[at] = topicLength >>> 8
  target[at + 1] = topicLength & 0xff
  at += 2
  if (topicLength !== 0) {
    if (hasOwnTopic(source.shape, topicFrom, topicTo)) target.write(source.topic, at, "utf8")
    else copyBytes(buffer, topicFrom, topicTo, target, at)
    at += topicLength
  }
  // [MQTT-2.3.1-5] [MQTT5-2.2.1-2] Only QoS 1 and 2 have a packet identifier.
  if (hop.qos !== 0) {
    target[at] = hop.packetIdentifier >>> 8
    target[at + 1] = hop.packetIdentifier & 0xff
    at += 2
  }
  // [MQTT31-7] MQTT 3 gets the message without its properties.
  if (hop.version === 5) at = writeProperties(source, hop, target, at)
  copyBytes(buffer, end - payloadLength, end, target, at)
  return at + payloadLength
}

const writeProperties = (source: PublishBytes, hop: PublishHop, target: Buffer, start: number): number => {
  let at = writeVariableByteInteger(target, start, measured.propertiesLength)
  if (hop.topicAlias !== 0) {
    target[at] = Property.TopicAlias
    target[at + 1] = hop.topicAlias >>> 8
    target[at + 2] = hop.topicAlias & 0xff
    at += 3
  }
  if (hop.subscriptionIdentifiers !== undefined) {
    for (const identifier of hop.subscriptionIdentifiers) {
      target[at] = Property.SubscriptionIdentifier
      at = writeVariableByteInteger(target, at + 1, identifier)
    }
  }
  // [MQTT5-3.3.2-4] [MQTT5-3.3.2-15] [MQTT5-3.3.2-16] [MQTT5-3.3.2-17] [MQTT5-3.3.2-18] [MQTT5-3.3.2-20] The other
  // properties are copied unchanged, in their order.
  const { buffer, mark, shape } = source
  if ((shape & Shape.Marked) !== 0 && mark !== undefined) at = writeMark(mark, target, at)
  const from = measured.propertiesFrom
  const to = source.end - source.payloadLength
  if ((shape & (Shape.TopicAlias | Shape.Expiry)) === 0) {
    copyBytes(buffer, from, to, target, at)
    return at + to - from
  }
  const first = at
  let uncopied = from
  for (let property = from, next; property < to; property = next) {
    next = skipPublishProperty(buffer, property)
    // [MQTT-3.3.2-7] A topic alias counts only on the connection that set it.
    const isLeftOut = buffer[property] === Property.TopicAlias ||
      (buffer[property] === Property.MessageExpiryInterval && hop.remainingExpiry < 0)
    if (!isLeftOut) continue
    copyBytes(buffer, uncopied, property, target, at)
    at += property - uncopied
    uncopied = next
  }
  copyBytes(buffer, uncopied, to, target, at)
  at += to - uncopied
  if ((shape & Shape.Expiry) !== 0 && hop.remainingExpiry >= 0) writeExpiry(target, first, at, hop.remainingExpiry)
  return at
}

/** Overwrites the Message Expiry Interval among the properties in target[from..to) [MQTT-3.3.2-6]. */
const writeExpiry = (target: Buffer, from: number, to: number, seconds: number): void => {
  for (let at = from; at < to; at = skipPublishProperty(target, at)) {
    if (target[at] === Property.MessageExpiryInterval) {
      target.writeUInt32BE(seconds, at + 1)
      return
    }
  }
}

const uint16 = (buffer: Buffer, at: number): number => ((buffer[at] as number) << 8) | (buffer[at + 1] as number)
