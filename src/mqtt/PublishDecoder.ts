import type { Buffer } from "node:buffer"
import { fittingMark, type Mark, readMark } from "./bridgeMark.ts"
import { ControlRefused, haveControlBytes } from "./controlCharacters.ts"
import type { FrameReader } from "./FrameReader.ts"
import { withoutProperty } from "./markApart.ts"
import { Message, type Origin } from "./Message.ts"
import type { ProtocolVersion } from "./Packet.ts"
import { Property } from "./Properties.ts"
import { malformed, ProtocolError, protocolError } from "./ProtocolError.ts"
import { Shape } from "./publishLayout.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { illFormed, sawNull, sawWildcard, scanUtf8 } from "./scanUtf8.ts"
import type { TopicName, TopicTable } from "./TopicTable.ts"

export interface PublishLimits {
  /** The Topic Alias Maximum of CONNACK; 0 = the client may not use aliases. */
  readonly maximumTopicAlias: number
  readonly maximumTopicLevels: number
  /** In bytes. */
  readonly maximumTopicLength?: number
  readonly refusesControl?: boolean
}

/**
 * Decodes the PUBLISH in a reader into a Message, after all checks of section 3.3 of the three specifications. Each
 * connection has one decoder, because it holds the client's topic aliases, which end with the connection
 * [MQTT-3.3.2-7].
 * A Message is only made from bytes that passed every check, so later readers of these bytes check nothing.
 */
export class PublishDecoder {
  /** Belongs to the last decoded packet; 0 for QoS 0. */
  packetIdentifier = 0
  dup = false
  private readonly topics: TopicTable
  private readonly limits: PublishLimits
  private lastName: TopicName | undefined = undefined
  private aliases: Array<TopicName | undefined> | undefined = undefined
  // Found in the properties of the current packet; -1 = absent.
  private topicAlias = -1
  private expiryInterval = -1
  private propertiesAt = 0
  /** The bridge mark, and the offset of its property. */
  private mark: Mark | undefined = undefined
  private markFrom = 0
  private markTo = 0

  constructor(topics: TopicTable, limits: PublishLimits) {
    this.topics = topics
    this.limits = limits
  }

  /** Returns the topic of an alias that the client has set. */
  topicOf(alias: number): string | undefined {
    return this.aliases?.[alias]?.text
  }

  /** Throws ProtocolError with the reason code for an MQTT 5 client. */
  decode(reader: FrameReader, version: ProtocolVersion, publisher: Origin, now: number): Message {
    const header = reader.header
    const buffer = reader.buffer
    const end = reader.end
    const qosBits = header & Shape.QoS
    if (qosBits === 0 ? (header & 8) !== 0 : qosBits === Shape.QoS) throw badFlags(qosBits)
    const topicStart = reader.bodyStart + 2
    if (topicStart > end) throw truncated()
    const topicEnd = topicStart + (((buffer[topicStart - 2] as number) << 8) | (buffer[topicStart - 1] as number))
    if (topicEnd > end) throw truncated()
    let at = topicEnd
    if (qosBits === 0) {
      // [MQTT-2.3.1-5] [MQTT5-2.2.1-2] QoS 0 has no packet identifier: the payload begins here.
      this.packetIdentifier = 0
      this.dup = false
    } else {
      at += 2
      if (at > end) throw truncated()
      const packetIdentifier = ((buffer[at - 2] as number) << 8) | (buffer[at - 1] as number)
      // [MQTT-2.3.1-1] [MQTT-2.2.1-3]
      if (packetIdentifier === 0) throw protocolError("MQTT-2.3.1-1", "packet identifier 0 in a PUBLISH")
      this.packetIdentifier = packetIdentifier
      this.dup = (header & 8) !== 0
    }
    let shape = header & (Shape.QoS | Shape.Retain)
    let expiresAt = 0
    let topicName: TopicName
    if (version === 5) {
      shape |= Shape.Version5
      // [MQTT5-2.2.2-1] The property length is there even if there are no properties.
      if (at >= end) throw truncated()
      if (buffer[at] === 0) at++
      else {
        at = this.walkProperties(buffer, at, end)
        if (this.limits.refusesControl === true && haveControlBytes(buffer, this.propertiesAt, at)) {
          const topic = this.topicOf(this.topicAlias) ?? buffer.toString("utf8", topicStart, topicEnd)
          throw new ControlRefused(ReasonCode.MalformedPacket, "a property", topic)
        }
        if (this.expiryInterval >= 0) {
          shape |= Shape.Expiry
          expiresAt = Math.max(1, now + this.expiryInterval * 1000)
        }
        if (this.topicAlias >= 0) {
          topicName = this.aliased(buffer, topicStart, topicEnd)
          shape |= Shape.TopicAlias
          if (this.mark !== undefined) return this.marked(reader, at, topicName, publisher, shape, now, expiresAt)
          return new Message(topicName, publisher, buffer, reader.start, end, end - at, shape, now, expiresAt)
        }
        if (this.mark !== undefined && topicEnd > topicStart) {
          topicName = this.named(buffer, topicStart, topicEnd)
          return this.marked(reader, at, topicName, publisher, shape, now, expiresAt)
        }
      }
      // Section 3.3.2.1: a PUBLISH needs a topic name or a topic alias.
      if (topicEnd === topicStart) {
        throw protocolError("MQTT5-3.3.2.1", "a PUBLISH without a topic name and without a topic alias")
      }
    }
    topicName = this.named(buffer, topicStart, topicEnd)
    return new Message(topicName, publisher, buffer, reader.start, end, end - at, shape, now, expiresAt)
  }

  /** Takes the bridge mark out of the bytes. A message with the mark of another payload is a new message. */
  private marked(
    { buffer, end, start }: FrameReader,
    payload: number,
    topicName: TopicName,
    publisher: Origin,
    shape: number,
    now: number,
    expiresAt: number
  ): Message {
    const copy = withoutProperty(buffer, start, end, this.propertiesAt, payload, this.markFrom, this.markTo)
    const size = end - payload
    const message = new Message(topicName, publisher, copy.buffer, copy.start, copy.end, size, shape, now, expiresAt)
    if (this.mark !== undefined) message.mark = fittingMark(this.mark, message)
    return message
  }

  /** Most publishers repeat their last topic. It needs no hash and no new checks. */
  private named(buffer: Buffer, start: number, end: number): TopicName {
    if (this.lastName?.isAt(buffer, start, end) === true) return this.lastName
    const topicName = this.topics.lookup(buffer, start, end)
    this.checkLimits(topicName, end - start)
    return this.lastName = topicName
  }

  private checkLimits(topicName: TopicName, length: number): void {
    if (topicName.levels > this.limits.maximumTopicLevels) {
      throw new ProtocolError(
        ReasonCode.TopicNameInvalid,
        "MQTT5-3.3.2.1",
        `a topic name of ${topicName.levels} levels, more than connection.max_topic_levels`
      )
    }
    if (topicName.hasControl && this.limits.refusesControl === true) {
      throw new ControlRefused(ReasonCode.TopicNameInvalid, "a topic name", topicName.text)
    }
    const maximum = this.limits.maximumTopicLength
    if (maximum !== undefined && length > maximum) {
      throw new ProtocolError(
        ReasonCode.TopicNameInvalid,
        "MQTT5-3.3.2.1",
        `a topic name of ${length} bytes, more than connection.max_topic_length`
      )
    }
  }

  /** Returns the topic of a PUBLISH that has a topic alias, and stores a new alias (section 3.3.2.3.4). */
  private aliased(buffer: Buffer, start: number, end: number): TopicName {
    const alias = this.topicAlias
    // [MQTT5-3.3.2-8] [MQTT5-3.3.2-9] [MQTT5-3.3.2-12] [MQTT5-3.2.2-17] [MQTT5-3.2.2-18] An alias is between 1 and the
    // Topic Alias Maximum of CONNACK. Without a maximum there are no aliases.
    if (alias === 0 || alias > this.limits.maximumTopicAlias) {
      throw new ProtocolError(
        ReasonCode.TopicAliasInvalid,
        alias === 0 ? "MQTT-3.3.2-8" : "MQTT-3.3.2-9",
        `topic alias ${alias}, where connection.topic_alias_maximum is ${this.limits.maximumTopicAlias}`
      )
    }
    if (start === end) {
      const known = this.aliases?.[alias]
      if (known === undefined) {
        throw protocolError("MQTT5-3.3.2.3.4", `topic alias ${alias}, which this connection has not set`)
      }
      return known
    }
    const topicName = this.named(buffer, start, end)
    this.aliases ??= []
    this.aliases[alias] = topicName
    return topicName
  }

  /**
   * Checks the properties, whose length field is at `start`. Stores topic alias and expiry; returns the start of the
   * payload.
   */
  private walkProperties(buffer: Buffer, start: number, packetEnd: number): number {
    this.topicAlias = -1
    this.expiryInterval = -1
    this.mark = undefined
    let at = start
    let length = 0
    for (let shift = 0;; shift += 7) {
      if (at >= packetEnd) throw truncated()
      if (shift === 28) throw malformed("MQTT5-1.5.5", "a property length of more than four bytes")
      const byte = buffer[at++] as number
      length |= (byte & 0x7f) << shift
      if (byte < 0x80) {
        // [MQTT-1.5.5-1]
        if (byte === 0 && shift > 0) throw malformed("MQTT-1.5.5-1", "a property length with more bytes than it needs")
        break
      }
    }
    const end = at + length
    if (end > packetEnd) throw truncated()
    this.propertiesAt = at
    let seen = 0
    while (at < end) {
      const identifier = buffer[at] as number
      let next: number
      switch (identifier) {
        case Property.PayloadFormatIndicator:
          next = at + 2
          if (next > end) throw truncated()
          if ((buffer[at + 1] as number) > 1) {
            throw protocolError("MQTT5-3.3.2.3.2", "a payload format that is not 0 or 1")
          }
          break
        case Property.MessageExpiryInterval:
          next = at + 5
          if (next > end) throw truncated()
          this.expiryInterval = buffer.readUInt32BE(at + 1)
          break
        case Property.TopicAlias:
          next = at + 3
          if (next > end) throw truncated()
          this.topicAlias = buffer.readUInt16BE(at + 1)
          break
        case Property.CorrelationData:
          next = stringEnd(buffer, at + 1, end)
          break
        case Property.ContentType:
          next = stringEnd(buffer, at + 1, end)
          // [MQTT-3.3.2-19]
          checkText(buffer, at + 3, next)
          break
        case Property.ResponseTopic:
          next = stringEnd(buffer, at + 1, end)
          // [MQTT-3.3.2-13] [MQTT-3.3.2-14]
          if ((checkText(buffer, at + 3, next) & sawWildcard) !== 0) {
            throw protocolError("MQTT-3.3.2-14", "a response topic with a wildcard")
          }
          if (next === at + 3) throw protocolError("MQTT-4.7.3-1", "an empty response topic")
          break
        case Property.UserProperty: {
          const value = stringEnd(buffer, at + 1, end)
          next = stringEnd(buffer, value, end)
          const mark: Mark | undefined = this.mark === undefined ? readMark(buffer, at, next) : undefined
          if (mark === undefined) {
            checkText(buffer, at + 3, value)
            checkText(buffer, value + 2, next)
          } else {
            this.mark = mark
            this.markFrom = at
            this.markTo = next
          }
          at = next
          continue
        }
        case Property.SubscriptionIdentifier:
          // [MQTT-3.3.4-6]
          throw protocolError("MQTT-3.3.4-6", "a subscription identifier in a PUBLISH from a client")
        default:
          throw malformed("MQTT5-2.2.2.2", `property ${identifier} in a PUBLISH`)
      }
      // All identifiers are below 0x20, except the topic alias (0x23). Its bit would wrap around to 3, so it gets bit
      // 30.
      const bit = identifier === Property.TopicAlias ? 1 << 30 : 1 << identifier
      if ((seen & bit) !== 0) throw protocolError("MQTT5-2.2.2.2", `property ${identifier} twice in a PUBLISH`)
      seen |= bit
      at = next
    }
    return end
  }
}

const stringEnd = (buffer: Buffer, at: number, end: number): number => {
  if (at + 2 > end) throw truncated()
  const next = at + 2 + (((buffer[at] as number) << 8) | (buffer[at + 1] as number))
  if (next > end) throw truncated()
  return next
}

const checkText = (buffer: Buffer, start: number, end: number): number => {
  const seen = scanUtf8(buffer, start, end)
  // [MQTT-1.5.4-1] [MQTT-1.5.7-1]
  if (seen === illFormed) throw malformed("MQTT-1.5.4-1", "a property that is not UTF-8")
  // [MQTT-1.5.4-2]
  if ((seen & sawNull) !== 0) throw malformed("MQTT-1.5.4-2", "a property with U+0000")
  return seen
}

const truncated = (): ProtocolError => malformed("MQTT5-4.13.1", "a PUBLISH that ends before its contents do")

const badFlags = (qosBits: number): ProtocolError =>
  qosBits === 0
    // [MQTT-3.3.1-2]
    ? malformed("MQTT-3.3.1-2", "a PUBLISH with QoS 0 and DUP")
    // [MQTT-3.3.1-4]
    : malformed("MQTT-3.3.1-4", "a PUBLISH with QoS 3")
