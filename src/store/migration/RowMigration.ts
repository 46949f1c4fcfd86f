// Rewrites the rows of format 3 in format 4, for SQLite and PostgreSQL alike. It runs in steps between the commits, so a
// node of a cluster serves its clients meanwhile. It writes only the rows that differ in the two formats.
// Invariants: each step is one transaction, and changes the meaning of no row. So a step may fail or be repeated, and
// after a crash the migration begins anew. New batches have format 4 before the first step.
import { sumOf } from "../../base/std/collections.ts"
import { type Changes, growingChanges, noChanges } from "../Engine.ts"
import { intactRecords, recordsIn, seal } from "../log/checksums.ts"
import { deliveryIn, isShared, messageIn, writeDeliveryRecord, writeMessageRecord } from "../log/deliveryRecords.ts"
import type { LogStore } from "../log/LogStore.ts"
import { tableRows } from "../log/packBatch.ts"
import {
  type Chunk,
  type ChunkHead,
  type KeyedRow,
  lastSequence,
  noWrites,
  type QueueRange,
  type QueueSums,
  ready,
  type Step,
  type Tables,
  type Writes
} from "../log/Tables.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { readMessage, readRecord } from "../records/rows.ts"
import {
  currentMessage,
  digestIn,
  isFormerPubrel,
  isFormerSession,
  isFormerSubscription,
  readFormerSession,
  readFormerSubscription
} from "./format3/rows.ts"
import { currentRecord, migratedKinds } from "./records/currentRecord.ts"

export interface MigrationProgress {
  readonly isDone: boolean
  /** The bytes of all rows that were read so far. */
  readonly readBytes: number
}

/** One step of a pass through a table. The pass goes on with `next`, after `writes` are committed. */
interface Converted<Wait> {
  readonly writes: Partial<Writes>
  readonly readBytes: number
  readonly next: Pass<Wait> | undefined
}

type Pass<Wait> = (tables: Tables<Wait>, maxBytes: number) => Step<Wait, Converted<Wait>>

const sessionsAtOnce = 1_000
const namedAtOnce = 64
const queuesAtOnce = 256
const deliveriesAtOnce = 4_096
const headsAtOnce = 64
const messagesAtOnce = 256

export class RowMigration<Wait> {
  private readonly tables: Tables<Wait>
  private readonly store: LogStore<Wait>
  /** A checkpoint that is running may leave rows of format 3 in the log. The next one moves all of them. */
  private checkpointsLeft = 2
  private readonly passes: Array<Pass<Wait>> = [
    sessions(0),
    retained(""),
    ...migratedKinds.map((kind) => records<Wait>(kind, "")),
    queues(0, []),
    sharedMessages(0)
  ]
  private readBytes = 0

  constructor(tables: Tables<Wait>, store: LogStore<Wait>) {
    this.tables = tables
    this.store = store
  }

  /** Reads about `maxBytes`, and ends with one write, as each step of a checkpoint does. */
  *step(maxBytes: number): Step<Wait, MigrationProgress> {
    const { passes, store } = this
    const [pass] = passes
    if (this.checkpointsLeft > 0) {
      if (yield* store.checkpointStep(maxBytes)) this.checkpointsLeft--
    } else if (pass === undefined) yield* store.write()
    else {
      const { next, readBytes, writes } = yield* pass(this.tables, maxBytes)
      yield* store.write({ ...noWrites, ...writes })
      passes.splice(0, 1, ...next === undefined ? [] : [next])
      this.readBytes += readBytes
    }
    return { isDone: passes.length === 0, readBytes: this.readBytes }
  }
}

const bytesOf = (rows: ReadonlyArray<KeyedRow<unknown>>): number => sumOf(rows, ({ body }) => body.length)

const sessions = <Wait>(after: number): Pass<Wait> =>
  function* (tables) {
    const rows = yield* tables.readSessions(after, sessionsAtOnce)
    const last = rows.at(-1)?.key
    if (last === undefined) return { writes: {}, readBytes: 0, next: undefined }
    const { awaitingPubrel, subscriptions } = yield* tables.readSessionRows(after + 1, last)
    const changes = growingChanges()
    for (const { body, key } of rows) {
      const from = new RecordReader(body)
      if (isFormerSession(from)) changes.sessions.push(readFormerSession(from, key))
    }
    for (const { body, session } of subscriptions) {
      const from = new RecordReader(body)
      if (isFormerSubscription(from, body.length)) changes.subscriptions.push(readFormerSubscription(from, session))
    }
    for (const { body, key, session } of awaitingPubrel) {
      const from = new RecordReader(body)
      if (!isFormerPubrel(from, body.length)) continue
      changes.awaitingPubrel.push({ session, packetIdentifier: key, digest: digestIn(from.float64()) })
    }
    const readBytes = bytesOf(rows) + bytesOf(subscriptions) + bytesOf(awaitingPubrel)
    return { writes: { rows: tableRows(changes) }, readBytes, next: sessions(last) }
  }

/** These rows may be large, so the pages begin with one row and grow. `last` is undefined at the end of the table. */
function* readNamed<Wait>(
  read: (after: string, limit: number) => Step<Wait, ReadonlyArray<KeyedRow<string>>>,
  after: string,
  maxBytes: number
) {
  const rows: Array<KeyedRow<string>> = []
  let last: string | undefined = after
  let readBytes = 0
  while (last !== undefined && readBytes < maxBytes / 4) {
    const page: ReadonlyArray<KeyedRow<string>> = yield* read(last, Math.min(rows.length + 1, namedAtOnce))
    rows.push(...page)
    readBytes += bytesOf(page)
    last = page.at(-1)?.key
  }
  return { rows, last, readBytes }
}

const retained = <Wait>(after: string): Pass<Wait> =>
  function* (tables, maxBytes) {
    const { last, readBytes, rows } = yield* readNamed(tables.readRetained.bind(tables), after, maxBytes)
    const changed = rows.flatMap(({ body }) => {
      const from = new RecordReader(body)
      const [topic, former] = [from.text(), readMessage(from, Infinity)]
      const message = currentMessage(former)
      return message === former ? [] : { topic, message }
    })
    const writes = { rows: tableRows({ ...noChanges, retained: changed }) }
    return { writes, readBytes, next: last === undefined ? undefined : retained(last) }
  }

const records = <Wait>(kind: string, after: string): Pass<Wait> =>
  function* (tables, maxBytes) {
    const read = (key: string, limit: number) => tables.readRecords(kind, key, limit)
    const { last, readBytes, rows } = yield* readNamed(read, after, maxBytes)
    const changed: Changes["records"] = rows.flatMap(({ body }) => {
      const former = readRecord(new RecordReader(body))
      const row = currentRecord(former)
      return row === former ? [] : row ?? { ...former, value: null }
    })
    const writes = { rows: tableRows({ ...noChanges, records: changed }) }
    return { writes, readBytes, next: last === undefined ? undefined : records(kind, last) }
  }

type WaitingQueue = QueueRange & Pick<QueueSums, "deliveries">

/** Returns the first items, up to the one with which their sizes reach `limit`. */
const upTo = <Item>(limit: number, items: ReadonlyArray<Item>, sizeOf: (item: Item) => number): ReadonlyArray<Item> => {
  let sum = 0
  const last = items.findIndex((item) => (sum += sizeOf(item)) >= limit)
  return last < 0 ? items : items.slice(0, last + 1)
}

/** `waiting` has the rest of the queues of the sessions up to `after`. */
const queues = <Wait>(after: number, waiting: ReadonlyArray<WaitingQueue>): Pass<Wait> =>
  function* (tables, maxBytes) {
    if (waiting.length === 0) {
      const last = (yield* tables.readSessions(after, queuesAtOnce)).at(-1)?.key
      if (last === undefined) return { writes: {}, readBytes: 0, next: undefined }
      const sums = yield* tables.queues.readSums(after + 1, last)
      const ranges = sums.map(({ deliveries, session }) => ({ session, deliveries, from: 0, to: lastSequence }))
      return { writes: {}, readBytes: 0, next: queues(last, ranges) }
    }
    // A long queue fills the step alone, so the heads of the others would be read in vain.
    const due = upTo(deliveriesAtOnce, waiting, ({ deliveries }) => deliveries)
    const { heads, readBytes, rest } = chooseChunks(due, yield* tables.queues.readHeads(due, headsAtOnce), maxBytes)
    const bodies = heads.length === 0 ? [] : yield* tables.queues.readChunks(heads)
    const changed = heads.flatMap((head, index) => currentChunk(head, bodies[index] ?? new Uint8Array(0)) ?? [])
    const next = queues<Wait>(after, [...rest, ...waiting.slice(due.length)])
    return { writes: { removedChunks: changed, addedChunks: changed }, readBytes, next }
  }

const chooseChunks = (
  ranges: ReadonlyArray<WaitingQueue>,
  found: ReadonlyArray<ReadonlyArray<ChunkHead>>,
  maxBytes: number
) => {
  const heads: Array<ChunkHead> = []
  const rest: Array<WaitingQueue> = []
  let readBytes = 0
  for (const [index, range] of ranges.entries()) {
    const all = found[index] ?? []
    let { from } = range
    for (const head of all) {
      if (head.last < from || readBytes >= maxBytes) continue
      heads.push(head)
      readBytes += head.size
      from = head.last + 1
    }
    if (all.length === headsAtOnce || from <= (all.at(-1)?.last ?? -1)) rest.push({ ...range, from })
  }
  return { heads, rest, readBytes }
}

/** Undefined if nothing changes. Damaged bytes keep their place, so the first read of them reports the loss. */
const currentChunk = (head: ChunkHead, body: Uint8Array): Chunk | undefined => {
  let to: RecordWriter | undefined
  let [copiedUpTo, pendingBytes] = [0, head.pendingBytes]
  for (const record of recordsIn(body, () => {})) {
    if (isShared(record) || record.a !== head.session) continue
    const row = deliveryIn(record, undefined, -1, Infinity)
    const stored = currentMessage(row.stored)
    if (stored === row.stored) continue
    to ??= new RecordWriter(body.length + 256)
    to.raw(body.subarray(copiedUpTo, record.start))
    const start = to.length
    writeDeliveryRecord(to, row, stored)
    seal(to.written().subarray(start))
    copiedUpTo = record.end
    pendingBytes -= Buffer.byteLength(row.stored.publisher) - Buffer.byteLength(stored.publisher)
  }
  if (to === undefined) return undefined
  to.raw(body.subarray(copiedUpTo))
  return { ...head, pendingBytes, size: to.length, body: to.written() }
}

const sharedMessages = <Wait>(after: number): Pass<Wait> =>
  function* ({ queues }, maxBytes) {
    const listed = upTo(maxBytes, yield* queues.listUsers?.(after, messagesAtOnce) ?? ready([]), ({ size }) => size)
    const last = listed.at(-1)?.message
    if (last === undefined) return { writes: {}, readBytes: 0, next: undefined }
    const bodies = yield* queues.readMessages(listed.map(({ message }) => message))
    const addedMessages = listed.flatMap(({ message, users }) => {
      const [intact] = intactRecords(bodies.get(message) ?? new Uint8Array(0)) ?? []
      if (intact?.a !== message) return []
      const former = messageIn(intact, Infinity)
      const row = currentMessage(former)
      if (row === former) return []
      const to = new RecordWriter(intact.size + 64)
      writeMessageRecord(to, row)
      return recordsIn(seal(to.written())).map((record) => ({ message, users, record }))
    })
    return { writes: { addedMessages }, readBytes: sumOf(listed, ({ size }) => size), next: sharedMessages(last) }
  }
