// The reading methods of both engines and of their readers. Each sends a request to the LogStore and decodes the page, on the event loop.
import { Effect } from "effect"
import { invariant } from "../../std/invariant.ts"
import {
  type DeliveryPage,
  pageOf,
  type PageWanted,
  type RecordRow,
  type StoredDelivery,
  type StoredSession,
  type StoreFailure,
  type StoreStats
} from "../Engine.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readMessage, readRecord, readSession, readSubscription, type RetainedMessage } from "../records/rows.ts"
import { smallPacket } from "../storedMessage.ts"
import { deliveryIn, messageIn } from "./deliveryRecords.ts"
import { nextRecord, Operation } from "./LogRecord.ts"
import type { Read } from "./LogStore.ts"

export class PageReader {
  private readonly read: (request: Read) => Effect.Effect<unknown, StoreFailure>

  constructor(read: (request: Read) => Effect.Effect<unknown, StoreFailure>) {
    this.read = read
  }

  readSessions(after: number, limit: number) {
    return this.page({ _tag: "ReadSessions", after, limit }, decodeSessions)
  }

  readDeliveries(session: number, after: number, limit: number) {
    return Effect.map(this.readPages([{ session, after, limit }]), ([page]) => {
      invariant(page !== undefined, "the store responds with at least one page")
      return page
    })
  }

  readPages(wanted: ReadonlyArray<PageWanted>) {
    return this.page({ _tag: "ReadDeliveries", wanted }, decodePages)
  }

  nextDelivery(session: number, after: number) {
    return Effect.map(this.read({ _tag: "NextDelivery", session, after }), Number)
  }

  readRetained(after: string, limit: number) {
    return this.page({ _tag: "ReadRetained", after, limit }, decodeRetained)
  }

  readRecords(kind: string, after: string, limit: number) {
    return this.page({ _tag: "ReadRecords", kind, after, limit }, decodeRecords)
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

  private page<A>(request: Read, decode: (page: Uint8Array) => A): Effect.Effect<A, StoreFailure> {
    return Effect.map(this.read(request), (result) => {
      invariant(result instanceof Uint8Array, "the store responds to this request with a page")
      return decode(result)
    })
  }
}

const isStats = (result: unknown): result is StoreStats =>
  typeof result === "object" && result !== null && "deliveries" in result

const decodeSessions = (page: Uint8Array): ReadonlyArray<StoredSession> => {
  const from = new RecordReader(page)
  const sessions: Array<StoredSession> = []
  while (!from.atEnd) {
    const session = from.float64()
    const row = readSession(from, session)
    const subscriptions = repeat(from.uint32(), () => readSubscription(from, session))
    const awaitingPubrel = repeat(from.uint32(), () => ({ packetIdentifier: from.uint32(), since: from.float64() }))
    sessions.push({
      row,
      subscriptions,
      awaitingPubrel,
      owed: from.float64(),
      lastSequence: from.float64(),
      owedBytes: from.float64()
    })
  }
  return sessions
}

const repeat = <A>(count: number, read: () => A): ReadonlyArray<A> => {
  const all: Array<A> = []
  for (let index = 0; index < count; index++) all.push(read())
  return all
}

const decodePages = (bytes: Uint8Array): ReadonlyArray<DeliveryPage> => {
  const from = new RecordReader(bytes)
  const pages: Array<DeliveryPage> = []
  while (!from.atEnd) pages.push(decodeDeliveries(from))
  return pages
}

const decodeDeliveries = (from: RecordReader): DeliveryPage => {
  const more = from.uint8() === 1
  const deliveries: Array<StoredDelivery> = []
  for (let left = from.uint32(); left > 0; left--) {
    const exchange = from.varint() - 1
    let record = nextRecord(from)
    const shared = record.operation === Operation.PutMessage ? messageIn(record, smallPacket) : undefined
    if (shared !== undefined) {
      from.offset = record.end
      record = nextRecord(from)
    }
    deliveries.push(deliveryIn(record, shared, exchange, smallPacket))
    from.offset = record.end
  }
  return pageOf(deliveries, more)
}

const decodeRetained = (
  page: Uint8Array
): ReadonlyArray<{ readonly topic: string; readonly message: RetainedMessage }> => {
  const from = new RecordReader(page)
  const retained: Array<{ topic: string; message: RetainedMessage }> = []
  while (!from.atEnd) retained.push({ topic: from.text(), message: readMessage(from) })
  return retained
}

const decodeRecords = (page: Uint8Array): ReadonlyArray<RecordRow> => {
  const from = new RecordReader(page)
  const records: Array<RecordRow> = []
  while (!from.atEnd) records.push(readRecord(from))
  return records
}
