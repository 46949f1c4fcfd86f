// One message that waits for its time, and its record in the store. The record also carries it to another node.
import { shownId } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { contentOf, messageOf, storedSize } from "../../store/storedMessage.ts"
import { storedSubject } from "../storedSubject.ts"

/** The key of a record is the id of its message. */
export const delayedKind = "delayed"

const format = 1

export class DelayedMessage {
  /** Unique in the cluster. Of two messages that are due at the same time, the one with the lower id came first. */
  readonly id: string
  /** On the broker's clock, in ms. */
  readonly dueAt: number
  /** It has the real topic, with the mount point, and its bytes are its own. */
  readonly message: Message
  /** The publisher for the access rules (storedSubject.ts). Undefined for a message rule or a plugin. */
  readonly by: string | undefined
  readonly userName: string | undefined
  /** The size that counts against the limits. */
  readonly bytes: number
  /** True while the message is on its way to another node. It cannot be cancelled then. */
  isLeaving = false
  /** The batch that stores the message, if its publisher waits for that. */
  batch = 0

  constructor(id: string, dueAt: number, message: Message, by: string | undefined) {
    this.id = id
    this.dueAt = dueAt
    this.message = message
    this.by = by
    this.userName = storedSubject(by ?? "", shownId(message.publisher)).subject.userName
    this.bytes = storedSize(message) + (by?.length ?? 0)
  }

  /** `shift` is added to all times, for a record of another node. Throws if the record is damaged. */
  static read(id: string, record: Uint8Array, topics: TopicTable, shift = 0): DelayedMessage {
    const reader = new RecordReader(record)
    if (reader.uint8() !== format) throw new RangeError("the record has an unknown format")
    const dueAt = reader.float64() + shift
    const by = reader.uint8() === 0 ? undefined : reader.text()
    const receivedAt = reader.float64() + shift
    const lifetime = reader.float64()
    const expiresAt = lifetime === Infinity ? 0 : receivedAt + lifetime
    const content = { receivedAt, expiresAt, publisher: reader.text(), shape: reader.uint32(), packet: reader.data() }
    return new DelayedMessage(id, dueAt, messageOf(content, topics), by)
  }

  toRecord(): Uint8Array {
    const { expiresAt, packet, publisher, receivedAt, shape } = contentOf(this.message)
    const writer = new RecordWriter(this.bytes + 256)
    writer.uint8(format)
    writer.float64(this.dueAt)
    writer.uint8(this.by === undefined ? 0 : 1)
    if (this.by !== undefined) writer.text(this.by)
    writer.float64(receivedAt)
    writer.float64(expiresAt === 0 ? Infinity : expiresAt - receivedAt)
    writer.text(publisher)
    writer.uint32(shape)
    writer.data(packet)
    return writer.finish()
  }
}

/** Orders messages by their time, and then by their arrival. */
export const isDueBefore = (
  one: Pick<DelayedMessage, "dueAt" | "id">,
  other: Pick<DelayedMessage, "dueAt" | "id">
): boolean => one.dueAt < other.dueAt || (one.dueAt === other.dueAt && one.id < other.id)
