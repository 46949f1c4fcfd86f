// The reading methods of both engines and of their readers. Each sends a request to the LogStore and decodes the page, on the event loop.
import { Effect } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import {
  type DeliveryPage,
  pageOf,
  type PageWanted,
  type RecordRow,
  type RetainedRow,
  type StoredDelivery,
  type StoredSession,
  type StoreFailure,
  type StoreStats
} from "../Engine.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readMessage, readRecord, type RowReaders } from "../records/rows.ts"
import { smallPacket } from "../storedMessage.ts"
import { deliveryIn, messageIn } from "./deliveryRecords.ts"
import { nextRecord, Operation } from "./LogRecord.ts"
import type { Read } from "./LogStore.ts"

export class PageReader {
  private readonly read: (request: Read) => Effect.Effect<unknown, StoreFailure>
  private readonly readers: () => RowReaders

  constructor(read: (request: Read) => Effect.Effect<unknown, StoreFailure>, readers: () => RowReaders) {
    this.read = read
    this.readers = readers
  }

  readSessions(after: number, limit: number) {
    return this.page({ _tag: "ReadSessions", after, limit }, decodeSession)
  }

  readDeliveries(session: number, after: number, limit: number) {
    return Effect.map(this.readPages([{ session, after, limit }]), ([page]) => {
      invariant(page !== undefined, "the store responds with at least one page")
      return page
    })
  }

  readPages(wanted: ReadonlyArray<PageWanted>) {
    return this.page({ _tag: "ReadDeliveries", wanted }, decodeDeliveries)
  }

  nextDelivery(session: number, after: number) {
    return Effect.map(this.read({ _tag: "NextDelivery", session, after }), Number)
  }

  readRetained(after: string, limit: number) {
    return this.page({ _tag: "ReadRetained", after, limit }, decodeRetained)
  }

  /** An empty page would mean the end. So it reads on if none of the records counts. */
  readRecords(kind: string, after: string, limit: number): Effect.Effect<ReadonlyArray<RecordRow>, StoreFailure> {
    const rows = this.readers()
    return Effect.flatMap(this.page({ _tag: "ReadRecords", kind, after, limit }, readRecord), (page) => {
      const [last, records] = [page.at(-1), page.flatMap((row) => rows.record(row) ?? [])]
      return records.length > 0 || last === undefined
        ? Effect.succeed(records)
        : this.readRecords(kind, last.key, limit)
    })
  }

  get recordKinds(): Effect.Effect<ReadonlyArray<string>, StoreFailure> {
    return Effect.map(this.read({ _tag: "RecordKinds" }), (result) => Array.isArray(result) ? result : [])
  }

  get stats(): Effect.Effect<StoreStats, StoreFailure> {
    return Effect.map(this.read({ _tag: "Stats" }), (result) => {
      invariant(isStats(result), "the store responds to this request with counts")
      return result
    })
  }

  private page<A>(
    request: Read,
    decode: (from: RecordReader, rows: RowReaders) => A
  ): Effect.Effect<ReadonlyArray<A>, StoreFailure> {
    // The migration may end before the page is decoded.
    const rows = this.readers()
    return Effect.map(this.read(request), (result) => {
      invariant(result instanceof Uint8Array, "the store responds to this request with a page")
      const from = new RecordReader(result)
      const items: Array<A> = []
      while (!from.atEnd) items.push(decode(from, rows))
      return items
    })
  }
}

const isStats = (result: unknown): result is StoreStats =>
  typeof result === "object" && result !== null && "deliveries" in result

const decodeSession = (from: RecordReader, rows: RowReaders): StoredSession => {
  const session = from.float64()
  const row = rows.session(from, session)
  const endOfRow = () => from.uint32() + from.offset
  const subscriptions = repeat(from.uint32(), () => rows.subscription(from, session, endOfRow()))
  const awaitingPubrel = repeat(
    from.uint32(),
    () => ({ packetIdentifier: from.uint32(), digest: rows.awaitingPubrel(from, endOfRow()) })
  )
  return {
    row,
    subscriptions,
    awaitingPubrel,
    pending: from.float64(),
    lastSequence: from.float64(),
    pendingBytes: from.float64()
  }
}

const repeat = <A>(count: number, read: () => A): ReadonlyArray<A> => {
  const all: Array<A> = []
  for (let index = 0; index < count; index++) all.push(read())
  return all
}

const decodeDeliveries = (from: RecordReader, rows: RowReaders): DeliveryPage => {
  const more = from.uint8() === 1
  const deliveries: Array<StoredDelivery> = []
  let hasShared = false
  for (let left = from.uint32(); left > 0; left--) {
    const exchange = from.varint() - 1
    let record = nextRecord(from)
    const shared = record.operation === Operation.PutMessage ? messageIn(record, smallPacket) : undefined
    if (shared !== undefined) {
      hasShared = true
      from.offset = record.end
      record = nextRecord(from)
    }
    const delivery = deliveryIn(record, shared, exchange, smallPacket)
    const stored = rows.message(delivery.stored)
    deliveries.push(stored === delivery.stored ? delivery : { ...delivery, stored })
    from.offset = record.end
  }
  return hasShared ? Object.assign(deliveries, { more, hasShared }) : pageOf(deliveries, more)
}

const decodeRetained = (from: RecordReader, rows: RowReaders): RetainedRow => ({
  topic: from.text(),
  message: rows.message(readMessage(from))
})
