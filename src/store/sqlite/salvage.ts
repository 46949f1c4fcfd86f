// Copies the readable rows of a damaged database into a new one, in the writer's thread. The damaged database is kept
// beside it. If a page is unreadable, the scan searches the next readable key behind it. From that key it reads
// backwards until it meets the damage.
// Invariant: only rows with a correct checksum are copied; others go to the table `damaged`. The old file is never
// changed.
import type { DatabaseSync, SQLInputValue } from "node:sqlite"
import * as fs from "node:fs"
import { createFreshDataFile } from "../../platform/dataFiles.ts"
import { newDatabase } from "../../platform/sqlite.ts"
import { recordsIn } from "../log/checksums.ts"
import { countUser } from "../log/Queues.ts"
import { contentOf, openExchange } from "./checksum.ts"
import { StoreTrouble } from "./failures.ts"
import type { OpenOptions } from "./protocol.ts"
import { prepareSchema, storeVersion } from "./schema.ts"
import { bytesIn, Statements } from "./Statements.ts"
import { asBytes, wholeText } from "./wholeText.ts"

type Row = Readonly<Record<string, SQLInputValue>>

export interface Salvaged {
  /** The path of the damaged database. */
  readonly kept: string
  readonly rows: number
  readonly damaged: number
  /** Number of places where rows could not be read at all. */
  readonly gaps: number
}

interface Table {
  readonly name: string
  readonly columns: ReadonlyArray<string>
  /** Number of columns that form the key. */
  readonly keys: number
  readonly isGood: (row: Row) => boolean
}

const numberIn = (row: Row, column: string): number => Number(row[column])

const sessionTables: ReadonlyArray<Table> = [
  {
    name: "session",
    columns: ["session", "body"],
    keys: 1,
    isGood: (row) => contentOf(numberIn(row, "session"), 0, row["body"]) !== undefined
  },
  {
    name: "subscription",
    columns: ["session", "topic_filter", "body"],
    keys: 2,
    isGood: (row) => contentOf(numberIn(row, "session"), 0, row["body"]) !== undefined
  },
  {
    name: "awaiting_pubrel",
    columns: ["session", "packet_identifier", "body"],
    keys: 2,
    isGood: (row) => contentOf(numberIn(row, "session"), numberIn(row, "packet_identifier"), row["body"]) !== undefined
  }
]

const hasGoodBody = (row: Row): boolean => contentOf(0, 0, row["body"]) !== undefined
/** The LogStore checks each record of these rows when it reads them, and keeps the intact ones. */
const hasRecords = (row: Row): boolean => row["body"] instanceof Uint8Array && !Object.values(row).includes(null)

const queueColumns = ["id", "session", "first", "last", "deliveries", "inline", "owed_bytes", "size", "body"]

const tablesOfToday: ReadonlyArray<Table> = [
  { name: "log", columns: ["batch", "body"], keys: 1, isGood: hasRecords },
  { name: "queue", columns: queueColumns, keys: 1, isGood: hasRecords },
  { name: "shared_message", columns: ["message", "users", "body"], keys: 1, isGood: hasRecords },
  { name: "retained", columns: ["id", "topic", "body"], keys: 1, isGood: hasGoodBody },
  { name: "record", columns: ["id", "kind", "key", "body"], keys: 1, isGood: hasGoodBody }
]

const tablesOfFormat2: ReadonlyArray<Table> = [
  {
    name: "message",
    columns: ["message", "body"],
    keys: 1,
    isGood: (row) => contentOf(numberIn(row, "message"), 0, row["body"]) !== undefined
  },
  {
    name: "delivery",
    columns: ["session", "sequence", "message", "exchange", "body"],
    keys: 2,
    isGood: (row) => {
      const session = numberIn(row, "session")
      const sequence = numberIn(row, "sequence")
      return contentOf(session, sequence, row["body"]) !== undefined &&
        openExchange(session, sequence, row["exchange"]) !== undefined
    }
  },
  { name: "retained", columns: ["topic", "body"], keys: 1, isGood: hasGoodBody },
  { name: "record", columns: ["kind", "key", "body"], keys: 2, isGood: hasGoodBody }
]

const endings = ["", "-wal", "-shm"]

/** Both databases must be closed before the call, and they are closed after it. */
export const salvage = (options: OpenOptions, stamp: string): Salvaged => {
  const kept = `${options.file}.damaged-${stamp}`
  for (const ending of endings) {
    if (fs.existsSync(options.file + ending)) fs.renameSync(options.file + ending, kept + ending)
  }
  const unfinished = `${options.file}.salvaged`
  for (const ending of endings) fs.rmSync(unfinished + ending, { force: true })
  createFreshDataFile(unfinished, "", fs.statSync(kept, { throwIfNoEntry: false }))
  const from = openDamaged(kept)
  const to = newDatabase(unfinished)
  const result = { kept, rows: 0, damaged: 0, gaps: 0 }
  try {
    const isOld = from !== undefined && isThere(from, "delivery")
    prepareSchema(to, options.name, options.sync, isOld ? 2 : storeVersion)
    const statements = new Statements(to)
    if (from !== undefined) {
      for (const table of [...sessionTables, ...isOld ? tablesOfFormat2 : tablesOfToday]) {
        if (isThere(from, table.name)) copyTable(from, to, statements, table, result)
      }
      const [queue, messages] = isOld ? ["delivery", "message"] : ["queue", "shared_message"]
      copyHighest(from, statements, queue, messages)
      endOrphans(statements, queue)
      if (!isOld) statements.transaction(() => countUsers(statements))
    }
    if (result.rows === 0) throw new Error("no row can be read")
  } catch (error) {
    from?.close()
    to.close()
    // Puts the damaged file back, so that the next start finds it unchanged.
    for (const ending of endings) {
      fs.rmSync(unfinished + ending, { force: true })
      if (fs.existsSync(kept + ending)) fs.renameSync(kept + ending, options.file + ending)
    }
    throw new StoreTrouble(
      "damaged",
      `store ${options.name}: the file is damaged and no data could be saved ` +
        `(${
          error instanceof Error ? error.message : String(error)
        }); restore a backup with "emqttd store restore FILE", or move the file away`
    )
  }
  from?.close()
  to.close() // moves its log into the file
  fs.renameSync(unfinished, options.file)
  return result
}

/** A store of an earlier version does not have all tables. */
const isThere = (from: DatabaseSync, table: string): boolean =>
  from.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?").get(table) !== undefined

/** If the header is damaged, this writes a new header into a copy of the file. All values of the header are known. */
const openDamaged = (kept: string): DatabaseSync | undefined => {
  for (const repaired of [false, true]) {
    let database: DatabaseSync | undefined
    try {
      if (repaired) repairHeader(kept)
      database = newDatabase(repaired ? `${kept}.header` : kept)
      database.prepare("SELECT count(*) FROM sqlite_schema").get()
      return database
    } catch {
      database?.close()
    }
  }
  return undefined
}

const repairHeader = (kept: string): void => {
  const copy = `${kept}.header`
  fs.copyFileSync(kept, copy, fs.constants.COPYFILE_EXCL)
  if (fs.existsSync(`${kept}-wal`)) fs.copyFileSync(`${kept}-wal`, `${copy}-wal`, fs.constants.COPYFILE_EXCL)
  const file = fs.openSync(copy, "r+")
  const header = Buffer.alloc(24)
  header.write("SQLite format 3\0", "latin1")
  header.writeUInt16BE(4096, 16)
  Buffer.of(2, 2, 0, 64, 32, 32).copy(header, 18)
  fs.writeSync(file, header, 0, header.length, 0)
  const tail = Buffer.alloc(16)
  tail.writeUInt32BE(4, 0) // schema format
  fs.writeSync(file, tail, 0, 4, 44)
  tail.writeUInt32BE(1, 0) // UTF-8
  fs.writeSync(file, tail, 0, 4, 56)
  fs.closeSync(file)
}

const copyTable = (
  from: DatabaseSync,
  to: DatabaseSync,
  statements: Statements,
  table: Table,
  result: { rows: number; damaged: number; gaps: number }
): void => {
  const put = (row: Row): void => {
    const values = table.columns.map((column) => row[column] ?? null)
    if (table.isGood(row)) {
      statements.insert(`INSERT OR IGNORE INTO ${table.name} VALUES`, values.length, values)
      result.rows++
      return
    }
    result.damaged++
    statements.run(
      "INSERT INTO damaged(found_at, from_table, key_1, key_2, body) VALUES (unixepoch(), ?, ?, ?, ?)",
      table.name,
      values[0] ?? null,
      table.keys > 1 ? values[1] ?? null : null,
      row["body"] ?? null
    )
  }
  to.exec("BEGIN")
  result.gaps += scan(from, table, put)
  to.exec("COMMIT")
}

type Key = ReadonlyArray<SQLInputValue>

/** Returns the number of unreadable places. */
const scan = (from: DatabaseSync, table: Table, put: (row: Row) => void): number => {
  let last: Key = []
  let gaps = 0
  while (true) {
    const up = walk(from, table, "ASC", last, undefined, put)
    last = up.last
    if (up.whole) return gaps
    gaps++
    const next = nextReadable(from, table, last)
    // Reads backwards from the next readable key, or from the end, to the unreadable page.
    walk(from, table, "DESC", last, next, put)
    if (next === undefined) return gaps
    // A search for any lower key could meet the unreadable page again.
    last = next
  }
}

const rowsAtOnce = 256

/**
 * Reads the rows above one key and up to another one, until it reaches an unreadable page. It reads in small
 * steps, and lowers the LIMIT as it nears that page. One statement would be simpler, but Deno's iterator ends at such a
 * page without an error.
 */
const walk = (
  from: DatabaseSync,
  table: Table,
  direction: "ASC" | "DESC",
  above: Key,
  upTo: Key | undefined,
  put: (row: Row) => void
): { readonly whole: boolean; readonly last: Key } => {
  const keys = table.columns.slice(0, table.keys)
  const tuple = `(${keys.join(", ")})`
  const marks = `(${keys.map(() => "?").join(", ")})`
  const order = keys.map((key) => `${table.name}.${key} ${direction}`).join(", ")
  const columns = table.columns.map((column) => column === "key" ? `${asBytes(column)} AS key` : column).join(", ")
  let last: Key = direction === "ASC" ? above : []
  let limit = rowsAtOnce
  while (true) {
    const bounds: Array<readonly [sql: string, values: Key]> = []
    const low = direction === "ASC" ? last : above
    if (low.length > 0) bounds.push([`${tuple} > ${marks}`, low])
    if (direction === "DESC" && last.length > 0) bounds.push([`${tuple} < ${marks}`, last])
    else if (upTo !== undefined) bounds.push([`${tuple} <= ${marks}`, upTo])
    const where = bounds.length === 0 ? "" : `WHERE ${bounds.map(([sql]) => sql).join(" AND ")}`
    const rows = select(
      from,
      `SELECT ${columns} FROM ${table.name} ${where} ORDER BY ${order} LIMIT ${limit}`,
      bounds.flatMap(([, values]) => values)
    )
    if (rows === undefined && limit === 1) return { whole: false, last }
    if (rows === undefined) {
      limit = Math.ceil(limit / 4)
      continue
    }
    for (const row of rows) put(row)
    const end = rows[rows.length - 1]
    if (end !== undefined) last = keys.map((key) => end[key] ?? null)
    if (rows.length < limit) return { whole: true, last }
  }
}

/** Returns undefined if a page that the statement needs is unreadable. */
const select = (from: DatabaseSync, sql: string, values: Key): ReadonlyArray<Row> | undefined => {
  try {
    return from.prepare(sql).all(...values).map((row) => "key" in row ? { ...row, key: wholeText(row["key"]) } : row)
  } catch {
    return undefined
  }
}

/** The key of a row behind the unreadable page. The steps grow, so that a wide gap takes few attempts. */
const nextReadable = (from: DatabaseSync, table: Table, last: Key): Key | undefined => {
  const [first = ""] = table.columns
  if (first === "topic" || first === "kind") return undefined
  const base = Number(last[0] ?? -1)
  const sql = `SELECT ${table.columns.join(", ")} FROM ${table.name} WHERE ${first} >= ? ORDER BY ${first} LIMIT 1`
  for (let step = 1; step < 2 ** 52; step *= 2) {
    const rows = select(from, sql, [base + step])
    if (rows !== undefined) {
      return rows.map((row) => table.columns.slice(0, table.keys).map((key) => row[key] ?? null))[0]
    }
  }
  return undefined
}

const copyHighest = (from: DatabaseSync, statements: Statements, queue: string, messages: string): void => {
  for (const row of select(from, "SELECT session, message, committed_at FROM highest", []) ?? []) {
    statements.run(
      "UPDATE highest SET session = ?, message = ?, committed_at = ?",
      row["session"] ?? 0,
      row["message"] ?? 0,
      row["committed_at"] ?? 0
    )
  }
  // If the row with the highest numbers was lost, new numbers start above all existing ones.
  const above = ["session", "subscription", queue, "awaiting_pubrel"]
    .map((table) => `(SELECT coalesce(max(session), 0) FROM ${table})`).join(", ")
  statements.run(
    `UPDATE highest SET session = max(session, ${above}), ` +
      `message = max(message, (SELECT coalesce(max(message), 0) FROM ${messages}))`
  )
}

/** Deletes rows whose session could not be read, because nobody can use them. */
const endOrphans = (statements: Statements, queue: string): void => {
  for (const table of ["subscription", queue, "awaiting_pubrel"]) {
    statements.run(`DELETE FROM ${table} WHERE session NOT IN (SELECT session FROM session)`)
  }
}

/** Lost chunks no longer use their shared messages, so the users are counted again. */
const countUsers = (statements: Statements): void => {
  statements.run("UPDATE shared_message SET users = 0")
  const select = "SELECT id, body FROM queue WHERE id > ? AND inline < deliveries ORDER BY id LIMIT ?"
  for (let after = 0;;) {
    const rows = statements.all(select, after, rowsAtOnce)
    if (rows.length === 0) return statements.run("DELETE FROM shared_message WHERE users = 0")
    const users = new Map<number, number>()
    for (const row of rows) {
      after = Number(row["id"])
      for (const record of recordsIn(bytesIn(row["body"]), () => {})) countUser(users, record, 1)
    }
    for (const [message, count] of users) {
      statements.run("UPDATE shared_message SET users = users + ? WHERE message = ?", count, message)
    }
  }
}
