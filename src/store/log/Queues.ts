// Reads the queues of sessions: the chunks of the tables with the changes of the tail. Part of the LogStore.
// Invariant: a damaged delivery is never returned. It is reported once and counts as finished, so the next fold removes
// it.
import { deliveryPageBytes } from "../Engine.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { isShared, messageNumberOf, owedBytesOf } from "./deliveryRecords.ts"
import { recordsIn } from "./checksums.ts"
import type { LogRecord } from "./LogRecord.ts"
import { type Delivery, PendingQueue } from "./PendingQueue.ts"
import { type ChunkHead, lastSequence, type OnDamage, type QueueSums, type QueueTables, type Step } from "./Tables.ts"
import { Tail } from "./Tail.ts"

/** One query returns at most this many heads of a session. */
export const headsAtOnce = 256
const deliveriesAtOnce = 4_096

const unchanged = new PendingQueue()

export class Queues<Wait> {
  readonly tables: QueueTables<Wait>
  private readonly tail: Tail
  private readonly onDamage: OnDamage
  /** Many deliveries may refer to a damaged message, which is reported only for the first. */
  private readonly damagedMessages = new Set<number>()

  constructor(tables: QueueTables<Wait>, tail: Tail, onDamage: OnDamage) {
    this.tables = tables
    this.tail = tail
    this.onDamage = onDamage
  }

  /**
   * Returns a page for PageReader.ts: a flag that more may follow, and for each delivery its new exchange, the record
   * of its shared message and its own record. A page is empty only at the end.
   */
  *readPage(session: number, after: number, limit: number): Step<Wait, Uint8Array<ArrayBuffer>> {
    const chosen: Array<Delivery> = []
    let bytes = 0
    let from = after + 1
    while (from <= lastSequence && chosen.length < limit && bytes < deliveryPageBytes) {
      const { deliveries, to } = yield* this.readPart(session, from, limit - chosen.length)
      const part: Array<Delivery> = []
      for (const delivery of deliveries) {
        if (chosen.length + part.length === limit || bytes >= deliveryPageBytes) break
        bytes += owedBytesOf(delivery.record)
        part.push(delivery)
      }
      from = (part.length < deliveries.length ? part.at(-1)?.record.b ?? to : to) + 1
      const whole = yield* this.withMessages(part)
      for (const delivery of whole) chosen.push(delivery)
      if (chosen.length === 0) bytes = 0
    }
    const page = new RecordWriter(chosen.reduce((sum, one) => sum + 3 + one.record.size + (one.message?.size ?? 0), 16))
    page.uint8(from <= lastSequence ? 1 : 0)
    for (const { exchange, message, record } of chosen) {
      page.varint(exchange + 1)
      if (message !== undefined) page.raw(message.bytes)
      page.raw(record.bytes)
    }
    return page.written()
  }

  /** The sequence of the next delivery after `after`, or 0. */
  *next(session: number, after: number): Step<Wait, number> {
    for (let from = after + 1; from <= lastSequence;) {
      const { deliveries: [first], to } = yield* this.readPart(session, from, 1)
      if (first !== undefined) return first.record.b
      from = to + 1
    }
    return 0
  }

  /** Passes all deliveries of a session to `take`, some at a time. */
  *walk(session: number, take: (deliveries: ReadonlyArray<Delivery>) => Step<Wait> | undefined): Step<Wait> {
    for (let from = 0; from <= lastSequence;) {
      const { deliveries, to } = yield* this.readPart(session, from, deliveriesAtOnce)
      yield* take(deliveries) ?? []
      from = to + 1
    }
  }

  /** `sessions` are ascending. A queue with changes in the tail has to be read for this. */
  *readSums(sessions: ReadonlyArray<number>): Step<Wait, ReadonlyMap<number, QueueSums>> {
    const stored = yield* this.tables.readSums(sessions[0] ?? 0, sessions.at(-1) ?? 0)
    const sums = new Map(stored.map((one) => [one.session, one]))
    for (const session of sessions) {
      if (!this.tail.queues.has(session)) continue
      const sum = { session, last: 0, deliveries: 0, inline: 0, owedBytes: 0 }
      yield* this.walk(session, (deliveries) => void deliveries.forEach(({ record }) => addTo(sum, record)))
      sums.set(session, sum)
    }
    return sums
  }

  /** The number of shared messages that deliveries refer to. */
  *countSharedMessages(): Step<Wait, number> {
    const change = new Map<number, number>()
    const count = (by: number) => (deliveries: ReadonlyArray<Delivery>) =>
      void deliveries.forEach(({ record }) => countUser(change, record, by))
    for (const session of [...this.tail.queues.keys()]) {
      yield* this.walk(session, count(1))
      yield* this.withoutTail().walk(session, count(-1))
    }
    const users = yield* this.tables.readUsers([...change.keys()])
    let messages = yield* this.tables.countMessages()
    for (const [message, by] of change) {
      const before = users.get(message)
      messages += Number((before ?? 0) + by > 0) - Number(before !== undefined)
    }
    return messages
  }

  /** Returns the intact deliveries of a chunk. */
  recordsOf({ first, last, session }: ChunkHead, body: Uint8Array): ReadonlyArray<LogRecord> {
    const places: Array<readonly [bytes: Uint8Array, index: number]> = []
    const records = recordsIn(body, (bytes, index) => places.push([bytes, index]))
    if (records.some(({ a }) => a !== session)) {
      this.lose(session, first, last, body)
      return []
    }
    for (const [bytes, index] of places) {
      this.lose(session, (records[index - 1]?.b ?? first - 1) + 1, (records[index]?.b ?? last + 1) - 1, bytes)
    }
    return records
  }

  /** Returns the intact ones of these shared messages. */
  *readMessages(numbers: ReadonlyArray<number>): Step<Wait, ReadonlyMap<number, LogRecord>> {
    const messages = new Map<number, LogRecord>()
    if (numbers.length === 0) return messages
    for (const [number, bytes] of yield* this.tables.readMessages(numbers)) {
      const [record] = recordsIn(bytes, () => {})
      if (record?.a === number) messages.set(number, record)
      else if (!this.damagedMessages.has(number)) {
        this.damagedMessages.add(number)
        this.onDamage({ table: "message", key: [number], bytes })
      }
    }
    return messages
  }

  /** Returns all deliveries from `from` to `to`. It chooses `to` so that there are about `wanted` of them. */
  private *readPart(
    session: number,
    from: number,
    wanted: number
  ): Step<Wait, { readonly deliveries: ReadonlyArray<Delivery>; readonly to: number }> {
    const limit = Math.min(headsAtOnce, wanted + 1)
    const [found = []] = yield* this.tables.readHeads([{ session, from, to: lastSequence }], limit)
    let to = found.length < limit ? lastSequence : found.at(-1)?.last ?? lastSequence
    const heads: Array<ChunkHead> = []
    let [count, bytes] = [0, 0]
    for (const head of found) {
      if (head.last < from || this.pending(session).hasFinished(head.first, head.last)) continue
      if (count >= wanted || bytes >= deliveryPageBytes) {
        to = head.first - 1
        break
      }
      heads.push(head)
      count += head.first < from ? 1 : head.deliveries
      bytes += head.size
    }
    const bodies = heads.length === 0 ? [] : yield* this.tables.readChunks(heads)
    const stored = heads.flatMap((head, index) => this.recordsOf(head, bodies[index] ?? new Uint8Array(0)))
    // Batches may have come in the meantime, so the tail is asked only now.
    const pending = this.pending(session)
    let added = 0
    to = Math.min(to, pending.eachAdded(from, () => ++added < wanted) ?? to)
    return { deliveries: pending.applyTo(stored.filter(({ b }) => from <= b && b <= to), from, to), to }
  }

  /** Gives each shared delivery its message. A delivery whose message is damaged is lost. */
  private *withMessages(deliveries: ReadonlyArray<Delivery>): Step<Wait, ReadonlyArray<Delivery>> {
    const lacks = ({ message, record }: Delivery) => message === undefined && isShared(record)
    const numbers = deliveries.filter(lacks).map(({ record }) => messageNumberOf(record))
    if (numbers.length === 0) return deliveries
    const messages = yield* this.readMessages(numbers)
    return deliveries.flatMap((delivery) => {
      if (!lacks(delivery)) return delivery
      const { exchange, record } = delivery
      const message = messages.get(messageNumberOf(record))
      if (message !== undefined) return { record, exchange, message }
      this.onDamage({ table: "delivery", key: [record.a, record.b], bytes: record.bytes })
      this.tail.queueOf(record.a).finish(record.b, record.b)
      return []
    })
  }

  private lose(session: number, from: number, to: number, bytes: Uint8Array): void {
    if (this.pending(session).hasFinished(from, to)) return
    this.onDamage({ table: "delivery", key: [session, from === to ? from : `${from}-${to}`], bytes })
    if (from <= to) this.tail.queueOf(session).finishStored(from, to)
    this.tail.frees = true
  }

  private pending(session: number): PendingQueue {
    return this.tail.queues.get(session) ?? unchanged
  }

  private withoutTail(): Queues<Wait> {
    return new Queues(this.tables, new Tail(this.tail.highest), () => {})
  }
}

export const addTo = (sums: { -readonly [Field in keyof QueueSums]: number }, record: LogRecord): void => {
  sums.last = record.b
  sums.deliveries++
  sums.owedBytes += owedBytesOf(record)
  if (!isShared(record)) sums.inline++
}

/** Counts a delivery as `by` users of its message, if that is shared. */
export const countUser = (users: Map<number, number>, record: LogRecord, by: number): void => {
  if (!isShared(record)) return
  const message = messageNumberOf(record)
  users.set(message, (users.get(message) ?? 0) + by)
}
