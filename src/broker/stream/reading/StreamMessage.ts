// One message that a reader gets from a stream. Its values are decoded when they are asked for.
import { Buffer } from "node:buffer"
import { copyBytes } from "../../../base/std/copyBytes.ts"
import { isOfTenant, shownId } from "../../../config/sessionIds.ts"
import { responseTopicWithin } from "../../../config/tenantNames.ts"
import { Message } from "../../../mqtt/Message.ts"
import type { PublishProperties, QoS } from "../../../mqtt/Packet.ts"
import { Property } from "../../../mqtt/Properties.ts"
import { Shape } from "../../../mqtt/publishLayout.ts"
import { parsePublishProperties, skipPublishProperty, writeString } from "../../../mqtt/publishProperties.ts"
import { uncachedName } from "../../../mqtt/TopicTable.ts"
import { variableByteIntegerSize, writeVariableByteInteger } from "../../../mqtt/variableByteInteger.ts"
import type { Items } from "../log/items.ts"
import type { Responses } from "./LogSource.ts"

/** The two user properties without their values: identifier, name and both lengths. */
const metadataBytes = 5 + "ts".length + 5 + "key".length

/** Small packets share a buffer, because making one costs more than filling it. */
const slabBytes = 8192
let slab = Buffer.alloc(0)
let slabUsed = 0

/** Returns the start of so many bytes in `slab`. */
const reserve = (size: number): number => {
  if (slabUsed + size > slab.length) {
    slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, size))
    slabUsed = 0
  }
  slabUsed += size
  return slabUsed - size
}

/** The offsets that a reader adds to the timestamps of a page, in ms. */
export interface PageClock {
  readonly toSteady: number
  readonly correction: number
}

export interface Clocks {
  readonly now: () => number
  readonly steadyNow: () => number
}

/** Call it when the page arrives. */
export const clockOfPage = ({ correction = 0, now }: Responses["read"], clocks: Clocks): PageClock => ({
  toSteady: clocks.steadyNow() - (now ?? clocks.now()),
  correction
})

export class StreamMessage {
  /** When its node received the message, in ms since 1970. */
  readonly time: number
  /** The client id in the form of a session id (config/sessionIds.ts). "" for the broker itself. */
  publisher: string
  private readonly clock: PageClock
  private readonly buffer: Buffer
  private readonly shape: number
  private mountpoint = ""
  private topicStart: number
  private readonly topicEnd: number
  private readonly propertiesStart: number
  private readonly payloadStart: number
  private readonly end: number

  constructor(items: Items, at: number, clock: PageClock) {
    this.clock = clock
    this.time = items.time(at)
    this.buffer = items.buffer
    this.shape = items.shape(at)
    const from = items.fromTopic(at)
    const topicBytes = from.skipShortText()
    this.topicEnd = from.offset
    this.topicStart = from.offset - topicBytes
    this.publisher = from.shortText()
    const propertiesBytes = from.varint()
    this.propertiesStart = from.offset
    this.payloadStart = from.offset + propertiesBytes
    this.end = items.end(at)
  }

  /** Differs from `time` if that comes from a clock that was clearly wrong. */
  get correctedTime(): number {
    return this.time + this.clock.correction
  }

  /** On the broker's clock. */
  get receivedAt(): number {
    return this.time + this.clock.toSteady
  }

  /** Takes the mount point off its topic, and hides a publisher of the operator. A mount point of a tenant is ASCII. */
  unmount(mountpoint: string): void {
    this.mountpoint = mountpoint
    this.topicStart += mountpoint.length
    if (mountpoint !== "" && !isOfTenant(this.publisher)) this.publisher = ""
  }

  get topic(): string {
    return this.buffer.toString("utf8", this.topicStart, this.topicEnd)
  }

  /** A view of the page that has the message. */
  get payload(): Buffer {
    return this.buffer.subarray(this.payloadStart, this.end)
  }

  get payloadLength(): number {
    return this.end - this.payloadStart
  }

  /** About the size of its packet. */
  get bytes(): number {
    return this.end - this.topicStart
  }

  get qos(): QoS {
    return ((this.shape & Shape.QoS) >> 1) as QoS
  }

  get retain(): boolean {
    return (this.shape & Shape.Retain) !== 0
  }

  get properties(): PublishProperties | null {
    const { buffer, payloadStart, propertiesStart } = this
    if (propertiesStart === payloadStart) return null
    const properties = parsePublishProperties(buffer, propertiesStart, payloadStart)
    const responseTopic = this.mountpoint === "" ? undefined : properties?.responseTopic
    return responseTopic === undefined
      ? properties
      : { ...properties, responseTopic: responseTopicWithin(this.mountpoint, responseTopic) }
  }

  /**
   * Makes the message for a session. With `hasMetadata` it gets
   * the user properties of EMQX after its own: `ts` is the time in microseconds, and `key` is the publisher.
   * If it has such a name itself, they also come before its own. A client may take the first or the last of a name.
   * A tenant does not learn who else publishes to its topics.
   */
  toMessage(hasMetadata: boolean, isForTenant = false): Message {
    const { buffer, end, payloadStart, propertiesStart, publisher, topicEnd, topicStart } = this
    const time = hasMetadata ? `${this.time}000` : ""
    const key = hasMetadata && (!isForTenant || isOfTenant(publisher)) ? shownId(publisher) : ""
    const copies = !hasMetadata ? 0 : hasMetadataName(buffer, propertiesStart, payloadStart) ? 2 : 1
    const propertiesBytes = payloadStart - propertiesStart +
      copies * (metadataBytes + time.length + Buffer.byteLength(key))
    const identifierBytes = this.qos === 0 ? 0 : 2
    // Without properties, the packet has the form in which MQTT 3 sends it.
    const remaining = 2 + topicEnd - topicStart + identifierBytes + end - payloadStart +
      (propertiesBytes === 0 ? 0 : variableByteIntegerSize(propertiesBytes) + propertiesBytes)
    const size = 1 + variableByteIntegerSize(remaining) + remaining
    const start = reserve(size)
    const packet = slab
    packet[start] = 0x30 | this.shape
    let at = packet.writeUInt16BE(topicEnd - topicStart, writeVariableByteInteger(packet, start + 1, remaining))
    copyBytes(buffer, topicStart, topicEnd, packet, at)
    at += topicEnd - topicStart
    if (identifierBytes > 0) at = packet.writeUInt16BE(1, at)
    if (propertiesBytes > 0) at = writeVariableByteInteger(packet, at, propertiesBytes)
    if (copies === 2) at = writeMetadata(packet, at, time, key)
    if (payloadStart > propertiesStart) at += buffer.copy(packet, at, propertiesStart, payloadStart)
    if (hasMetadata) at = writeMetadata(packet, at, time, key)
    buffer.copy(packet, at, payloadStart, end)

    const interval = this.properties?.messageExpiryInterval
    const shape = this.shape | (propertiesBytes === 0 ? 0 : Shape.Version5) |
      (interval === undefined ? 0 : Shape.Expiry)
    const { receivedAt } = this
    const expiresAt = interval === undefined ? 0 : Math.max(1, receivedAt + interval * 1000)
    const topic = uncachedName(buffer, topicStart, topicEnd)
    return new Message(topic, publisher, packet, start, start + size, end - payloadStart, shape, receivedAt, expiresAt)
  }
}

/** A client may ignore the case of names. */
const hasMetadataName = (buffer: Buffer, start: number, end: number): boolean => {
  for (let at = start; at < end; at = skipPublishProperty(buffer, at)) {
    if (buffer[at] !== Property.UserProperty) continue
    const length = buffer.readUInt16BE(at + 1)
    if (length <= "key".length && /^(ts|key)$/i.test(buffer.toString("latin1", at + 3, at + 3 + length))) return true
  }
  return false
}

const writeMetadata = (target: Buffer, at: number, time: string, key: string): number =>
  writeUserProperty(target, writeUserProperty(target, at, "ts", time), "key", key)

const writeUserProperty = (target: Buffer, at: number, name: string, value: string): number => {
  target[at] = Property.UserProperty
  return writeString(target, writeString(target, at + 1, name), value)
}
