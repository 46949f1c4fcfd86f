// The records that the forwarder keeps on disk. Kind "cluster_outbox" has the messages that wait for a peer; the key is
// peer, epoch and sequence. Kind "cluster_position" has the last position that has arrived from each peer; the key is
// the peer. Plain functions. Invariant: the keys of one peer sort in the order of its stream.
import { Buffer } from "node:buffer"
import { tryOr } from "../../base/std/errors.ts"
import type { RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import { originWithAttempts } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import type { MessageFields } from "../../store/Engine.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { hasFields, messageFields } from "../../store/records/rows.ts"
import { Entry, noGroupKeys, type Position } from "./Entry.ts"
import { packetAt } from "./forwardFrames.ts"

export const outboxKind = "cluster_outbox"
export const positionKind = "cluster_position"

const digits = 14

/** The name may have any character, because the rest of the key has a fixed length. */
export const outboxKey = (peer: string, { epoch, sequence }: Position): string =>
  `${peer} ${epoch.toString(16).padStart(digits, "0")} ${sequence.toString(16).padStart(digits, "0")}`

export const parseOutboxKey = (key: string): { readonly peer: string; readonly position: Position } | undefined => {
  const found = /^(.+) ([0-9a-f]{14}) ([0-9a-f]{14})$/s.exec(key)
  if (found === null) return undefined
  const [, peer = "", epoch = "", sequence = ""] = found
  return { peer, position: { epoch: Number.parseInt(epoch, 16), sequence: Number.parseInt(sequence, 16) } }
}

/** The numbers of nodes are valid only in one process. On disk, nodes have names. */
export interface NodeNames {
  nameOf(number: number): string
  numberOf(name: string): number
}

const layout = 2
const notKnown = 0xffff

export const outboxValue = (entry: Entry, names: NodeNames): Uint8Array => {
  const { buffer, count, end, expiresAt, recipients, level, publisher, receivedAt, shape, start, target } = entry
  const writer = new RecordWriter(end - start + 128)
  writer.uint8(layout)
  writer.uint8(level)
  writer.uint8(target.routes ? 1 : 0)
  writer.uint8(target.hops)
  writer.uint8(shape)
  writer.uint16(count)
  writer.float64(receivedAt)
  writer.float64(expiresAt)
  writer.text(publisher)
  writer.uint16(target.groups.length)
  for (const key of target.groups) writer.text(key)
  writer.uint16(recipients?.length ?? notKnown)
  for (const number of recipients ?? []) writer.text(names.nameOf(number))
  writer.data(buffer.subarray(start, end))
  writer.float64(entry.stamp)
  const fields = { attempts: entry.attempts, eventId: entry.eventId }
  if (hasFields(fields)) messageFields.append(writer, fields)
  return writer.finish()
}

/** Returns undefined if the record is damaged or from a later version. */
export const outboxEntry = (
  position: Position,
  value: Uint8Array,
  topics: TopicTable,
  now: number,
  names: NodeNames
): Entry | undefined => tryOr(() => readEntry(position, new RecordReader(value), topics, now, names), undefined)

const readEntry = (
  position: Position,
  reader: RecordReader,
  topics: TopicTable,
  now: number,
  names: NodeNames
): Entry | undefined => {
  if (reader.uint8() !== layout) return undefined
  const level = reader.uint8() as RouteLevel
  const routes = reader.uint8() === 1
  const hops = reader.uint8()
  const shape = reader.uint8()
  const messages = reader.uint16()
  const receivedAt = reader.float64()
  const expiresAt = reader.float64()
  const publisher = reader.text()
  let groups = noGroupKeys
  for (let left = reader.uint16(); left > 0; left--) groups = [...groups, reader.text()]
  const count = reader.uint16()
  const recipients = count === notKnown ? undefined : Array.from({ length: count }, () => names.numberOf(reader.text()))
  const packets = reader.data()
  const buffer = Buffer.from(packets.buffer, packets.byteOffset, packets.byteLength)
  const stamp = reader.float64()
  const fields = reader.atEnd ? undefined : messageFields.readInto<MessageFields>(reader, {})
  const origin = originWithAttempts(publisher, fields?.attempts)
  const message = packetAt(buffer, 0, buffer.length, shape, origin, receivedAt, expiresAt, topics)
  message.eventId = fields?.eventId
  const entry = new Entry(position, message, { routes, groups, hops }, level, now, null, recipients)
  entry.end = buffer.length
  entry.count = messages
  entry.storedIn = -1
  entry.stamp = stamp
  return entry
}

export const positionValue = ({ epoch, sequence }: Position): Uint8Array => {
  const writer = new RecordWriter(16)
  writer.float64(epoch)
  writer.float64(sequence)
  return writer.finish()
}

export const positionOf = (value: Uint8Array): Position | undefined =>
  tryOr(() => {
    const reader = new RecordReader(value)
    return { epoch: reader.float64(), sequence: reader.float64() }
  }, undefined)
