// The frames of a session that moves between two nodes: first its state, then its messages. Plain functions. The rows
// are those of the store. A read beyond the end throws a RangeError, which
// closes the link.
import { readDedup, readIds, writeDedup, writeIds } from "../../broker/session/move/DedupWindow.ts"
import type { SessionHead } from "../../broker/session/move/RemoteSessions.ts"
import {
  hasRemainders,
  type QueueRemainder,
  readRemainders,
  readTaken,
  writeRemainders,
  writeTaken
} from "../../broker/session/move/TakenDeliveries.ts"
import type { OwedRow, StoredDelivery } from "../../store/Engine.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import {
  exchangeOf,
  readDelivery,
  readMessage,
  type RowReaders,
  rowReaders,
  type RowWriters,
  rowWriters,
  writeDelivery,
  writeMessage
} from "../../store/records/rows.ts"

export interface SessionPart {
  readonly clientId: string
  /** The token of the claim that moves the session. */
  readonly token: number
  /**
   * The number of the session in the former holder's store, which is never used again. 0: the session is in no store.
   */
  readonly session: number
  /** True if there is no session to move. */
  readonly none: boolean
  /** True for messages that came after the session was sent. */
  readonly late: boolean
  /** True for the last part of the session, and for the last part of its late messages. */
  readonly last: boolean
  /** Only in the last part of a session whose queue goes on in pages. These come ahead of its late messages. */
  readonly remainder?: QueueRemainder | undefined
  /** Set for such a page. */
  readonly page?: "partial" | "last" | undefined
  /** Only in the first part of the session. */
  readonly head: Omit<SessionHead, "subscriptions"> | null
  readonly subscriptions: SessionHead["subscriptions"]
  readonly deliveries: ReadonlyArray<StoredDelivery>
}

/** When a frame has this many bytes, further deliveries go into the next one. */
const partBytes = 65_536

const none = 1
const late = 2
const last = 4
const withHead = 8
const withSubscriptions = 16
const withDedup = 32
const missedClient = 1024
const withRemainders = 64
const withRemainder = 128
const page = 256
const lastPage = 512

/** How a frame is written. A link to a node with another version of the protocol has its own. */
export interface FrameOutput {
  readonly to: RecordWriter
  readonly rows: RowWriters
  readonly maxBytes?: number
}

const usualOutput: FrameOutput = { to: new RecordWriter(partBytes), rows: rowWriters }

/**
 * Writes one frame. Subscriptions and deliveries are counted together, and the frame begins with number `from`. The
 * first frame also has the head. `next` is the number with which the next frame begins. The body is valid until the
 * next one is written.
 */
export const sessionFrame = (
  part: SessionPart,
  from: number,
  now: number,
  output = usualOutput
): { readonly body: Uint8Array; readonly next: number } => {
  const { deliveries, subscriptions } = part
  const { maxBytes = partBytes, rows, to } = output
  const head = from === 0 ? part.head : null
  to.length = 0
  to.float64(part.token)
  to.float64(part.session)
  to.float64(now)
  const flagsAt = to.length
  to.uint32(0)
  to.text(part.clientId)
  if (head !== null) writeHead(output, head)
  if (head?.received !== undefined) writeDedup(to, head.received)
  const hasRanges = head !== null && hasRemainders(head.taken)
  if (hasRanges) writeRemainders(to, head.taken)
  if (part.remainder !== undefined) {
    to.float64(part.remainder.last)
    to.float64(part.remainder.count)
  }
  let next = from
  // The head alone can fill a frame. Without a first item, the next frame would be the same one.
  const hasRoom = () => next === from || to.length < maxBytes
  const withSome = next < subscriptions.length
  if (withSome) {
    const countAt = to.length
    to.uint32(0)
    for (; next < subscriptions.length && hasRoom(); next++) {
      const subscription = subscriptions[next]
      if (subscription !== undefined) rows.subscription(to, { session: 0, ...subscription })
    }
    to.overwriteUint32(countAt, next - from)
  }
  const size = subscriptions.length + deliveries.length
  for (; next >= subscriptions.length && next < size && hasRoom(); next++) {
    const delivery = deliveries[next - subscriptions.length]
    if (delivery !== undefined) writePending(output, delivery)
  }
  to.overwriteUint32(
    flagsAt,
    (part.none ? none : 0) | (part.late ? late : 0) | (part.last && next >= size ? last : 0) |
      (head === null ? 0 : withHead) | (withSome ? withSubscriptions : 0) |
      (head?.received === undefined ? 0 : withDedup) | (hasRanges ? withRemainders : 0) |
      (head?.hasMissedClient === true ? missedClient : 0) |
      (part.remainder === undefined ? 0 : withRemainder) | (part.page === undefined ? 0 : page) |
      (part.page === "last" && next >= size ? lastPage : 0)
  )
  return { body: to.written(), next }
}

/**
 * The clocks of two nodes may differ by minutes, so all times are shifted by the difference. `now` is in ms since 1970,
 * by the clock of this node.
 */
export const readSessionPart = (body: Uint8Array, now: number, rows = rowReaders): SessionPart => {
  const from = new RecordReader(body)
  const token = from.float64()
  const session = from.float64()
  const ahead = now - from.float64()
  const flags = from.uint32()
  const clientId = from.text()
  const head = (flags & withHead) === 0
    ? null
    : { ...readHead(from, ahead, rows), ...((flags & withDedup) === 0 ? {} : { received: readDedup(from) }) }
  if (head !== null && (flags & missedClient) !== 0) head.hasMissedClient = true
  if (head !== null && (flags & withRemainders) !== 0) head.taken = readRemainders(from, head.taken)
  const remainder = (flags & withRemainder) === 0 ? undefined : { last: from.float64(), count: from.float64() }
  const subscriptions = (flags & withSubscriptions) === 0
    ? []
    : Array.from({ length: bounded(from.uint32()) }, () => rows.subscription(from, 0))
  const deliveries: Array<StoredDelivery> = []
  while (!from.atEnd) deliveries.push(readPending(from, ahead, rows))
  return {
    clientId,
    token,
    session,
    none: (flags & none) !== 0,
    late: (flags & late) !== 0,
    last: (flags & last) !== 0,
    ...remainder && { remainder },
    ...(flags & page) !== 0 && { page: (flags & lastPage) === 0 ? "partial" : "last" },
    head,
    subscriptions,
    deliveries
  }
}

const writeHead = (
  { rows, to }: FrameOutput,
  { awaitingPubrel, restored, row, seen, taken }: Omit<SessionHead, "subscriptions">
): void => {
  rows.session(to, { session: 0, ...row })
  to.uint32(awaitingPubrel.length)
  for (const { digest, packetIdentifier } of awaitingPubrel) {
    to.uint16(packetIdentifier)
    rows.awaitingPubrel(to, digest)
  }
  to.float64(restored)
  writeIds(to, seen)
  writeTaken(to, taken)
}

const readHead = (from: RecordReader, ahead: number, rows: RowReaders): Omit<SessionHead, "subscriptions"> => {
  const { session: _, ...row } = rows.session(from, 0)
  const awaitingPubrel = Array.from(
    { length: bounded(from.uint32()) },
    () => ({ packetIdentifier: from.uint16(), digest: rows.awaitingPubrel(from) })
  )
  const restored = from.float64()
  const seen = readIds(from)
  const taken = readTaken(from)
  const will = row.will === null ? null : { ...row.will, dueAt: row.will.dueAt + ahead }
  const owed = row.owed && { owed: shifted(row.owed, ahead) }
  return { row: { ...row, ...owed, will, expiresAt: row.expiresAt + ahead }, awaitingPubrel, restored, seen, taken }
}

const shifted = ({ droppedSince, since, ...rest }: OwedRow, ahead: number): OwedRow => ({
  ...rest,
  ...since !== undefined && { since: since + ahead },
  ...droppedSince !== undefined && { droppedSince: droppedSince + ahead }
})

/** No session may exceed this number, so these bytes cannot come from emqttd. */
const bounded = (count: number): number => {
  if (count > 1_048_576) throw new RangeError("a session with too many parts")
  return count
}

export const writePending = ({ rows, to }: FrameOutput, delivery: StoredDelivery): void => {
  to.float64(delivery.sequence)
  to.float64(exchangeOf(delivery))
  writeDelivery(to, delivery)
  writeMessage(to, rows.message(delivery.stored))
}

/** `ahead` is added to its times. */
export const readPending = (from: RecordReader, ahead: number, rows: RowReaders): StoredDelivery => {
  const sequence = from.float64()
  const exchange = from.float64()
  const row = readDelivery(from, 0, sequence, exchange)
  const stored = rows.message(readMessage(from))
  const receivedAt = stored.receivedAt + ahead
  const expiresAt = stored.expiresAt === 0 ? 0 : Math.max(1, stored.expiresAt + ahead)
  return { ...row, stored: { message: row.message, ...stored, receivedAt, expiresAt } }
}
