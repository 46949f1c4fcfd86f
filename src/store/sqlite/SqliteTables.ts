// The tables of the LogStore in SQLite. Rows of sessions, retained messages and records end with a checksum of their
// own, which is checked here. The LogStore checks the records in the log, in chunks and in shared messages. A damaged
// row is never returned. `onDamage` is called for it, and the list continues without it.
import type { SQLInputValue } from "node:sqlite"
import type { LogSink } from "../../metrics/EventLog.ts"
import type { StoredHighest } from "../Engine.ts"
import { writeChecksum } from "../log/checksums.ts"
import { checksumSize, type LogRecord, Operation } from "../log/LogRecord.ts"
import { recordKeyOf, topicOf } from "../log/packBatch.ts"
import {
  type Damaged,
  keyColumns,
  type KeyedRow,
  type OnDamage,
  type QueueTables,
  ready,
  type Tables,
  type Writes
} from "../log/Tables.ts"
import { oldQueueTables } from "../migration/format2/sqliteQueues.ts"
import { hasLog, hasRecords } from "../migration/versions.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { filterAt } from "../records/rows.ts"
import { checksumOf, contentOf, provenKey } from "./checksum.ts"
import { BrokenStructure, storeError } from "./failures.ts"
import { checkEntry, deleteNamed, insertChunks } from "./indexEntries.ts"
import { pageBytes } from "./pages/scanWal.ts"
import { queueTables } from "./queueTables.ts"
import { timeChecksumTable } from "./schema.ts"
import { asBytes, bytesIn, type Row, type Statements, wholeText } from "./Statements.ts"
import type { WalSync } from "./WalSync.ts"

/** A commit also changes the pages that point to its data. */
const pagesOfACommit = 4

export class SqliteTables implements Tables<never> {
  readonly queues: QueueTables<never>
  /** An estimate of the pages that were written since the caller set it to 0. */
  pagesWritten = 0
  /** The time that the last checkpoint has stored. NaN before the first one. */
  checkpointedAt = NaN
  private readonly statements: Statements
  private readonly version: number
  private readonly onDamage: OnDamage
  private readonly walSync: WalSync | undefined

  /** A store without a log can only be read. */
  constructor(statements: Statements, version: number, onDamage: OnDamage, walSync?: WalSync) {
    this.walSync = walSync
    this.statements = statements
    this.version = version
    this.onDamage = onDamage
    this.queues = hasLog(version) ? queueTables(statements) : oldQueueTables(statements, onDamage)
  }

  readLog(after: number, limit: number) {
    const select = `SELECT batch, ${asBytes("body")} AS body FROM log WHERE batch > ? ORDER BY batch LIMIT ?`
    const rows = hasLog(this.version) ? this.statements.all(select, after, limit) : []
    return ready(rows.map((row) => ({ key: Number(row["batch"]), body: bytesIn(row["body"]) })))
  }

  append(number: number, batch: Uint8Array) {
    const insert = () => this.insertLogRow(number, batch)
    return ready(this.walSync === undefined ? insert() : this.walSync.commit(insert))
  }

  appendWith(number: number, batch: Uint8Array, records: ReadonlyArray<LogRecord>) {
    return ready(this.statements.transaction(() => {
      this.writeRows(Operation.PutRecord, records)
      this.insertLogRow(number, batch)
    }))
  }

  private insertLogRow(number: number, batch: Uint8Array): void {
    this.pagesWritten += pagesOfACommit + batch.length / pageBytes
    this.statements.run("INSERT OR REPLACE INTO log VALUES(?, ?)", number, batch)
  }

  write(writes: Writes) {
    const { addedChunks, addedMessages, changedMessages, checkpointed, removedChunks, removedMessages, rows } = writes
    const { statements } = this
    this.pagesWritten += pagesOfACommit + removedChunks.length + changedMessages.length / 8 + removedMessages.length / 8
    statements.transaction(() => {
      for (const damaged of writes.damaged ?? []) quarantine(statements, damaged)
      for (const [operation, records] of rows) this.writeRows(operation, records)
      for (const { first, session } of removedChunks) {
        statements.run("DELETE FROM queue WHERE session = ? AND first = ?", session, first)
      }
      insertChunks(statements, addedChunks)
      for (const { size } of addedChunks) this.pagesWritten += 0.5 + size / pageBytes
      for (const { record } of addedMessages) this.pagesWritten += record.size / pageBytes
      statements.insert(
        "INSERT OR REPLACE INTO shared_message VALUES",
        3,
        addedMessages.flatMap(({ message, record, users }) => [message, users, record.bytes])
      )
      for (const { message, users } of changedMessages) {
        statements.run("UPDATE shared_message SET users = ? WHERE message = ?", users, message)
      }
      for (const message of removedMessages) statements.run("DELETE FROM shared_message WHERE message = ?", message)
      if (checkpointed === undefined) return
      writeHighest(statements, checkpointed.highest)
      statements.run("DELETE FROM log WHERE batch <= ?", checkpointed.through)
    })
    if (checkpointed !== undefined) this.checkpointedAt = checkpointed.highest.committedAt
    return ready(undefined)
  }

  readHighest() {
    return ready(readHighest(this.statements, this.version))
  }

  readSessions(after: number, limit: number) {
    const select = "SELECT session AS name, body FROM session WHERE session > ? ORDER BY session LIMIT ?"
    return this.readIntact(
      after,
      (last) => this.statements.all(select, last, limit),
      Number,
      (session, row) => this.checked("session", [session], session, 0, row)
    )
  }

  readSessionRows(first: number, last: number) {
    const rowsOf = <Key extends number | string>(table: string, column: string, keyOf: (value: unknown) => Key) =>
      this.statements.all(
        `SELECT session, ${column} AS name, body FROM ${table} WHERE session BETWEEN ? AND ? ORDER BY session, ${column}`,
        first,
        last
      ).flatMap((row) => {
        const [session, key] = [Number(row["session"]), keyOf(row["name"])]
        const body = this.checked(table, [session, key], session, typeof key === "number" ? key : 0, row)
        if (body === undefined) return []
        // A damaged filter may be no valid text, so only a salvage can remove its row.
        if (typeof key === "string" && !hasText(body, filterAt, key)) {
          throw new BrokenStructure(table)
        }
        return { session, key, body }
      })
    return ready({
      subscriptions: rowsOf("subscription", "topic_filter", String),
      awaitingPubrel: rowsOf("awaiting_pubrel", "packet_identifier", Number)
    })
  }

  readRetained(after: string, limit: number) {
    const select = "SELECT topic AS name, body FROM retained WHERE topic > ? ORDER BY topic LIMIT ?"
    return this.readIntact(
      after,
      (last) => this.statements.all(select, last, limit),
      wholeText,
      (topic, row) => this.checked("retained", [topic], 0, 0, row, (body) => hasText(body, 0, topic))
    )
  }

  readRecords(kind: string, after: string, limit: number) {
    if (!hasRecords(this.version)) return ready([])
    const select = `SELECT ${asBytes("key")} AS name, body FROM record WHERE kind = ? AND key > ? ORDER BY key LIMIT ?`
    const keyAt = 4 + Buffer.byteLength(kind)
    this.checkRecordEntry("<=", [kind, after])
    return this.readIntact(
      after,
      (last) => {
        const rows = this.statements.all(select, kind, last, limit)
        if (rows.length < limit) this.checkRecordEntry(">", [kind])
        return rows
      },
      wholeText,
      (key, row) =>
        this.checked("record", [kind, key], 0, 0, row, (body) => hasText(body, 0, kind) && hasText(body, keyAt, key))
    )
  }

  readRecordKinds() {
    const kinds: Array<string> = []
    // Jumps from one kind to the next by key, without reading the records between them.
    while (hasRecords(this.version)) {
      this.checkRecordEntry(">", [kinds.at(-1) ?? ""])
      const [row] = this.statements.all(
        "SELECT kind FROM record WHERE kind > ? ORDER BY kind LIMIT 1",
        kinds.at(-1) ?? ""
      )
      if (row === undefined) break
      kinds.push(String(row["kind"]))
    }
    return ready(kinds)
  }

  readSize() {
    return ready(this.statements.pragma("page_count") * this.statements.pageBytes)
  }

  private writeRows(operation: number, records: ReadonlyArray<LogRecord>): void {
    const { statements } = this
    for (const { size } of records) this.pagesWritten += 0.5 + size / pageBytes
    const put = (into: string, keysOf: (record: LogRecord) => ReadonlyArray<SQLInputValue>): void => {
      const values = records.flatMap((record) => [...keysOf(record), sealed(record)])
      statements.insert(`INSERT OR REPLACE INTO ${into} VALUES`, values.length / records.length, values)
    }
    const remove = (from: string, keysOf: (record: LogRecord) => ReadonlyArray<SQLInputValue>): void => {
      for (const record of records) statements.run(`DELETE FROM ${from}`, ...keysOf(record))
    }
    switch (operation) {
      case Operation.EndSession:
        for (const table of ["session", "subscription", "awaiting_pubrel"]) {
          remove(`${table} WHERE session = ?`, ({ a }) => [a])
        }
        return
      case Operation.PutSession:
        return put("session", ({ a }) => [a])
      case Operation.EndSubscription:
        return remove("subscription WHERE session = ? AND topic_filter = ?", (record) => [record.a, topicOf(record)])
      case Operation.PutSubscription:
        return put("subscription", (record) => [record.a, topicOf(record)])
      case Operation.EndAwaitingPubrel:
        return remove("awaiting_pubrel WHERE session = ? AND packet_identifier = ?", ({ a, b }) => [a, b])
      case Operation.PutAwaitingPubrel:
        return put("awaiting_pubrel", ({ a, b }) => [a, b])
      case Operation.EndRetained:
        return deleteNamed(statements, "retained", records.map((record) => [topicOf(record)]))
      case Operation.PutRetained:
        return put("retained(topic, body)", (record) => [topicOf(record)])
      case Operation.EndRecord:
        return deleteNamed(statements, "record", records.map(recordKeyOf))
      case Operation.PutRecord:
        return put("record(kind, key, body)", recordKeyOf)
      default:
        throw new Error(`unknown operation ${operation}`)
    }
  }

  /** A store without a log has no indexes either. */
  private checkRecordEntry(side: "<=" | ">", key: ReadonlyArray<string>): void {
    if (hasLog(this.version)) checkEntry(this.statements, "record", side, key)
  }

  /** Returns the body without its checksum. `a` and `b` are part of the checksum; `isOfKey` checks other keys. */
  private checked(
    table: string,
    key: ReadonlyArray<number | string>,
    a: number,
    b: number,
    row: Row,
    isOfKey: (body: Uint8Array) => boolean = () => true
  ): Uint8Array | undefined {
    const content = contentOf(a, b, row["body"])
    if (content !== undefined && isOfKey(content)) return content
    const bytes = bytesIn(row["body"])
    const isIndexed = hasLog(this.version) && (table === "record" || table === "retained")
    // The key is certain if the index and the row agree on it.
    if (isIndexed && checkEntry(this.statements, table, "<=", key.map(String))?.join() !== key.join()) {
      throw new BrokenStructure(table)
    }
    this.onDamage({ table, key, bytes, lost: [{ table, key: provenKey(table, key, bytes) ?? (isIndexed ? key : []) }] })
    return undefined
  }

  /** If all selected rows are damaged, this selects the next ones, because an empty list would mean the end. */
  private readIntact<Key>(
    after: Key,
    select: (after: Key) => ReadonlyArray<Row>,
    keyOf: (name: unknown) => Key,
    bodyOf: (key: Key, row: Row) => Uint8Array | undefined
  ) {
    const intact: Array<KeyedRow<Key>> = []
    for (let key = after, rows = select(key); rows.length > 0; rows = intact.length > 0 ? [] : select(key)) {
      for (const row of rows) {
        key = keyOf(row["name"])
        const body = bodyOf(key, row)
        if (body !== undefined) intact.push({ key, body })
      }
    }
    return ready(intact)
  }
}

/** A start asks this for each row, so a short ASCII text is compared in place. */
const hasText = (body: Uint8Array, at: number, text: string): boolean => {
  let isSame = body[at] === text.length && body[at + 1] === 0
  for (let index = 0; isSame && index < text.length; index++) {
    isSame = text.charCodeAt(index) < 128 && body[at + 4 + index] === text.charCodeAt(index)
  }
  return isSame || new RecordReader(body.subarray(at)).text() === text
}

/** Replaces the checksum of the record by that of a row. The log has its own copy by now, or needs none. */
const sealed = (record: LogRecord): Uint8Array => {
  const row = record.bodyWithChecksum
  writeChecksum(row, row.length - checksumSize, checksumOf(record.a, record.b, record.body))
  return row
}

/** SQLite stores a time of today in six bytes. */
const timeBits = 48

const checksumOfTime = (time: number): number => checksumOf(time, 0, Uint8Array.of(0))

const hasChecksum = (statements: Statements): boolean =>
  statements.all("SELECT 1 FROM sqlite_master WHERE name = 'time_checksum'").length > 0

/** A migrated store may lack this table. On a full disk, a later start adds it. */
export const addTimeChecksum = (statements: Statements): void => {
  try {
    if (!hasChecksum(statements)) statements.exec(timeChecksumTable)
  } catch (error) {
    if (storeError("", error).kind !== "full") throw error
  }
}

const writeHighest = (statements: Statements, { committedAt, message, session }: StoredHighest): void => {
  statements.run("UPDATE highest SET session = ?, message = ?, committed_at = ?", session, message, committedAt)
  if (hasChecksum(statements)) statements.run("REPLACE INTO time_checksum VALUES(1, ?)", checksumOfTime(committedAt))
}

/**
 * This row has no room for a checksum. Still, a flipped bit frees no number that is in use, and does not move the time
 * from which expiry continues.
 */
const readHighest = (statements: Statements, version: number): StoredHighest => {
  const messages = hasLog(version) ? "shared_message" : "message"
  const [{ committed_at, message, session } = {}] = statements.all(
    "SELECT max(session, (SELECT ifnull(max(session), 0) FROM session)) AS session, " +
      `max(message, (SELECT ifnull(max(message), 0) FROM ${messages})) AS message, committed_at FROM highest`
  )
  if (typeof session !== "number" || typeof message !== "number" || typeof committed_at !== "number") {
    throw new BrokenStructure("highest")
  }
  return { session, message, committedAt: correctedTime(statements, committed_at) }
}

/** A migrated store may have an outdated checksum. So any difference of more than one bit is no damage. */
const correctedTime = (statements: Statements, time: number): number => {
  if (!Number.isInteger(time) || !hasChecksum(statements)) return time
  const checksum = statements.all("SELECT checksum FROM time_checksum")[0]?.["checksum"]
  const flipped = (bit: number) => Number(BigInt.asIntN(timeBits, BigInt(time) ^ 1n << BigInt(bit)))
  return Array.from({ length: timeBits }, (_, bit) => flipped(bit)).find((one) => checksumOfTime(one) === checksum) ??
    time
}

/** Rows that belong to a session. Without the session nobody can use them. */
const belongings = [["subscription", "topic_filter"], ["awaiting_pubrel", "packet_identifier"], ["queue", "first"]]

const into = "INSERT INTO damaged(found_at, from_table, key_1, key_2, body)"

export const logDamage = (name: string, notice: LogSink): OnDamage => ({ key, table }) =>
  notice("error", `store ${name}: a damaged row was moved to the table "damaged"`, { table, key: key.join(" ") })

export const keepCopy = (statements: Statements, { bytes, key, table }: Damaged): void =>
  statements.run(`${into} VALUES(unixepoch(), ?, ?, ?, ?)`, table, key[0] ?? null, key[1] ?? null, bytes)

/**
 * Copies damaged rows and records into the table `damaged`, where they do no harm and an operator can inspect them. The
 * LogStore removes damaged records itself; rows of other tables are deleted here. The LogStore ends the queue of a lost
 * session.
 */
export const quarantine = (statements: Statements, damaged: Damaged): void => {
  const { key, table } = damaged
  keepCopy(statements, damaged)
  const where = keyColumns.get(table)?.map((column) => `${column} = ?`).join(" AND ")
  if (where !== undefined) statements.run(`DELETE FROM ${table} WHERE ${where}`, ...key)
  for (const [own, column] of table === "session" ? belongings : []) {
    statements.run(
      `${into} SELECT unixepoch(), '${own}', session, ${column}, body FROM ${own} WHERE session = ?`,
      ...key
    )
    if (own !== "queue") statements.run(`DELETE FROM ${own} WHERE session = ?`, ...key)
  }
}
