// Copies the rows of a damaged database into a new one, and works out what is lost. Part of a salvage.
// Invariant: each row is copied, or a loss covers it. The LogStore checks the records in commits, chunks and shared
// messages later, when it reads them.
import type { SQLInputValue } from "node:sqlite"
import { intactRecords, recordsIn } from "../log/checksums.ts"
import { anything, lossRows, mergeLoss } from "../log/LossRecorder.ts"
import { addTo, countUser } from "../log/Queues.ts"
import { type Chunk, keyColumns, type Lost, noWrites, type OnDamage } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { layoutsOf, openExchange } from "../migration/format2/sqliteSchema.ts"
import { hasLog } from "../migration/versions.ts"
import { contentOf, keyInBody, numbersIn, provenKey } from "./checksum.ts"
import { insertChunks } from "./indexEntries.ts"
import { entryOf, type TableLayout } from "./layout.ts"
import type { Value } from "./pages/cells.ts"
import type { Pages } from "./pages/Pages.ts"
import { readTree, type SchemaEntry } from "./pages/trees.ts"
import { keepCopy, SqliteTables } from "./SqliteTables.ts"
import { bytesIn, type Statements, wholeText } from "./Statements.ts"

type Values = ReadonlyArray<Value>

const chunksAtOnce = 256
/** A loss in one of these tables has the name of its content. */
const contents = new Map([["queue", "delivery"], ["shared_message", "message"]])

const keyOf = ({ key }: TableLayout, values: Values): Lost["key"] =>
  key.map((type, at) => type === "text" ? wholeText(values[at]) : Number(values[at]))

export class RowRescue {
  readonly losses: Array<Loss> = []
  rows = 0
  damaged = 0
  /** The number of places where rows could not be read at all. */
  gaps = 0
  private readonly pages: Pages
  private readonly schema: ReadonlyArray<SchemaEntry>
  private readonly to: Statements
  private readonly onDamage: OnDamage

  constructor(pages: Pages, schema: ReadonlyArray<SchemaEntry>, to: Statements, onDamage: OnDamage) {
    this.pages = pages
    this.schema = schema
    this.to = to
    this.onDamage = onDamage
  }

  copyAll(format: number): void {
    if (this.pages.walDamage === "frames") this.lose(anything)
    for (const table of layoutsOf(format)) this.copyTable(table)
    const [queue, messages] = hasLog(format) ? ["queue", "shared_message"] : ["delivery", "message"]
    this.to.run(`UPDATE highest SET message = max(message, (SELECT ifnull(max(message), 0) FROM ${messages}))`)
    const hasLostSessions = this.losses.some(({ table }) => table === "session")
    for (const table of ["session", "subscription", "awaiting_pubrel", queue]) {
      this.to.run(`UPDATE highest SET session = max(session, (SELECT ifnull(max(session), 0) FROM ${table}))`)
      if (hasLostSessions) this.to.run(`DELETE FROM ${table} WHERE session NOT IN (SELECT session FROM session)`)
    }
    if (hasLog(format)) this.countUsers()
    new SqliteTables(this.to, format, this.onDamage).write({ ...noWrites, rows: lossRows(this.losses) })
  }

  private lose({ key, table }: Lost): void {
    mergeLoss(this.losses, { table: contents.get(table) ?? table, key })
  }

  private copyTable(table: TableLayout): void {
    const { columns, hasRowids, index, name } = table
    const root = entryOf(this.schema, name)?.root
    if (root === undefined) throw new Error(`the table ${name} cannot be found`)
    let [found, unnamed] = [0, 0]
    const gaps = readTree(this.pages, root, hasRowids, (values, rowid) => {
      found++
      const row = !hasRowids ? values : index === undefined ? [rowid, ...values.slice(1)] : values.slice(1)
      if (values.length !== columns || !this.copyRow(table, row)) unnamed++
    })
    this.gaps += gaps
    const isWhole = gaps + unnamed === 0
    if (!this.nameLostRows(table, isWhole ? found : -1) && !isWhole) this.lose({ table: name, key: [] })
    if (name === "log" && !this.isLogConsecutive()) this.lose(anything)
  }

  /** A damaged number would change the order of the commits. */
  private isLogConsecutive(): boolean {
    return this.to.all("SELECT 1 FROM (SELECT max(batch) - min(batch) >= count(*) AS gap FROM log) WHERE gap")
      .length === 0
  }

  /** Returns false if the row is lost and its key is not certain. */
  private copyRow(table: TableLayout, row: Values): boolean {
    const { index, name } = table
    const [key, body] = [keyOf(table, row), bytesIn(row.at(-1))]
    if (name === "queue") return this.copyChunk(row, body)
    if (key.some((part) => typeof part === "number" && !Number.isSafeInteger(part))) return false
    if (name === "highest") return this.copyHighest(row.slice(1))
    // A damaged number may be 0, which no replay reads.
    if (name === "log") return this.insert("IGNORE", name, [Number(key[0]) + 1, body])
    if (name === "shared_message") {
      return this.insert("IGNORE", name, [recordsIn(body, () => {})[0]?.a ?? Number(key[0]), 0, body])
    }
    const isIntact = contentOf(...numbersIn(key), body) !== undefined &&
      (name !== "delivery" || openExchange(...numbersIn(key), row[3]) !== undefined)
    if (isIntact && index !== undefined) {
      return this.insert("REPLACE", name, [null, ...keyInBody(name, key, body), body])
    }
    // Without an index, a deletion may have missed a row whose key is damaged.
    if (isIntact && keyInBody(name, key, body).every((part, at) => part === key[at])) {
      return this.insert("REPLACE", name, [...key, ...row.slice(key.length)])
    }
    this.damaged++
    const damaged = { table: name, key, bytes: body }
    keepCopy(this.to, damaged)
    this.onDamage(damaged)
    const proven = provenKey(name, key, body)
    if (proven !== undefined) this.lose({ table: name, key: proven })
    return proven !== undefined
  }

  private insert(onConflict: "IGNORE" | "REPLACE", table: string, values: ReadonlyArray<SQLInputValue>): boolean {
    this.rows++
    return this.to.change(`INSERT OR ${onConflict} INTO ${table} VALUES(${values.map(() => "?").join()})`, ...values)
  }

  private copyHighest(values: Values): boolean {
    return values.every((value) => typeof value === "number" && Number.isSafeInteger(Math.floor(value))) &&
      this.to.change("UPDATE highest SET session = ?, message = ?, committed_at = ?", ...values)
  }

  private copyChunk(row: Values, body: Uint8Array): boolean {
    const chunk = chunkOfRecords(body) ?? chunkOfColumns(row, body)
    if (chunk === undefined) return false
    const select = "SELECT last FROM queue WHERE session = ? AND first <= ? ORDER BY first DESC LIMIT 1"
    const overlaps = Number(this.to.all(select, chunk.session, chunk.last)[0]?.["last"]) >= chunk.first
    if (overlaps) return false
    this.rows++
    insertChunks(this.to, [chunk])
    return true
  }

  /** The index has the keys of lost rows. Returns false if it may lack some. `wholeRows` is -1 if the table has gaps. */
  private nameLostRows(table: TableLayout, wholeRows: number): boolean {
    const { columns, index, name } = table
    const root = index === undefined ? undefined : entryOf(this.schema, index)?.root
    if (root === undefined) return false
    let [entries, unreadable] = [0, 0]
    const gaps = readTree(this.pages, root, false, (values) => values.length === columns - 1 ? entries++ : unreadable++)
    const isWhole = gaps + unreadable === 0
    // Then an entry without a row is itself the damage.
    if (wholeRows >= 0 && (entries <= wholeRows || !isWhole)) return true
    if (!isWhole) return false
    const where = (keyColumns.get(name) ?? ["session", "first"]).map((column) => `${column} = ?`).join(" AND ")
    readTree(this.pages, root, false, (values) => {
      const key = keyOf(table, values)
      if (this.to.all(`SELECT 1 FROM ${name} WHERE ${where}`, ...key).length > 0) return
      this.lose({ table: name, key: name === "queue" ? rangeOf(values) : certainPart(key) })
    })
    return true
  }

  /** Lost chunks no longer use their shared messages. */
  private countUsers(): void {
    const select = "SELECT id, body FROM queue WHERE id > ? AND inline < deliveries ORDER BY id LIMIT ?"
    for (let after = 0;;) {
      const rows = this.to.all(select, after, chunksAtOnce)
      if (rows.length === 0) return this.to.run("DELETE FROM shared_message WHERE users = 0")
      const users = new Map<number, number>()
      for (const row of rows) {
        after = Number(row["id"])
        for (const record of recordsIn(bytesIn(row["body"]), () => {})) countUser(users, record, 1)
      }
      for (const [message, count] of users) {
        this.to.run("UPDATE shared_message SET users = users + ? WHERE message = ?", count, message)
      }
    }
  }
}

/** A longer text may continue in an overflow page, which no check covers. */
const longestCertainText = 800

/** The end of a cut file reads as zeros. */
const certainPart = (key: Lost["key"]): Lost["key"] => {
  const end = key.map(String).findIndex((text) => Buffer.byteLength(text) > longestCertainText || text.endsWith("\0"))
  return end < 0 ? key : key.slice(0, end)
}

/** `head` ends with its id, which is 0 if the file is cut there. */
const rangeOf = (head: Values): Lost["key"] =>
  head.at(-1) === 0 ? [] : [Number(head[0]), `${Number(head[1])}-${Number(head[2])}`]

/** The head of a chunk follows from its records, if all of them are intact. */
const chunkOfRecords = (body: Uint8Array): Chunk | undefined => {
  const records = intactRecords(body) ?? []
  const [first] = records
  if (first === undefined) return undefined
  const sums = { session: first.a, last: -1, deliveries: 0, inline: 0, pendingBytes: 0 }
  for (const record of records) {
    if (record.a !== first.a || record.b <= sums.last) return undefined
    addTo(sums, record)
  }
  return { ...sums, first: first.b, size: body.length, body }
}

const chunkOfColumns = (row: Values, body: Uint8Array): Chunk | undefined => {
  const [session = 0, first = 0, last = 0, deliveries = 0, inline = 0, pendingBytes = 0, size] = row.map(Number)
  const isPossible = row.slice(0, -1).every(Number.isSafeInteger) && session > 0 && first <= last &&
    size === body.length
  return isPossible ? { session, first, last, deliveries, inline, pendingBytes, size, body } : undefined
}
