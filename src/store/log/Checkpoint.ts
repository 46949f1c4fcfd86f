// A checkpoint moves the changes of the tail into the tables, and then deletes the rows of the log that had them. It
// runs in steps between the commits. Each step is one transaction. Part of the LogStore.
// Invariants: the tail forgets a change only after the tables have it. A step that is done twice changes nothing the
// second time, because it counts the users of messages by what it really adds and removes.
import { sumOf } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { seal } from "./checksums.ts"
import { isShared, messageNumberOf, pendingBytesOf, withExchange } from "./deliveryRecords.ts"
import type { LogLimits } from "./limits.ts"
import type { LogRecord } from "./LogRecord.ts"
import type { LoggedDelivery, PendingQueue } from "./PendingQueue.ts"
import { addTo, countUser, headsAtOnce, type Queues } from "./Queues.ts"
import {
  type CheckpointTables,
  type Chunk,
  type ChunkHead,
  lastSequence,
  noWrites,
  type QueueRange,
  type QueueSums,
  ready,
  type Step,
  type Writes
} from "./Tables.ts"
import { PendingSession, type Tail } from "./Tail.ts"

/** The work for one row of a table counts like this many bytes. */
const rowWork = 512

interface PendingRows<Key> {
  get(key: Key): LogRecord | PendingSession | undefined
  delete(key: Key): void
}

/** The keys of one table that had changes when the checkpoint began. */
class DirtyRows<Key> {
  private readonly pending: PendingRows<Key>
  private readonly keys: ReadonlyArray<Key>
  private done = 0
  private taken = 0

  constructor(pending: PendingRows<Key>, keys: ReadonlyArray<Key>) {
    this.pending = pending
    this.keys = keys
  }

  get isDone(): boolean {
    return this.done === this.keys.length
  }

  /** Adds the next records, and returns the work that is left. */
  take(records: Array<LogRecord>, work: number): number {
    let left = work
    const add = (record: LogRecord | undefined): void => {
      if (record === undefined) return
      records.push(record)
      left -= rowWork + record.size
    }
    this.taken = this.done
    for (let key = this.keys[this.taken]; key !== undefined && left > 0; key = this.keys[++this.taken]) {
      const value = this.pending.get(key)
      if (!(value instanceof PendingSession)) add(value)
      else [value.end, value.row, ...value.subscriptions.values(), ...value.awaitingPubrel.values()].forEach(add)
    }
    return left
  }

  written(): void {
    for (const key of this.keys.slice(this.done, this.taken)) this.pending.delete(key)
    this.done = this.taken
  }
}

/** A queue that had changes when the checkpoint began. Those below `from` are done, those above `until` newer. */
interface DirtyQueue {
  readonly session: number
  readonly pending: PendingQueue
  readonly until: number
  from: number
}

/** The part of a queue that one step rewrites. */
interface Pass extends QueueRange {
  readonly queue: DirtyQueue
  readonly heads: ReadonlyArray<ChunkHead>
}

export class Checkpoint<Wait> {
  private readonly tables: CheckpointTables<Wait>
  private readonly queues: Queues<Wait>
  private readonly tail: Tail
  private readonly limits: LogLimits
  private readonly through: number
  private readonly rows: ReadonlyArray<DirtyRows<number> | DirtyRows<string>>
  /** Descending by session, because a step takes them from the end. */
  private readonly waiting: Array<DirtyQueue>
  /** The shared messages that this checkpoint has written. Their size is no work for further deliveries. */
  private readonly writtenMessages = new Set<number>()
  /** Set if this checkpoint has removed damaged deliveries of shared messages. */
  private recount: Recount<Wait> | undefined

  /**
   * `through` is the last row of the log that the tail has. `queues` gives the shared messages that neither the tail
   * nor `tables` have, which happens only in a migration.
   */
  constructor(tables: CheckpointTables<Wait>, queues: Queues<Wait>, tail: Tail, limits: LogLimits, through: number) {
    this.tables = tables
    this.queues = queues
    this.tail = tail
    this.limits = limits
    this.through = through
    this.rows = [
      new DirtyRows(tail.sessions, [...tail.sessions.keys()].sort((one, other) => one - other)),
      ...[tail.retained, ...tail.records.values()].map((pending) => new DirtyRows(pending, pending.keys()))
    ]
    this.waiting = Array.from(
      tail.queues,
      ([session, pending]) => ({ session, pending, until: pending.highest, from: 0 })
    )
      .sort((one, other) => other.session - one.session)
    tail.frees = false
    for (const { pending } of this.waiting) pending.beginCheckpoint()
  }

  /** Writes about `work` bytes. Returns true when the checkpoint is finished. */
  *step(work: number): Step<Wait, boolean> {
    if (this.recount !== undefined && this.waiting.length === 0) {
      if (yield* this.recount.step()) this.recount = undefined
      return false
    }
    const records: Array<LogRecord> = []
    const rows = this.rows.filter(({ isDone }) => !isDone)
    const left = rows.reduce((rest, table) => table.take(records, rest), work)
    const passes = left > 0 ? yield* this.choosePasses(left) : []
    const isLast = left > 0 && passes.length === 0 && this.recount === undefined
    const queues = yield* this.rewrite(passes)
    yield* this.tables.write({
      rows: [...Map.groupBy(records, ({ operation }) => operation)].sort(([one], [other]) => one - other),
      ...queues,
      checkpointed: isLast ? { through: this.through, highest: this.tail.highest } : undefined
    })
    for (const table of rows) table.written()
    for (const { message } of [...queues.addedMessages, ...queues.changedMessages]) this.writtenMessages.add(message)
    for (const { from, queue, session, to } of passes) {
      queue.pending.forget(from, to)
      queue.from = to + 1
      if (queue.pending.isEmpty) this.tail.queues.delete(session)
    }
    return isLast
  }

  private *choosePasses(work: number): Step<Wait, ReadonlyArray<Pass>> {
    const ranges = this.chooseRanges(work)
    const found = ranges.length === 0 ? [] : yield* this.tables.queues.readHeads(ranges, headsAtOnce)
    const passes: Array<Pass> = []
    let left = work
    for (const [index, range] of ranges.entries()) {
      if (left <= 0) break
      const all = found[index] ?? []
      let to = all.length < headsAtOnce ? range.to : Math.min(range.to, all.at(-1)?.last ?? range.to)
      const heads: Array<ChunkHead> = []
      for (const head of all) {
        if (head.last < range.from && head.size >= this.limits.smallChunkBytes) continue
        heads.push(head)
        if (head.last < range.from) continue
        left -= isDroppedUnread(range.queue.pending, head)
          ? rowWork
          : head.size + (head.deliveries - head.inline) * rowWork
        if (left > 0) continue
        to = Math.min(to, head.last)
        break
      }
      passes.push({ ...range, to, heads })
    }
    return passes
  }

  /** Chooses one range from each of the next queues, until their new deliveries make enough work. */
  private chooseRanges(work: number): ReadonlyArray<Omit<Pass, "heads">> {
    const ranges: Array<Omit<Pass, "heads">> = []
    const messages = new Set<number>()
    let left = work
    while (left > 0) {
      const queue = this.waiting.pop()
      if (queue === undefined) break
      const changes = queue.from > queue.until ? undefined : queue.pending.nextChanges(queue.from)
      if (changes === undefined || changes.from > queue.until) continue
      const to = Math.min(changes.to, queue.until)
      left -= rowWork
      const last = queue.pending.eachAdded(changes.from, ({ record }) => {
        if (record.b > to) return false
        left -= record.size
        const message = isShared(record) ? messageNumberOf(record) : undefined
        if (message !== undefined && messages.size < messages.add(message).size) {
          left -= rowWork + (this.writtenMessages.has(message) ? 0 : pendingBytesOf(record))
        }
        return left > 0
      })
      ranges.push({ queue, session: queue.session, from: changes.from, to: Math.min(to, last ?? to) })
    }
    // A queue leaves the list when it has no changes left.
    for (const { queue } of ranges.toReversed()) this.waiting.push(queue)
    return ranges
  }

  private *rewrite(passes: ReadonlyArray<Pass>): Step<Wait, Omit<Writes, "rows">> {
    const isRead = ({ from, queue, to }: Pass, head: ChunkHead) =>
      head.first < from || head.last > to || !isDroppedUnread(queue.pending, head)
    const toRead = passes.flatMap((pass) => pass.heads.filter((head) => isRead(pass, head)))
    const read = toRead.length === 0 ? [] : yield* this.tables.queues.readChunks(toRead)
    const bodies = new Map(toRead.map((head, index) => [head, read[index]]))

    const removedChunks: Array<ChunkHead> = []
    const addedChunks: Array<Chunk> = []
    const users = new Map<number, number>()
    const messages = new Map<number, LogRecord>()
    for (const { from, heads, queue, session, to } of passes) {
      const stored = heads.flatMap((head) => this.queues.recordsOf(head, bodies.get(head) ?? new Uint8Array(0)))
      const deliveries = queue.pending.applyTo(stored, from, to)
      const isSame = deliveries.length === sumOf(heads, (head) => head.deliveries) &&
        deliveries.every(({ exchange, record }, index) => record === stored[index] && exchange < 0)
      if (isSame) continue
      removedChunks.push(...heads)
      const shared = sumOf(heads, ({ deliveries, inline }) => deliveries - inline)
      if (shared > 0 && stored.filter(isShared).length < shared) this.recount ??= new Recount(this.tables, this.queues)
      for (const record of stored) countUser(users, record, -1)
      for (const { message, record } of deliveries) {
        countUser(users, record, 1)
        if (message !== undefined) messages.set(message.a, message)
      }
      addedChunks.push(...chunksOf(session, deliveries, this.chunkBytesFor(heads, stored, deliveries)))
    }
    return { removedChunks, addedChunks, ...yield* this.changeMessages(users, messages) }
  }

  /**
   * A queue that has lost a little at its front will do so again. So the rest of its first chunk is split into pieces
   * of that size. Otherwise each checkpoint would rewrite all of it.
   */
  private chunkBytesFor(
    heads: ReadonlyArray<ChunkHead>,
    stored: ReadonlyArray<LogRecord>,
    left: ReadonlyArray<LoggedDelivery>
  ): number {
    const { chunkBytes, smallChunkBytes } = this.limits
    const isTrimmed = left.length < stored.length && left[0]?.record === stored.at(-left.length)
    if (!isTrimmed) return chunkBytes
    const trimmedBytes = sumOf(heads, ({ size }) => size) - sumOf(left, ({ record }) => record.size)
    return Math.min(chunkBytes, Math.max(smallChunkBytes, trimmedBytes))
  }

  /** A shared message gets its row with its first user in a chunk, and loses it with the last one. */
  private *changeMessages(change: ReadonlyMap<number, number>, inLog: ReadonlyMap<number, LogRecord>) {
    const numbers = [...change.keys()].filter((message) => change.get(message) !== 0).sort((one, other) => one - other)
    const before = numbers.length === 0 ? new Map<number, number>() : yield* this.tables.queues.readUsers(numbers)
    const all = numbers.map((message) => ({ message, users: (before.get(message) ?? 0) + (change.get(message) ?? 0) }))
    const added = all.filter(({ message, users }) => users > 0 && !before.has(message))
    const migrated = yield* this.queues.readMessages(
      added.map(({ message }) => message).filter((one) => !inLog.has(one))
    )
    return {
      // A message may be missing after damage. Its deliveries are reported when they are read.
      addedMessages: added.flatMap(({ message, users }) => {
        const record = inLog.get(message) ?? migrated.get(message)
        return record === undefined ? [] : { message, users, record }
      }),
      changedMessages: all.filter(({ message, users }) => users > 0 && before.has(message)),
      removedMessages: all.filter(({ users }) => users <= 0).map(({ message }) => message)
    }
  }
}

/** A finished chunk has to be read only if it refers to shared messages. */
const isDroppedUnread = (pending: PendingQueue, { deliveries, first, inline, last }: ChunkHead): boolean =>
  inline === deliveries && pending.hasFinished(first, last)

const chunksOf = (
  session: number,
  deliveries: ReadonlyArray<LoggedDelivery>,
  chunkBytes: number
): ReadonlyArray<Chunk> => {
  const chunks: Array<Chunk> = []
  const to = new RecordWriter(sumOf(deliveries, ({ record }) => record.size + 4))
  let start = 0
  let head = { session, first: 0, last: -1, deliveries: 0, inline: 0, pendingBytes: 0 }
  for (const [index, { exchange, record }] of deliveries.entries()) {
    invariant(record.b > head.last, "the deliveries of a session are in the order of their sequences")
    if (head.deliveries === 0) head.first = record.b
    addTo(head, record)
    to.raw(exchange < 0 ? record.bytes : seal(withExchange(record, exchange)))
    if (to.length - start < chunkBytes && index < deliveries.length - 1) continue
    chunks.push({ ...head, size: to.length - start, body: to.written().subarray(start) })
    start = to.length
    head = { ...head, deliveries: 0, inline: 0, pendingBytes: 0 }
  }
  return chunks
}

const chunksAtOnce = 32
const messagesAtOnce = 4_096

/** A queue with shared deliveries, and the sequence from which it is not counted yet. */
interface Uncounted {
  readonly session: number
  from: number
}

/**
 * Counts the users of all shared messages again, after the last chunk of a checkpoint. A damaged delivery does not tell
 * which message it used, so that message would stay for ever. A step that fails can be done again.
 */
class Recount<Wait> {
  private readonly tables: CheckpointTables<Wait>
  private readonly queues: Queues<Wait>
  private readonly users = new Map<number, number>()
  private uncounted: Array<Uncounted> | undefined
  private correctedUpTo = 0

  constructor(tables: CheckpointTables<Wait>, queues: Queues<Wait>) {
    this.tables = tables
    this.queues = queues
  }

  /** Ends with one write, as each checkpoint step does. Returns true when all messages have the right number. */
  *step(): Step<Wait, boolean> {
    const { queues } = this.tables
    this.uncounted ??= (yield* queues.readSums(0, lastSequence))
      .filter(hasShared).map(({ session }) => ({ session, from: 0 }))
    const isCounted = yield* this.countSome(this.uncounted)
    const stored = isCounted ? yield* queues.listUsers?.(this.correctedUpTo, messagesAtOnce) ?? ready([]) : []
    const wrong = stored.flatMap(({ message, users }) => {
      const counted = this.users.get(message) ?? 0
      return counted === users ? [] : { message, users: counted }
    })
    yield* this.tables.write({
      ...noWrites,
      changedMessages: wrong.filter(({ users }) => users > 0),
      removedMessages: wrong.filter(({ users }) => users === 0).map(({ message }) => message)
    })
    this.correctedUpTo = stored.at(-1)?.message ?? this.correctedUpTo
    return isCounted && stored.length === 0
  }

  /** Returns true when no queue is left. */
  private *countSome(uncounted: Array<Uncounted>): Step<Wait, boolean> {
    for (let chunks = 0; chunks < chunksAtOnce;) {
      const queue = uncounted.at(-1)
      if (queue === undefined) return true
      const heads = yield* this.count(queue)
      const last = heads.at(-1)?.last
      if (last === undefined) uncounted.pop()
      else queue.from = last + 1
      chunks += heads.length
    }
    return false
  }

  /** Counts the next chunks of a queue, and returns their heads. */
  private *count({ from, session }: Uncounted): Step<Wait, ReadonlyArray<ChunkHead>> {
    const [found = []] = yield* this.tables.queues.readHeads([{ session, from, to: lastSequence }], chunksAtOnce)
    const heads = found.filter(({ first }) => first >= from)
    const shared = heads.filter(hasShared)
    const bodies = shared.length === 0 ? [] : yield* this.tables.queues.readChunks(shared)
    for (const [index, head] of shared.entries()) {
      const records = this.queues.recordsOf(head, bodies[index] ?? new Uint8Array(0))
      for (const record of records) countUser(this.users, record, 1)
    }
    return heads
  }
}

const hasShared = ({ deliveries, inline }: QueueSums): boolean => deliveries > inline
