// A store with a write-ahead log, for SQLite and PostgreSQL alike. A commit adds one row to the log. The Tail has the
// changes of the log in memory. When the log is long enough, a Checkpoint moves them into the tables in bulk and
// deletes the rows. SQLite's thread calls the methods one after the other. PostgreSQL's engine may read during a
// commit, but not during a checkpoint step.
// Invariant: the log never has much more than twice `tailBytes`. So memory and the replay at a start are bounded.
import { invariant } from "../../base/std/invariant.ts"
import { compareText } from "../../base/std/SortedMap.ts"
import type { PageWanted, StoredHighest, StoreStats } from "../Engine.ts"
import { lossKind } from "../Loss.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { Checkpoint } from "./Checkpoint.ts"
import { recordsIn, seal } from "./checksums.ts"
import { defaultLimits, type LogLimits } from "./limits.ts"
import { beginRecord, endRecord, type LogRecord, Operation } from "./LogRecord.ts"
import { type LossRecorder, lostInLog } from "./LossRecorder.ts"
import { recordKeyOf } from "./packBatch.ts"
import { Queues } from "./Queues.ts"
import { joinBodies, readNamedRows, readSessions, sessionPage } from "./readRows.ts"
import { type KeyedRow, lastSequence, type Step, type Tables, type Writes } from "./Tables.ts"
import { Tail } from "./Tail.ts"

/** Memory for a row of the log and for each of its records, beside their bytes. */
const rowMemory = 1024
const recordMemory = 128

const logRowsAtOnce = 16
const countedAtOnce = 1_000

/** A request to read. Its result is a page for PageReader.ts, or a plain value. */
export type Read =
  | { readonly _tag: "ReadSessions"; readonly after: number; readonly limit: number }
  | { readonly _tag: "ReadDeliveries"; readonly wanted: ReadonlyArray<PageWanted> }
  | { readonly _tag: "NextDelivery"; readonly session: number; readonly after: number }
  | { readonly _tag: "ReadRetained"; readonly after: string; readonly limit: number }
  | { readonly _tag: "ReadRecords"; readonly kind: string; readonly after: string; readonly limit: number }
  | { readonly _tag: "RecordKinds" }
  | { readonly _tag: "Stats" }

export type ReadResult = Uint8Array<ArrayBuffer> | number | ReadonlyArray<string> | StoreStats

/** A quiet store keeps this much in its log, in bytes. Each checkpoint rewrites the ends of all queues. */
const quietTailBytes = 2 * 1024 * 1024

export class LogStore<Wait> {
  readonly losses: LossRecorder
  /** The last row that `open` has replayed, unless it is damaged or lacks records. The next `append` forgets it. */
  replayed: Uint8Array | undefined
  private readonly tables: Tables<Wait>
  private readonly limits: LogLimits
  private readonly tail: Tail
  private readonly queues: Queues<Wait>
  private lastRow = 0
  /** The memory that the rows of the log take in the tail, and the records that went past the log meanwhile. */
  private logBytes = 0
  private lastBatchBytes = 0
  /** The last batch, until the tail has it. Its commit does not wait for that. */
  private appended: Uint8Array | undefined
  /** The running checkpoint, and the part of `logBytes` that it will delete. */
  private running: { readonly checkpoint: Checkpoint<Wait>; readonly logBytes: number } | undefined

  constructor(tables: Tables<Wait>, highest: StoredHighest, losses: LossRecorder, limits = defaultLimits) {
    this.losses = losses
    this.tables = tables
    this.limits = limits
    this.tail = new Tail(highest)
    this.queues = new Queues(tables.queues, this.tail, losses.onDamage)
  }

  /** Replays the log. It writes nothing. */
  static *open<Wait>(tables: Tables<Wait>, losses: LossRecorder, limits?: LogLimits): Step<Wait, LogStore<Wait>> {
    const store = new LogStore(tables, yield* tables.readHighest(), losses, limits)
    let isDamaged = false
    while (true) {
      const rows = yield* tables.readLog(store.lastRow, logRowsAtOnce)
      if (rows.length === 0) break
      for (const { body, key } of rows) {
        store.lastRow = key
        const damaged: Array<Uint8Array> = []
        const records = store.apply(body, (bytes) => damaged.push(bytes))
        const isWhole = damaged.length === 0 && records.every(({ operation }) => operation !== Operation.RecordInTable)
        store.replayed = isWhole ? body : undefined
        if (damaged.length === 0) continue
        isDamaged = true
        losses.onDamage({ table: "log", key: [key], bytes: Buffer.concat(damaged), lost: damaged.flatMap(lostInLog) })
      }
    }
    if (isDamaged) yield* store.dropOrphans()
    yield* store.reportLosses()
    return store
  }

  get highest(): StoredHighest {
    return this.catchUp().highest
  }

  /** `batch` comes from `packBatch`. After a failure, the next batch replaces this one. */
  *append(batch: Uint8Array): Step<Wait> {
    this.catchUp()
    const { limits, tables } = this
    const { direct, logged } = splitBatch(batch, tables.appendWith === undefined ? Infinity : limits.directBytes)
    if (direct.length === 0 || tables.appendWith === undefined) yield* tables.append(this.lastRow + 1, seal(logged))
    else yield* tables.appendWith(this.lastRow + 1, seal(logged), direct)
    this.lastRow++
    this.replayed = undefined
    this.appended = logged
    // Only a checkpoint deletes the records that these ones replace, so they bring it nearer too.
    this.logBytes += batch.length - Math.min(batch.length, logged.length)
  }

  /** Gives the last batch to the tail. */
  catchUp(): Tail {
    const { appended } = this
    this.appended = undefined
    if (appended !== undefined) this.apply(appended, undefined)
    return this.tail
  }

  get isEmpty(): boolean {
    return !this.catchUp().frees && this.logBytes === 0 && this.running === undefined
  }

  /** True if each commit should be followed by a checkpoint step. */
  get isCheckpointDue(): boolean {
    return this.running !== undefined || this.logBytes >= this.limits.tailBytes
  }

  /** True if the steps between the commits have failed or not kept up. Checkpoint before the next `append` then. */
  get isFull(): boolean {
    return this.logBytes >= 2 * this.limits.tailBytes
  }

  /** True if a checkpoint at a quiet moment frees space or memory. A few changes are cheaper to keep in the log. */
  get wantsCheckpoint(): boolean {
    const tail = this.catchUp()
    return tail.frees || this.isCheckpointDue || this.logBytes >= quietTailBytes || tail.hasShrinkingQueue
  }

  /** The work of a checkpoint for each commit. It exceeds what the commit adds, to finish before the log is full. */
  get workDue(): number {
    return this.limits.stepBytes + 4 * this.lastBatchBytes
  }

  /** Does one step, and begins a checkpoint if none is running. Returns true when the checkpoint is finished. */
  *checkpointStep(maxWork = Infinity): Step<Wait, boolean> {
    const tail = this.catchUp()
    const { checkpoint, logBytes } = this.running ??= {
      checkpoint: new Checkpoint(
        { queues: this.tables.queues, write: (writes) => this.write(writes) },
        this.queues,
        tail,
        this.limits,
        this.lastRow
      ),
      logBytes: this.logBytes
    }
    if (!(yield* checkpoint.step(Math.min(this.workDue, maxWork)))) return false
    this.running = undefined
    this.logBytes -= logBytes
    invariant(this.logBytes >= 0, "a checkpoint deletes only rows that the log has")
    return true
  }

  /** Empties the log. */
  *checkpointAll(): Step<Wait> {
    while (!this.isEmpty) yield* this.checkpointStep()
  }

  /** Each write also removes the damaged rows that were found so far, and stores their losses. */
  *write(writes?: Writes): Step<Wait> {
    yield* this.reportLosses()
    yield* this.losses.write(this.tables, writes)
  }

  /** Unless `losses.isSaved` afterwards, an engine calls `write`. If that fails, the next checkpoint stores them. */
  *read(request: Read): Step<Wait, ReadResult> {
    const response = yield* this.respond(request)
    yield* this.reportLosses()
    return response
  }

  private *reportLosses(): Step<Wait> {
    if (!this.losses.hasUnreported) return
    this.losses.report(yield* this.readRecords(lossKind, "", countedAtOnce))
    for (const session of this.losses.sessions) this.dropQueue(session)
    this.tail.frees = true
  }

  /** Ends the deliveries of a session whose own row was damaged. */
  private dropQueue(session: number): void {
    this.catchUp().queueOf(session).finish(0, lastSequence)
    this.tail.frees = true
  }

  private *respond(request: Read): Step<Wait, ReadResult> {
    this.catchUp()
    switch (request._tag) {
      case "ReadSessions":
        return sessionPage(yield* this.readSessions(request.after, request.limit))
      case "ReadDeliveries":
        return yield* this.queues.readPages(request.wanted)
      case "NextDelivery":
        return yield* this.queues.next(request.session, request.after)
      case "ReadRetained":
        return joinBodies(yield* this.readRetained(request.after, request.limit))
      case "ReadRecords":
        return joinBodies(yield* this.readRecords(request.kind, request.after, request.limit))
      case "RecordKinds":
        return yield* this.readRecordKinds()
      case "Stats":
        return yield* this.readStats()
    }
  }

  private apply(batch: Uint8Array, onDamage: ((bytes: Uint8Array) => void) | undefined): ReadonlyArray<LogRecord> {
    const records = recordsIn(batch, onDamage)
    this.tail.apply(records)
    // A driver may return many rows in one buffer. The buffer of a new batch is at most twice as large as the batch.
    const bytes = Math.min(batch.buffer.byteLength, 2 * batch.length)
    this.lastBatchBytes = rowMemory + bytes + records.length * recordMemory
    this.logBytes += this.lastBatchBytes
    return records
  }

  /** If the only record of a session was damaged, nobody could ever read or delete its other changes. */
  private *dropOrphans(): Step<Wait> {
    const { queues, sessions } = this.tail
    for (const session of new Set([...sessions.keys(), ...queues.keys()])) {
      const pending = sessions.get(session)
      if ((pending?.row ?? pending?.end) !== undefined) continue
      const [stored] = yield* this.tables.readSessions(session - 1, 1)
      if (stored?.key === session) continue
      sessions.delete(session)
      this.dropQueue(session)
    }
  }

  private readSessions(after: number, limit: number) {
    return readSessions({ tables: this.tables, tail: this.tail, queues: this.queues }, after, limit)
  }

  private readRetained(after: string, limit: number) {
    return readNamedRows((last) => this.tables.readRetained(last, limit), this.tail.retained, after, limit)
  }

  private readRecords(kind: string, after: string, limit: number) {
    return readNamedRows(
      (last) => this.tables.readRecords(kind, last, limit),
      this.tail.records.get(kind),
      after,
      limit
    )
  }

  private *readRecordKinds(): Step<Wait, ReadonlyArray<string>> {
    const kinds: Array<string> = []
    for (const kind of new Set([...yield* this.tables.readRecordKinds(), ...this.tail.records.keys()])) {
      if ((yield* this.readRecords(kind, "", 1)).length > 0) kinds.push(kind)
    }
    return kinds.sort(compareText)
  }

  /** Reads all rows except the queued messages, because only that shows which of them the tail has replaced. */
  private *readStats(): Step<Wait, StoreStats> {
    const stats = { sessions: 0, subscriptions: 0, messages: 0, deliveries: 0, retained: 0, records: 0, bytes: 0 }
    yield* eachRow(0, (after) => this.readSessions(after, countedAtOnce), ({ subscriptions, sums }) => {
      stats.sessions++
      stats.subscriptions += subscriptions.length
      stats.deliveries += sums?.deliveries ?? 0
      stats.messages += sums?.inline ?? 0
    })
    stats.messages += yield* this.queues.countSharedMessages()
    // These rows may be large, so the pages are short.
    yield* eachRow("", (after) => this.readRetained(after, 100), () => stats.retained++)
    for (const kind of yield* this.readRecordKinds()) {
      yield* eachRow("", (after) => this.readRecords(kind, after, 100), () => stats.records++)
    }
    return { ...stats, bytes: yield* this.tables.readSize() }
  }
}

/**
 * Takes the large records out of a batch, so that its commit writes them straight into their table. Through the log,
 * the blocks of streams and uploaded files would be written twice. Invariant: the log gets a note in place of each. So
 * a replay forgets the earlier changes of that record.
 * `logged` is the row of the log, without checksums.
 */
const splitBatch = (batch: Uint8Array, directBytes: number) => {
  const isDirect = ({ operation, size }: LogRecord) => operation === Operation.PutRecord && size >= directBytes
  const records = batch.length < directBytes ? [] : recordsIn(batch)
  const direct = records.filter(isDirect)
  if (direct.length === 0) return { logged: batch, direct }
  const to = new RecordWriter()
  for (const record of records) {
    if (!isDirect(record)) to.raw(record.bytes)
    else {
      const begun = beginRecord(to, Operation.RecordInTable, 0, 0)
      for (const text of recordKeyOf(record)) to.text(text)
      endRecord(to, begun)
    }
  }
  return { logged: to.written(), direct }
}

function* eachRow<Wait, Key, Row extends KeyedRow<Key>>(
  start: Key,
  read: (after: Key) => Step<Wait, ReadonlyArray<Row>>,
  take: (row: Row) => void
): Step<Wait> {
  for (let after: Key | undefined = start; after !== undefined;) {
    const rows: ReadonlyArray<Row> = yield* read(after)
    rows.forEach(take)
    after = rows.at(-1)?.key
  }
}
