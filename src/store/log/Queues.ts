// Reads the queues of sessions: the chunks of the tables with the changes of the tail. Part of the LogStore. A damaged
// delivery is never returned. It is reported once and counts as finished, so the next checkpoint removes it.
import { increment, sumOf } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { deliveryPageBytes, type PageWanted } from "../Engine.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { recordsIn } from "./checksums.ts"
import { isShared, messageNumberOf, pendingBytesOf } from "./deliveryRecords.ts"
import type { LogRecord } from "./LogRecord.ts"
import { type LoggedDelivery, PendingQueue } from "./PendingQueue.ts"
import { type ChunkHead, lastSequence, type OnDamage, type QueueSums, type QueueTables, type Step } from "./Tables.ts"
import { Tail } from "./Tail.ts"

/** One query returns at most this many heads of a session. */
export const headsAtOnce = 256
const deliveriesAtOnce = 4_096

const unchanged = new PendingQueue()

/** All deliveries of a queue from some sequence up to `to`. */
interface Part {
  readonly deliveries: ReadonlyArray<LoggedDelivery>
  readonly to: number
}

/** The chunks that a part needs. They cover the queue up to `to`. */
interface Choice {
  readonly wanted: PageWanted
  readonly heads: ReadonlyArray<ChunkHead>
  readonly bytes: number
  readonly to: number
}

interface Page {
  readonly deliveries: ReadonlyArray<LoggedDelivery>
  readonly more: boolean
  readonly bytes: number
}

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
   * Returns pages for PageReader.ts. Each has a flag that more may follow and a count. Each delivery has its new
   * exchange, the record of its shared message and its own record. A page is empty only at the end of its queue.
   */
  *readPages(wanted: ReadonlyArray<PageWanted>): Step<Wait, Uint8Array<ArrayBuffer>> {
    const parts = yield* this.readParts(wanted)
    const messages = new Map<number, LogRecord>()
    const pages: Array<Page> = []
    let bytes = 0
    for (const [index, one] of wanted.entries()) {
      const first = parts[index]
      if (first === undefined || bytes >= deliveryPageBytes) break
      const page = yield* this.fillPage(one, first, messages)
      pages.push(page)
      bytes += page.bytes
    }
    return encodePages(pages)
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

  /** Passes the deliveries of a session to `take`, some at a time. */
  *walk(
    session: number,
    take: (deliveries: ReadonlyArray<LoggedDelivery>) => Step<Wait> | undefined,
    range = { from: 0, to: lastSequence }
  ): Step<Wait> {
    for (let { from } = range; from <= range.to;) {
      const { deliveries, to } = yield* this.readPart(session, from, Math.min(deliveriesAtOnce, range.to - from + 1))
      yield* take(to <= range.to ? deliveries : deliveries.filter(({ record }) => record.b <= range.to)) ?? []
      from = to + 1
    }
  }

  /** Reads only the parts of a queue that the tail changes. `by` is -1 for the deliveries before, and 1 for those after. */
  private *walkChanges(session: number, take: (record: LogRecord, by: number) => void): Step<Wait> {
    const pending = this.pending(session)
    const each = (by: number) => (deliveries: ReadonlyArray<LoggedDelivery>) =>
      void deliveries.forEach(({ record }) => take(record, by))
    for (let range = pending.nextChanges(0); range !== undefined; range = pending.nextChanges(range.to + 1)) {
      yield* this.walk(session, each(1), range)
      yield* this.withoutTail().walk(session, each(-1), range)
    }
  }

  /** Undefined if the last delivery has ended. Only a walk through the whole queue finds the one before. */
  private *changeSums(stored: QueueSums): Step<Wait, QueueSums | undefined> {
    const sums = { ...stored }
    if (this.pending(stored.session).hasFinished(stored.last, stored.last)) return undefined
    yield* this.walkChanges(stored.session, (record, by) => {
      sums.last = Math.max(sums.last, record.b)
      sums.deliveries += by
      sums.pendingBytes += by * pendingBytesOf(record)
      if (!isShared(record)) sums.inline += by
    })
    return sums
  }

  /** `sessions` are ascending. A queue with changes in the tail has to be read for this, a long one only in parts. */
  *readSums(sessions: ReadonlyArray<number>): Step<Wait, ReadonlyMap<number, QueueSums>> {
    const stored = yield* this.tables.readSums(sessions[0] ?? 0, sessions.at(-1) ?? 0)
    const sums = new Map(stored.map((one) => [one.session, one]))
    for (const session of sessions) {
      if (!this.tail.queues.has(session)) continue
      const before = sums.get(session)
      const changed = before !== undefined && before.deliveries > deliveriesAtOnce
        ? yield* this.changeSums(before)
        : undefined
      if (changed !== undefined) {
        sums.set(session, changed)
        continue
      }
      const sum = { session, last: 0, deliveries: 0, inline: 0, pendingBytes: 0 }
      yield* this.walk(session, (deliveries) => void deliveries.forEach(({ record }) => addTo(sum, record)))
      sums.set(session, sum)
    }
    return sums
  }

  /** The number of shared messages that deliveries refer to. */
  *countSharedMessages(): Step<Wait, number> {
    const change = new Map<number, number>()
    for (const session of [...this.tail.queues.keys()]) {
      yield* this.walkChanges(session, (record, by) => countUser(change, record, by))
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
    const damaged: Array<readonly [bytes: Uint8Array, index: number]> = []
    const records = recordsIn(body, (bytes, index) => damaged.push([bytes, index]))
    // A damaged pointer of the database may lead to intact records of another chunk.
    if (records.some(({ a, b }, index) => a !== session || b > last || b <= (records[index - 1]?.b ?? first - 1))) {
      this.lose(session, first, last, body)
      return []
    }
    for (const [bytes, index] of damaged) {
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

  /** `messages` has the shared messages that other pages of the same request have needed. */
  private *fillPage({ limit, session }: PageWanted, first: Part, messages: Map<number, LogRecord>): Step<Wait, Page> {
    const chosen: Array<LoggedDelivery> = []
    let bytes = 0
    for (let { deliveries, to } = first;;) {
      const taken: Array<LoggedDelivery> = []
      for (const delivery of deliveries) {
        if (chosen.length + taken.length === limit || bytes >= deliveryPageBytes) break
        bytes += pendingBytesOf(delivery.record)
        taken.push(delivery)
      }
      const from = (taken.length < deliveries.length ? taken.at(-1)?.record.b ?? to : to) + 1
      for (const delivery of yield* this.withMessages(taken, messages)) chosen.push(delivery)
      if (chosen.length === 0) bytes = 0
      const more = from <= lastSequence
      if (!more || chosen.length >= limit || bytes >= deliveryPageBytes) return { deliveries: chosen, more, bytes }
      ;({ deliveries, to } = yield* this.readPart(session, from, limit - chosen.length))
    }
  }

  private *readPart(session: number, from: number, limit: number): Step<Wait, Part> {
    const [part] = yield* this.readParts([{ session, after: from - 1, limit }])
    invariant(part !== undefined, "the first part is always read")
    return part
  }

  /** Reads about `limit` deliveries of each queue with two queries. It leaves the last queues out if they are large. */
  private *readParts(wanted: ReadonlyArray<PageWanted>): Step<Wait, ReadonlyArray<Part>> {
    const maxHeads = Math.min(headsAtOnce, Math.max(...wanted.map(({ limit }) => limit)) + 1)
    const ranges = wanted.map(({ after, session }) => ({ session, from: after + 1, to: lastSequence }))
    const found = yield* this.tables.readHeads(ranges, maxHeads)
    const choices: Array<Choice> = []
    let bytes = 0
    for (const [index, one] of wanted.entries()) {
      if (bytes >= deliveryPageBytes) break
      const choice = this.chooseChunks(one, found[index] ?? [], maxHeads)
      choices.push(choice)
      bytes += choice.bytes
    }
    const heads = choices.flatMap(({ heads }) => heads)
    const bodies = (heads.length === 0 ? [] : yield* this.tables.readChunks(heads)).values()
    return choices.map(({ heads, to: end, wanted: { after, limit, session } }) => {
      const stored = heads.flatMap((head) => this.recordsOf(head, bodies.next().value ?? new Uint8Array(0)))
      // Batches may have come in the meantime, so the tail is asked only now.
      const pending = this.pending(session)
      let added = 0
      const to = Math.min(end, pending.eachAdded(after + 1, () => ++added < limit) ?? end)
      return { deliveries: pending.applyTo(stored.filter(({ b }) => after < b && b <= to), after + 1, to), to }
    })
  }

  private chooseChunks(wanted: PageWanted, found: ReadonlyArray<ChunkHead>, maxHeads: number): Choice {
    const { after, limit, session } = wanted
    const heads: Array<ChunkHead> = []
    let [count, bytes] = [0, 0]
    for (const head of found) {
      if (head.last <= after || this.pending(session).hasFinished(head.first, head.last)) continue
      if (count >= limit || bytes >= deliveryPageBytes) return { wanted, heads, bytes, to: head.first - 1 }
      heads.push(head)
      count += head.first <= after ? 1 : head.deliveries
      bytes += head.size
    }
    return { wanted, heads, bytes, to: found.length < maxHeads ? lastSequence : found.at(-1)?.last ?? lastSequence }
  }

  /** Gives each shared delivery its message. A delivery whose message is damaged is lost. */
  private *withMessages(
    deliveries: ReadonlyArray<LoggedDelivery>,
    messages: Map<number, LogRecord>
  ): Step<Wait, ReadonlyArray<LoggedDelivery>> {
    const lacks = ({ message, record }: LoggedDelivery) => message === undefined && isShared(record)
    const numbers = deliveries.filter(lacks).map(({ record }) => messageNumberOf(record))
    if (numbers.length === 0) return deliveries
    const unread = numbers.filter((number) => !messages.has(number))
    for (const [number, message] of yield* this.readMessages(unread)) messages.set(number, message)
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

const encodePages = (pages: ReadonlyArray<Page>): Uint8Array<ArrayBuffer> => {
  const sizeOf = ({ deliveries }: Page) =>
    16 + sumOf(deliveries, ({ message, record }) => 3 + record.size + (message?.size ?? 0))
  const out = new RecordWriter(sumOf(pages, sizeOf))
  for (const { deliveries, more } of pages) {
    out.uint8(more ? 1 : 0)
    out.uint32(deliveries.length)
    for (const { exchange, message, record } of deliveries) {
      out.varint(exchange + 1)
      if (message !== undefined) out.raw(message.bytes)
      out.raw(record.bytes)
    }
  }
  return out.written()
}

export const addTo = (sums: { -readonly [Field in keyof QueueSums]: number }, record: LogRecord): void => {
  sums.last = record.b
  sums.deliveries++
  sums.pendingBytes += pendingBytesOf(record)
  if (!isShared(record)) sums.inline++
}

/** Counts a delivery as `by` users of its message, if that is shared. */
export const countUser = (users: Map<number, number>, record: LogRecord, by: number): void => {
  if (isShared(record)) increment(users, messageNumberOf(record), by)
}
