// One message that waits for its time, and its record in the store. The record also carries it to another node.
import { type Login, loginIn } from "../../../access/leaks/Leaks.ts"
import { messageOwner, type Owner } from "../../../metrics/ledger/Owner.ts"
import type { Crossed } from "../../../mqtt/kafkaPath.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { TopicTable } from "../../../mqtt/TopicTable.ts"
import { Fields, text } from "../../../store/records/fields.ts"
import { RecordReader } from "../../../store/records/RecordReader.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"
import { readMessage, writeMessage } from "../../../store/records/rows.ts"
import { contentWithOwner, messageOf, smallPacket, storedSize } from "../../../store/storedMessage.ts"
import { storedSubject } from "../storedSubject.ts"

/** The key of a record is the id of its message. */
export const delayedKind = "delayed"

const format = 2

interface DelayedFields {
  readonly by?: string | undefined
  readonly crossed?: string | undefined
}

const fields = new Fields<DelayedFields>({ by: [1, text], crossed: [2, text] })

export interface DelayedContent {
  /** On the broker's clock, in ms. */
  readonly dueAt: number
  /** It has the real topic, with the mount point. */
  readonly message: Message
  /** The publisher for the access rules (storedSubject.ts). Undefined for a message rule or a plugin. */
  readonly by: string | undefined
  /** The Kafka topics that it has crossed. */
  readonly crossed?: Crossed | undefined
}

let last: { readonly by: string; readonly publisher: string; readonly login: Login } | undefined

/** A series of messages from one publisher shares one object. */
const sharedLogin = (by: string, publisher: string): Login => {
  if (last?.by !== by || last.publisher !== publisher) {
    last = { by, publisher, login: loginIn(storedSubject(by, publisher).subject) }
  }
  return last.login
}

/** The entry of a message in memory. It has what the order, the limits and the lists need. */
export class DelayedMessage {
  /** Unique in the cluster. Of two messages that are due at the same time, the one with the lower id came first. */
  readonly id: string
  /** Only `DelayedMessages.reschedule` changes it. */
  dueAt: number
  readonly receivedAt: number
  readonly topic: string
  readonly qos: Message["qos"]
  readonly retain: boolean
  readonly payloadLength: number
  readonly publisher: string
  /** Undefined for a message rule or a plugin. */
  readonly login: Login | undefined
  readonly owner: Owner
  /** The size that counts against the limits. */
  readonly bytes: number
  /** Undefined while only the store has it. */
  record: Uint8Array | undefined = undefined
  /** Its index in the heap of all messages. Undefined while it is taken. */
  heapIndex: number | undefined = undefined
  /** Numbers the messages that this process has added. */
  arrival = 0
  /** True while the message is on its way to another node. It cannot be cancelled then. */
  isLeaving = false
  /** The batch that stores the message, if its publisher waits for that. */
  batch = 0

  constructor(id: string, { by, dueAt, message }: DelayedContent) {
    this.id = id
    this.dueAt = dueAt
    this.receivedAt = message.receivedAt
    this.topic = message.topic
    this.qos = message.qos
    this.retain = message.retain
    this.payloadLength = message.payloadLength
    this.publisher = message.publisher
    this.login = by === undefined ? undefined : sharedLogin(by, message.publisher)
    this.owner = messageOwner(message)
    this.bytes = storedSize(message) + (by?.length ?? 0)
  }

  get userName(): string | undefined {
    return this.login?.userName
  }
}

/** `shift` is added to all times, for a record of another node. Throws if the record is damaged. */
export const decodeDelayed = (record: Uint8Array, topics: TopicTable, shift = 0): DelayedContent => {
  const reader = new RecordReader(record)
  if (reader.uint8() !== format) throw new RangeError("the record has an unknown format")
  const dueAt = reader.float64() + shift
  const stored = readMessage(reader)
  const { by, crossed } = fields.readInto<DelayedFields>(reader, {})
  const expiresAt = stored.expiresAt === 0 ? 0 : stored.expiresAt + shift
  const message = messageOf({ ...stored, receivedAt: stored.receivedAt + shift, expiresAt }, topics)
  return { dueAt, message, by, crossed: crossed?.split(",") }
}

/** A buffer for each small record would take more memory than the record. */
const smallRecords = new RecordWriter()

export const encodeDelayed = ({ by, crossed, dueAt, message }: DelayedContent): Uint8Array => {
  const content = contentWithOwner(message)
  const { packet } = content
  const writer = packet.length <= smallPacket ? smallRecords : new RecordWriter(packet.length + 512)
  writer.length = 0
  writer.uint8(format)
  writer.float64(dueAt)
  writeMessage(writer, content)
  fields.append(writer, { by, crossed: crossed?.join() })
  return writer.finish()
}

/** Orders messages by their time, and then by their arrival. */
export const isDueBefore = (
  one: Pick<DelayedMessage, "dueAt" | "id">,
  other: Pick<DelayedMessage, "dueAt" | "id">
): boolean => one.dueAt < other.dueAt || (one.dueAt === other.dueAt && one.id < other.id)
