// An item is one message of a stream as bytes. It is the same in memory, in the store and between nodes.
//
//   size (4)  index in its segment (2)  time in ms (6)  QoS and RETAIN (1)  topic  publisher  properties  payload
//
// Texts and properties have their length before them, as a varint. The properties are those of MQTT 5.
// Every later version can read these bytes.
import { Buffer } from "node:buffer"
import type { Message } from "../../../mqtt/Message.ts"
import { Shape } from "../../../mqtt/publishLayout.ts"
import { publishPropertiesSize, writePublishProperties } from "../../../mqtt/publishProperties.ts"
import { hasWildcard } from "../../../mqtt/Topic.ts"
import { matchesName } from "../../../mqtt/topicRelations.ts"
import { RecordReader } from "../../../store/records/RecordReader.ts"
import type { RecordWriter } from "../../../store/records/RecordWriter.ts"

/** The index has two bytes. */
export const maxItems = 65_536

const indexAt = 4
const timeAt = 6
const shapeAt = 12
const topicAt = 13

export const writeItem = (to: RecordWriter, index: number, time: number, message: Message): void => {
  const start = to.length
  to.uint32(0)
  to.uint16(index)
  // Both parts are small integers. Larger numbers would take a slow path of the runtime.
  const high = time / 2 ** 24 | 0
  const low = time - high * 2 ** 24 | 0
  to.uint32(low | high << 24)
  to.uint16(high >> 8)
  to.uint8(message.shape & (Shape.QoS | Shape.Retain))
  to.shortText(message.topic)
  to.shortText(message.publisher)
  // A topic alias is not among these, and a mark of bridges stands beside them.
  const { properties } = message
  const size = publishPropertiesSize(properties)
  to.varint(size)
  if (size > 0) {
    const bytes = Buffer.allocUnsafe(size)
    writePublishProperties(properties, bytes, 0)
    to.raw(bytes)
  }
  to.range(message.buffer, message.end - message.payloadLength, message.end)
  to.overwriteUint32(start, to.length - start)
}

/** Items one after the other. Each method takes the position at which an item starts. */
export class Items {
  readonly buffer: Buffer
  private readonly reader: RecordReader

  constructor(bytes: Uint8Array) {
    this.buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.reader = new RecordReader(bytes)
  }

  get length(): number {
    return this.buffer.length
  }

  size(at: number): number {
    return this.buffer.readInt32LE(at)
  }

  end(at: number): number {
    return at + this.size(at)
  }

  index(at: number): number {
    return this.buffer.readUInt16LE(at + indexAt)
  }

  time(at: number): number {
    return this.buffer.readUInt32LE(at + timeAt) + this.buffer.readUInt16LE(at + timeAt + 4) * 2 ** 32
  }

  /** The bits of `Shape` for QoS and RETAIN. */
  shape(at: number): number {
    return this.buffer.readUInt8(at + shapeAt)
  }

  topic(at: number): string {
    return this.fromTopic(at).shortText()
  }

  /** Returns a reader at the topic. All items share it, so use it at once. */
  fromTopic(at: number): RecordReader {
    this.reader.offset = at + topicAt
    return this.reader
  }

  matches(at: number, choice: TopicChoice): boolean {
    const from = this.fromTopic(at)
    const size = from.skipShortText()
    return choice.matchesAt(this.buffer, from.offset - size, from.offset)
  }

  haveSameTopic(one: number, other: number): boolean {
    const { buffer, reader } = this
    const size = this.fromTopic(one).skipShortText()
    const end = reader.offset
    if (this.fromTopic(other).skipShortText() !== size) return false
    for (let back = 1; back <= size; back++) if (buffer[end - back] !== buffer[reader.offset - back]) return false
    return true
  }

  copy(at: number, to: RecordWriter): void {
    to.range(this.buffer, at, this.end(at))
  }
}

/** Some messages of one segment, in their order. `nth` counts from 0 to `count`. */
export interface Selection {
  readonly count: number
  offset(nth: number): number
  time(nth: number): number
  copy(nth: number, to: RecordWriter): void
}

const slash = 0x2f
const dollar = 0x24

/** No filter of MQTT matches all topics, because "#" leaves out those with `$`. */
export const allTopics = ""

/** A topic filter in the form in which the log asks it: for each message, and for the range of sorted topics. */
export class TopicChoice {
  readonly filter: string
  /** Each matching topic begins with this. It lacks the last separator, because "a/#" matches "a". */
  readonly prefix: string
  private readonly prefixBytes: Buffer
  private readonly isExact: boolean
  /** True for filters such as "a/b/#". */
  private readonly isBranch: boolean

  constructor(filter: string) {
    this.filter = filter
    this.isExact = filter !== allTopics && !hasWildcard(filter)
    this.prefix = this.isExact ? filter : filter.slice(0, Math.max(0, filter.search(/[+#]/) - 1))
    this.prefixBytes = Buffer.from(this.prefix)
    this.isBranch = filter === `${this.prefix}/#`
  }

  matches(topic: string): boolean {
    if (this.filter === allTopics) return true
    return this.isExact ? topic === this.filter : topic.startsWith(this.prefix) && matchesName(this.filter, topic)
  }

  /** The same for the topic in buffer[start..end). The usual filters need no text for it. */
  matchesAt(buffer: Buffer, start: number, end: number): boolean {
    if (this.filter === allTopics) return true
    const { prefixBytes } = this
    const behind = start + prefixBytes.length
    if (behind > end) return false
    for (let index = prefixBytes.length - 1; index >= 0; index--) {
      if (buffer[start + index] !== prefixBytes[index]) return false
    }
    if (this.isExact || this.isBranch) return behind === end || (this.isBranch && buffer[behind] === slash)
    return this.filter === "#"
      ? buffer[start] !== dollar
      : matchesName(this.filter, buffer.toString("utf8", start, end))
  }

  /** True if the topic sorts after all matching topics. */
  isBefore(topic: string): boolean {
    return topic > this.prefix && (this.isExact || !topic.startsWith(this.prefix))
  }
}
