// The reading methods of both engines and of their readers. Each sends a request to the LogStore and decodes the page, on the event loop.
import { Effect } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import {
  type DeliveryPage,
  pageOf,
  type PageWanted,
  type RetainedRow,
  type StoredDelivery,
  type StoredSession,
  type StoreFailure,
  type StoreStats
} from "../Engine.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readMessage, readRecord, readSession, readSubscription } from "../records/rows.ts"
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

  readRecords(kind: string, after: string, limit: number) {
    return this.page({ _tag: "ReadRecords", kind, after, limit }, readRecord)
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

  private page<A>(request: Read, decode: (from: RecordReader) => A): Effect.Effect<ReadonlyArray<A>, StoreFailure> {
    return Effect.map(this.read(request), (result) => {
      invariant(result instanceof Uint8Array, "the store responds to this request with a page")
      const from = new RecordReader(result)
      const items: Array<A> = []
      while (!from.atEnd) items.push(decode(from))
      return items
    })
  }
}

const isStats = (result: unknown): result is StoreStats =>
  typeof result === "object" && result !== null && "deliveries" in result

const decodeSession = (from: RecordReader): StoredSession => {
  const session = from.float64()
  const row = readSession(from, session)
  const subscriptions = repeat(from.uint32(), () => readSubscription(from, session))
  const awaitingPubrel = repeat(from.uint32(), () => ({ packetIdentifier: from.uint32(), since: from.float64() }))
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

const decodeRetained = (from: RecordReader): RetainedRow => ({ topic: from.text(), message: readMessage(from) })
