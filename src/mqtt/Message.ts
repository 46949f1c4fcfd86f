import { Buffer, isUtf8 } from "node:buffer"
import type { Attempts } from "./Attempts.ts"
import type { Mark } from "./bridgeMark.ts"
import { haveControlBytes } from "./controlCharacters.ts"
import type { Crossed } from "./kafkaPath.ts"
import { noMaximumPacketSize, type ProtocolVersion, type PublishProperties, type QoS } from "./Packet.ts"
import { ProtocolError } from "./ProtocolError.ts"
import {
  outgoingSize,
  propertiesStart,
  type PublishBytes,
  type PublishHop,
  Shape,
  writeOutgoing
} from "./publishLayout.ts"
import {
  declareUtf8,
  parsePublishProperties,
  publishPropertiesSize,
  userProperty,
  writePublishProperties,
  writeString
} from "./publishProperties.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { hasMoreBytes, levelsOf, validateTopicName } from "./Topic.ts"
import { TopicName, type TopicTable } from "./TopicTable.ts"
import { variableByteIntegerSize, writeVariableByteInteger } from "./variableByteInteger.ts"

/**
 * The publisher of a message, as the entrance has checked it. All messages of a connection share one object.
 * Nobody finds a publisher by its client id, because another client may have this id by now.
 */
export interface Identity {
  /** In the form of a session id (config/sessionIds.ts). */
  readonly clientId: string
  /** Undefined if the broker has not accepted a name. */
  readonly userName: string | undefined
  readonly address: string | undefined
  /** The authenticator that allowed the client. "anonymous" may accept a name without checking it. */
  readonly by?: string | undefined
  /** The key of its tenant (config/tenantNames.ts). */
  readonly tenant?: `${string}@${number}` | undefined
  /** The owner, if the other fields do not show it (ledger/Owner.ts). */
  readonly owner?: string | undefined
  /** Set if the message comes from a Kafka source, directly or through message rules. */
  readonly crossed?: Crossed | undefined
  /** True if the broker has made the message for this client, so No Local does not keep it away. Only this node knows. */
  readonly passesNoLocal?: boolean
  /** Set for a job of a shared group that has failed. */
  readonly attempts?: Attempts
}

/**
 * A text is a publisher of which only the client id is known: the broker itself (""), a message rule, a plugin, and the
 * publisher of a message from the store or from another node.
 */
export type Origin = Identity | string

export const originWithAttempts = (origin: Origin, attempts: Attempts | undefined): Origin =>
  attempts === undefined ? origin : {
    ...typeof origin === "string" ? { clientId: origin, userName: undefined, address: undefined } : origin,
    attempts
  }

/** A range of bytes that is exactly one packet. */
export interface Frame {
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
}

/** The record of a message in the store: its batch, its number, and how many deliveries of that batch need it. */
export interface Recorded {
  readonly batch: number
  readonly number: number
  users: number
  /**
   * True if the store could not save the message and its publisher got an error. It is then neither stored nor sent.
   */
  withdrawn: boolean
  /** Set if the message has replaced an older one in a queue. It cannot be withdrawn then, because that one is gone. */
  hasReplaced?: true
}

/** Values that most messages do not need. A smaller Message makes the whole packet path faster. */
class Extras {
  expiresAt = 0
  sequence = 0
  recorded: Recorded | undefined = undefined
  mark: Mark | undefined = undefined
  parsed: unknown = undefined
  receiptId: string | undefined = undefined
  eventId: string | undefined = undefined
  // These are made from the bytes on first use.
  properties: PublishProperties | null | undefined = undefined
  frame3: Frame | undefined = undefined
  frame5: Frame | undefined = undefined
}

/**
 * An application message: the bytes of its PUBLISH as received, and the values that the broker reads often. All
 * sessions share one object. Other values are decoded on first use.
 * Invariant: the content never changes. Only `compact` moves the bytes, and some fields belong to one owner each:
 * `sequence` to the retainer, `recorded` to the journal, `holders` to the sessions, `mark` to publish/BridgeMarks.
 */
export class Message implements Frame, PublishBytes {
  readonly topicName: TopicName
  /** A copy of the message gets this as its `publisher`, so that the identity stays with it. */
  readonly origin: Origin
  /** buffer[start..end) is the PUBLISH as received. */
  buffer: Buffer
  start: number
  end: number
  /**
   * Number of queues and inflight windows that hold the message. session/outgoing/QueuedMemory.ts counts its bytes
   * once.
   */
  holders: number
  readonly payloadLength: number
  readonly shape: number
  /** In milliseconds. */
  readonly receivedAt: number
  private extras: Extras | undefined

  /** Only for PublishDecoder and `make`. The bytes must be a PUBLISH that passed all checks. */
  constructor(
    topicName: TopicName,
    origin: Origin,
    buffer: Buffer,
    start: number,
    end: number,
    payloadLength: number,
    shape: number,
    receivedAt: number,
    expiresAt: number
  ) {
    this.topicName = topicName
    this.origin = origin
    this.buffer = buffer
    this.start = start
    this.end = end
    this.holders = 0
    this.payloadLength = payloadLength
    this.shape = shape
    this.receivedAt = receivedAt
    this.extras = undefined
    if (expiresAt !== 0) this.ownExtras.expiresAt = expiresAt
  }

  /** For wills, $SYS and HTTP. Copies the payload. Throws ProtocolError if the topic is not a valid topic name. */
  static make(options: {
    readonly topic: TopicName | string
    /** A text is written as UTF-8. */
    readonly payload: Uint8Array | string
    readonly qos: QoS
    readonly retain: boolean
    readonly publisher: Origin
    readonly properties: PublishProperties | null
    readonly now: number
  }): Message {
    const { payload, properties, qos, retain } = options
    const topicName = typeof options.topic === "string" ? nameOf(options.topic) : options.topic
    const payloadLength = typeof payload === "string" ? Buffer.byteLength(payload) : payload.length
    const propertiesLength = publishPropertiesSize(properties)
    const remaining = 2 + Buffer.byteLength(topicName.text) + (qos === 0 ? 0 : 2) +
      variableByteIntegerSize(propertiesLength) + propertiesLength + payloadLength
    const size = 1 + variableByteIntegerSize(remaining) + remaining
    if (size > noMaximumPacketSize) {
      throw new ProtocolError(ReasonCode.PacketTooLarge, "MQTT5-2.1.4", "a message too large for any packet")
    }
    const bytes = Buffer.allocUnsafeSlow(size)
    const expiryInterval = properties?.messageExpiryInterval
    const shape = Shape.Version5 | (qos << 1) | (retain ? Shape.Retain : 0) |
      (expiryInterval === undefined ? 0 : Shape.Expiry)
    bytes[0] = 0x30 | (shape & (Shape.QoS | Shape.Retain))
    let at = writeString(bytes, writeVariableByteInteger(bytes, 1, remaining), topicName.text)
    // Room for the packet identifier, which differs for each subscriber.
    if (qos !== 0) at = bytes.writeUInt16BE(1, at)
    at = writePublishProperties(properties, bytes, writeVariableByteInteger(bytes, at, propertiesLength))
    if (typeof payload === "string") bytes.write(payload, at)
    else bytes.set(payload, at)
    const expiresAt = expiryInterval === undefined ? 0 : Math.max(1, options.now + expiryInterval * 1000)
    return new Message(topicName, options.publisher, bytes, 0, size, payloadLength, shape, options.now, expiresAt)
  }

  private get ownExtras(): Extras {
    return this.extras ??= new Extras()
  }

  /** The client id of the publisher; "" for the broker itself. */
  get publisher(): string {
    const { origin } = this
    return typeof origin === "string" ? origin : origin.clientId
  }

  /** The checked user name of the publisher. */
  get userName(): string | undefined {
    return typeof this.origin === "string" ? undefined : this.origin.userName
  }

  get attempts(): Attempts | undefined {
    return typeof this.origin === "string" ? undefined : this.origin.attempts
  }

  get address(): string | undefined {
    return typeof this.origin === "string" ? undefined : this.origin.address
  }

  /** In milliseconds; 0 = never. */
  get expiresAt(): number {
    return this.extras === undefined ? 0 : this.extras.expiresAt
  }

  /** Only for a message that expires. */
  postponeExpiry(millis: number): void {
    this.ownExtras.expiresAt += millis
  }

  /** Set by the retainer. */
  get sequence(): number {
    return this.extras === undefined ? 0 : this.extras.sequence
  }

  set sequence(sequence: number) {
    this.ownExtras.sequence = sequence
  }

  /** The maker of a message may attach its payload in another form, to spare the reader the parsing. It is not stored. */
  get parsed(): unknown {
    return this.extras?.parsed
  }

  set parsed(parsed: unknown) {
    this.ownExtras.parsed = parsed
  }

  /** Set by the journal. */
  get recorded(): Recorded | undefined {
    return this.extras === undefined ? undefined : this.extras.recorded
  }

  set recorded(recorded: Recorded | undefined) {
    this.ownExtras.recorded = recorded
  }

  /** The id of the message and the brokers that it has crossed. Undefined: the message has not passed a bridge. */
  get mark(): Mark | undefined {
    return this.extras === undefined ? undefined : this.extras.mark
  }

  set mark(mark: Mark | undefined) {
    this.ownExtras.mark = mark
  }

  /** Set if the broker follows the message to its receivers (receiptId.ts). */
  get receiptId(): string | undefined {
    return this.extras === undefined ? undefined : this.extras.receiptId
  }

  set receiptId(id: string | undefined) {
    this.ownExtras.receiptId = id
  }

  /** Names the message in the events of its deliveries. It is set only while somebody records these events. */
  get eventId(): string | undefined {
    return this.extras === undefined ? undefined : this.extras.eventId
  }

  set eventId(id: string | undefined) {
    if (id !== undefined) this.ownExtras.eventId = id
  }

  get topic(): string {
    return this.topicName.text
  }

  get qos(): QoS {
    return ((this.shape & Shape.QoS) >> 1) as QoS
  }

  /** RETAIN as the publisher set it. */
  get retain(): boolean {
    return (this.shape & Shape.Retain) !== 0
  }

  get hasProperties(): boolean {
    return (this.shape & Shape.Version5) !== 0 && propertiesStart(this) < this.end - this.payloadLength
  }

  /** True if a strict subscriber with MQTT 5 would disconnect at a property. Decodes nothing. */
  get hasControlProperty(): boolean {
    if ((this.shape & Shape.Version5) === 0) return false
    return haveControlBytes(this.buffer, propertiesStart(this), this.end - this.payloadLength)
  }

  /** True if the payload is not UTF-8 although its Payload Format Indicator says so. Decodes nothing. */
  get breaksPayloadFormat(): boolean {
    return declareUtf8(this.buffer, propertiesStart(this), this.end - this.payloadLength) && !isUtf8(this.payload)
  }

  /** Decoded on first use. */
  get properties(): PublishProperties | null {
    const from = propertiesStart(this)
    const to = this.end - this.payloadLength
    if (from === to) return null
    const extras = this.ownExtras
    if (extras.properties === undefined) {
      extras.properties = parsePublishProperties(this.buffer, from, to)
    }
    return extras.properties
  }

  /** The value of the first user property with this name. Decodes nothing else. */
  userProperty(name: Buffer): string | undefined {
    if ((this.shape & Shape.Version5) === 0) return undefined
    return userProperty(this.buffer, propertiesStart(this), this.end - this.payloadLength, name)
  }

  /** Creates a new view on each call. Use `payloadLength` if you need only the length. */
  get payload(): Buffer {
    return this.buffer.subarray(this.end - this.payloadLength, this.end)
  }

  /**
   * Returns the same message under another topic, for a packet to one client. It shares the bytes with this message, so
   * it must neither be published nor stored.
   */
  withTopic(topicName: TopicName): Message {
    const { buffer, end, expiresAt, origin, payloadLength, receivedAt, shape, start } = this
    const otherShape = shape | Shape.OtherTopic
    return new Message(topicName, origin, buffer, start, end, payloadLength, otherShape, receivedAt, expiresAt)
  }

  /** Returns an independent message with this Response Topic, or without one. */
  withResponseTopic(responseTopic: string | undefined): Message {
    return this.withProperties({ ...this.properties, responseTopic })
  }

  /** Returns an independent message with these properties. The rest stays, also its expiry. */
  withProperties(properties: PublishProperties): Message {
    const { expiresAt, mark, origin: publisher, payload, qos, receivedAt: now, retain, topicName: topic } = this
    const changed = Message.make({ topic, payload, qos, retain, publisher, properties, now })
    if (expiresAt !== 0) changed.ownExtras.expiresAt = expiresAt
    if (mark !== undefined) changed.mark = mark
    changed.eventId = this.eventId
    return changed
  }

  /**
   * Returns the message for a bridge, with this topic and its mark. Like `withTopic`, the result must neither be
   * published nor stored. It shares the cached frames of this message, so do not call `frame` on it.
   */
  forBridge(topicName: TopicName): Message {
    const { buffer, end, origin, payloadLength, receivedAt, start } = this
    const shape = this.shape | Shape.Marked | (topicName === this.topicName ? 0 : Shape.OtherTopic)
    const shown = new Message(topicName, origin, buffer, start, end, payloadLength, shape, receivedAt, 0)
    shown.extras = this.extras
    return shown
  }

  isExpired(now: number): boolean {
    return this.expiresAt !== 0 && now >= this.expiresAt
  }

  /**
   * Call this before you keep a message. A kept message must not keep a large read buffer in memory, so the bytes are
   * copied if the message is less than half of it. Cheap if no copy is needed.
   */
  detach(): void {
    const { length } = this.buffer
    if (length > 4096 && length > 2 * (this.end - this.start)) this.compact()
  }

  /** Like `detach`, but it leaves no other bytes in the buffer. */
  compact(): void {
    const size = this.end - this.start
    if (size === this.buffer.length) return
    const own = Buffer.allocUnsafeSlow(size)
    this.buffer.copy(own, 0, this.start, this.end)
    this.buffer = own
    this.start = 0
    this.end = size
  }

  /**
   * The packet with QoS 0, RETAIN 0, DUP 0, without subscription identifiers and without message expiry. If `expiresAt
   * !== 0`, use writePublish instead: subscribers must get the remaining expiry interval. The frame is made once for
   * MQTT 5 and once for MQTT 3. If the PUBLISH arrived as exactly these bytes, the message itself is returned.
   */
  frame(version: ProtocolVersion): Frame {
    if (version === 5) {
      if (this.shape === Shape.Version5) return this
      return this.ownExtras.frame5 ??= this.plain(5)
    }
    if (this.shape === 0) return this
    return this.ownExtras.frame3 ??= this.plain(4)
  }

  private plain(version: ProtocolVersion): Frame {
    const hop: PublishHop = {
      version,
      qos: 0,
      dup: false,
      retain: false,
      packetIdentifier: 0,
      subscriptionIdentifiers: undefined,
      remainingExpiry: -1,
      topicAlias: 0,
      omitTopic: false
    }
    const size = outgoingSize(this, hop)
    const buffer = Buffer.allocUnsafeSlow(size)
    writeOutgoing(this, hop, buffer, 0)
    return { buffer, start: 0, end: size }
  }
}

/** The size of the packet with its properties and its full topic. A topic alias does not make the topic free. */
export const wholeSize = ({ buffer, end, shape, start, topicName }: Message): number => {
  if ((shape & (Shape.TopicAlias | Shape.OtherTopic)) === 0) return end - start
  let lastOfLength = start + 1
  while (buffer.readUInt8(lastOfLength) >= 0x80) lastOfLength++
  return end - start - buffer.readUInt16BE(lastOfLength + 1) + Buffer.byteLength(topicName.text)
}

const nameOf = (topic: string): TopicName => {
  if (!validateTopicName(topic)) {
    throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-3.3.2-2", "a message with an invalid topic name")
  }
  return new TopicName(topic, levelsOf(topic))
}

/** Throws ProtocolError if the result is too long. */
export const prefixedResponseTopic = (prefix: string, responseTopic: string): string => {
  if (!hasMoreBytes(prefix + responseTopic, 65_535)) return prefix + responseTopic
  throw new ProtocolError(
    ReasonCode.TopicNameInvalid,
    "MQTT5-1.5.4",
    "a Response Topic that is too long for its prefix"
  )
}

/**
 * Returns an independent message, which may be published. Throws ProtocolError if the topic is too long or not valid.
 */
export const renamedMessage = (
  message: Message,
  topic: string,
  topics: TopicTable,
  { properties = message.properties, retain = message.retain }: Partial<Pick<Message, "properties" | "retain">> = {}
): Message => {
  const { mark, origin: publisher, payload, qos, receivedAt: now } = message
  const renamed = Message.make({ topic: topics.of(topic), payload, qos, retain, publisher, properties, now })
  renamed.mark = mark
  return renamed
}

/** For so long after its expiry, a message still goes to a client that can take it at once. Its interval may be 0. */
export const expiryGraceMillis = 1_000
