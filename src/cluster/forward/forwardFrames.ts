// The bodies of the frames of Forwarder.ts: runs of messages with their positions in the stream, and single positions.
// Plain code. Times are sent as durations, because the clocks of two nodes may differ by minutes. A message arrives
// with the bytes of the PUBLISH that its client has sent. Between nodes, a bridge mark (mqtt/bridgeMark.ts) travels in
// the properties.
import { Buffer } from "node:buffer"
import type { Slack } from "../../broker/router/RemoteRoutes.ts"
import { noOwner, originWithOwner } from "../../metrics/ledger/Owner.ts"
import { joinAttempts, splitAttempts } from "../../mqtt/Attempts.ts"
import { markApart } from "../../mqtt/markApart.ts"
import { Message, type Origin, originWithAttempts } from "../../mqtt/Message.ts"
import { Shape } from "../../mqtt/publishLayout.ts"
import { readReceiptId } from "../../mqtt/receiptId.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import { BodyReader, type BodyWriter } from "../frameBody.ts"
import * as Layout from "../Layout.ts"
import { FrameMalformed } from "../routes/routeRows.ts"
import { noGroupKeys, type Position, type Run, type Target, toRoutes } from "./Entry.ts"

const sequenced = 1
const forRoutes = 2
const forGroups = 4
const expires = 8
const version5 = 16
const hopsShift = 5
/** Only in a run without packets. */
const isDelay = version5
const isEventId = forRoutes

/** The size of a frame with several messages. A longer message has a frame of its own. */
export const frameBytes = 64 * 1024

const maxAge = 0xffff_ffff

/** Begins a body. The positions in it count from `base`. */
export const beginMessages = (writer: BodyWriter, base: Position): void => {
  writer.reset().uint64(base.epoch).uint64(base.sequence)
}

/** `offset` counts from the sequence of the base. It is -1 for a run without a position, which may get lost. */
export const writeRun = (writer: BodyWriter, run: Run, offset: number, now: number): void => {
  // A run without packets names the owner or the event id of the next one, in place of a publisher.
  if (run.birthOwner !== noOwner) writer.uint8(0).text(run.birthOwner).uint32(0).uint32(0)
  writeRunWithoutOwner(writer, run, offset, now)
}

/**
 * A run without packets and publisher has a time of the frame's slack in place of its age. The delay comes first,
 * because a node that does not know its flag takes the last of these runs.
 */
export const writeSlack = (writer: BodyWriter, { delayMillis, slackMillis }: Slack): void => {
  if (delayMillis > 0) writer.uint8(isDelay).text("").uint32(delayMillis).uint32(0)
  writer.uint8(0).text("").uint32(slackMillis).uint32(0)
}

/** For an offer, in which each run is a ticket. */
export const writeRunWithoutOwner = (writer: BodyWriter, run: Run, offset: number, now: number): void => {
  const { buffer, end, expiresAt, shape, start } = run
  const { groups, hops, routes } = run.target
  if (run.eventId !== undefined) writer.uint8(isEventId).text(run.eventId).uint32(0).uint32(0)
  writer.uint8(
    (offset < 0 ? 0 : sequenced) | (routes ? forRoutes : 0) | (groups.length > 0 ? forGroups : 0) |
      (expiresAt === 0 ? 0 : expires) | ((shape & Shape.Version5) === 0 ? 0 : version5) | (hops << hopsShift)
  )
  if (offset >= 0) writer.uint32(offset)
  writer.text(joinAttempts(run.publisher, run.attempts)).uint32(Math.min(maxAge, Math.max(0, now - run.receivedAt)))
  if (expiresAt !== 0) writer.float64(expiresAt - now)
  if (groups.length > 0) {
    writer.uint16(groups.length)
    for (const key of groups) writer.text(key)
  }
  writer.uint32(end - start).range(buffer, start, end)
}

export interface TakeMessages {
  /** Called for each run. If it returns false, the run is skipped. `sequence` is -1 if the run has no position. */
  run(epoch: number, sequence: number): boolean
  message(message: Message, target: Target): void
}

/**
 * Copies the bytes of the body. A run with a position gets a copy of its own, because sessions keep it until it is
 * acknowledged. Runs without a position share one copy, which is needed only for a short time. Returns the slack.
 */
export const readMessages = (body: Buffer, topics: TopicTable, now: number, take: TakeMessages): Slack => {
  const reader = new BodyReader(body)
  const epoch = reader.uint64()
  const base = reader.uint64()
  let shared: Buffer | undefined
  let owner: string | undefined
  let nextEventId: string | undefined
  const slack = { slackMillis: 0, delayMillis: 0 }
  while (!reader.atEnd) {
    const flags = reader.uint8()
    const sequence = (flags & sequenced) === 0 ? -1 : base + reader.uint32()
    const publisher = reader.text()
    const age = reader.uint32()
    const receivedAt = now - age
    const expiresAt = (flags & expires) === 0 ? 0 : Math.max(1, now + reader.float64())
    const target = targetOf(flags, reader)
    const size = reader.uint32()
    if (size > reader.left) throw new FrameMalformed("a run of messages")
    const start = reader.offset
    reader.offset += size
    if (size === 0 && flags === isEventId) {
      nextEventId = publisher
      continue
    }
    const eventId = nextEventId
    nextEventId = undefined
    const job = splitAttempts(publisher)
    const origin = originWithAttempts(originWithOwner(job?.publisher ?? publisher, owner), job?.attempts)
    owner = size === 0 ? publisher : undefined
    if (owner === "") slack[flags === isDelay ? "delayMillis" : "slackMillis"] = age
    if (size === 0 || !take.run(epoch, sequence)) continue
    const run = sequence < 0 ? shared ??= copyOf(body, 0, body.length) : copyOf(body, start, size)
    const first = sequence < 0 ? start : 0
    const end = first + size
    const shape = ((flags & version5) === 0 ? 0 : Shape.Version5) | (expiresAt === 0 ? 0 : Shape.Expiry)
    for (let at = first; at < end;) {
      const message = packetAt(run, at, end, shape, origin, receivedAt, expiresAt, topics)
      at = message.end
      message.eventId = eventId
      take.message(markApart(message), target)
    }
  }
  return slack
}

/** The messages of a run that this node keeps. A bridge mark is still among their properties. */
export function* messagesOf(run: Run, topics: TopicTable): IterableIterator<Message> {
  const { buffer, end, expiresAt, origin, receivedAt, shape } = run
  for (let at = run.start; at < end;) {
    const message = packetAt(buffer, at, end, shape, origin, receivedAt, expiresAt, topics)
    at = message.end
    message.eventId = run.eventId
    yield message
  }
}

const copyOf = (body: Buffer, start: number, size: number): Buffer => {
  const copy = Buffer.allocUnsafeSlow(size)
  body.copy(copy, 0, start, start + size)
  return copy
}

/** Throws FrameMalformed, or ProtocolError if the topic name is not valid. */
export const packetAt = (
  buffer: Buffer,
  start: number,
  most: number,
  shape: number,
  publisher: Origin,
  receivedAt: number,
  expiresAt: number,
  topics: TopicTable
): Message => {
  let at = start + 1
  let length = 0
  for (let shift = 0; shift < 28; shift += 7) {
    const byte = buffer[at++] ?? 0
    length |= (byte & 0x7f) << shift
    if (byte < 0x80) break
  }
  const end = at + length
  if (end > most || length < 2) throw new FrameMalformed("a message")
  const first = buffer[start] ?? 0
  const topicStart = at + 2
  const topicEnd = topicStart + ((buffer[at] ?? 0) << 8 | (buffer[at + 1] ?? 0))
  let payload = topicEnd + ((first & Shape.QoS) === 0 ? 0 : 2)
  if ((shape & Shape.Version5) !== 0) {
    let properties = 0
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = buffer[payload++] ?? 0
      properties |= (byte & 0x7f) << shift
      if (byte < 0x80) break
    }
    payload += properties
  }
  if (first >> 4 !== 3 || payload > end) throw new FrameMalformed("a message")
  const message = new Message(
    topics.lookup(buffer, topicStart, topicEnd),
    publisher,
    buffer,
    start,
    end,
    end - payload,
    shape | (first & (Shape.Retain | Shape.QoS)),
    receivedAt,
    expiresAt
  )
  return readReceiptId(message)
}

const targetOf = (flags: number, reader: BodyReader): Target => {
  const hops = flags >>> hopsShift
  const routes = (flags & forRoutes) !== 0
  if ((flags & forGroups) === 0) return routes && hops === 0 ? toRoutes : { routes, groups: noGroupKeys, hops }
  const groups: Array<string> = []
  for (let count = reader.uint16(); count > 0; count--) groups.push(reader.text())
  return { routes, groups, hops }
}

export const writePosition = (writer: BodyWriter, { epoch, sequence }: Position): Uint8Array =>
  writer.reset().uint64(epoch).uint64(sequence).written()

export const readPosition = (body: Buffer): Position => {
  const reader = new BodyReader(body)
  return { epoch: reader.uint64(), sequence: reader.uint64() }
}

export const positionField = Layout.struct({ epoch: Layout.uint64, sequence: Layout.uint64 })

/** The stream has arrived up to `position`. Its runs wait for a commit, except for those at the `finished` sequences. */
export const Progress = Layout.struct({ position: positionField, finished: Layout.list(Layout.uint64) })
export type Progress = Layout.Type<typeof Progress>

const runBody = Layout.make<Buffer>((from) => from.data(), (to, body) => to.data(body))

/** The response to a pull (BacklogMerge.ts). Each body is that of a frame with one run. */
export const Page = Layout.list(Layout.struct({ stamp: Layout.uint64, body: runBody }))
export type Page = Layout.Type<typeof Page>

export interface OfferedRun {
  readonly ticket: Position
  readonly messages: Array<{ readonly message: Message; readonly target: Target }>
}

/** An offer (Overtaking.ts) has the body of other messages, with tickets in place of positions. */
export const readOffer = (body: Buffer, topics: TopicTable, now: number): ReadonlyArray<OfferedRun> => {
  const runs: Array<OfferedRun> = []
  readMessages(body, topics, now, {
    run: (epoch, sequence) => runs.push({ ticket: { epoch, sequence }, messages: [] }) > 0,
    message: (message, target) => runs.at(-1)?.messages.push({ message, target })
  })
  return runs
}
