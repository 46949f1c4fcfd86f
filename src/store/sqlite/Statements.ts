// The prepared statements of one connection. Each is created on first use. One INSERT statement writes many rows.
import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite"

/** Number of rows in one INSERT. More rows need more memory and save no time. */
const rowsAtOnce = 32

export type Row = Readonly<Record<string, unknown>>

/** A damaged column may have any type. */
export const bytesIn = (value: unknown): Uint8Array => value instanceof Uint8Array ? value : Buffer.from(String(value))

const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/**
 * Deno cuts a text at its first NUL character, which the keys of replicated records have. Returns the SELECT expression
 * that reads the column as bytes.
 */
export const asBytes = (column: string): string => `CAST(${column} AS BLOB)`

/** `value` is a text, or the bytes that `asBytes` gives. */
export const wholeText = (value: unknown): string => value instanceof Uint8Array ? decoder.decode(value) : String(value)

export class Statements {
  readonly pageBytes: number
  private readonly database: DatabaseSync
  private readonly prepared = new Map<string, StatementSync>()
  private isInTransaction = false

  constructor(database: DatabaseSync) {
    this.database = database
    this.pageBytes = this.pragma("page_size")
  }

  /** The size of the database without its free pages. */
  get usedBytes(): number {
    return (this.pragma("page_count") - this.pragma("freelist_count")) * this.pageBytes
  }

  pragma(name: string): number {
    return Number(Object.values(this.get(`PRAGMA ${name}`).get() ?? {})[0])
  }

  exec(sql: string): void {
    this.database.exec(sql)
  }

  /** Within another transaction, `work` becomes a part of that one. */
  transaction<A>(work: () => A): A {
    if (this.isInTransaction) return work()
    this.run("BEGIN IMMEDIATE")
    this.isInTransaction = true
    try {
      const result = work()
      this.run("COMMIT")
      return result
    } catch (error) {
      this.rollBack()
      throw error
    } finally {
      this.isInTransaction = false
    }
  }

  private rollBack(): void {
    try {
      this.database.exec("ROLLBACK")
    } catch {
      // SQLite has rolled back already after the failure.
    }
  }

  private get(sql: string): StatementSync {
    let statement = this.prepared.get(sql)
    if (statement === undefined) {
      statement = this.database.prepare(sql)
      this.prepared.set(sql, statement)
    }
    return statement
  }

  run(sql: string, ...values: ReadonlyArray<SQLInputValue>): void {
    this.get(sql).run(...values)
  }

  /** Returns false if no row has changed. */
  change(sql: string, ...values: ReadonlyArray<SQLInputValue>): boolean {
    return this.get(sql).run(...values).changes > 0
  }

  all(sql: string, ...values: ReadonlyArray<SQLInputValue>): ReadonlyArray<Row> {
    return this.get(sql).all(...values)
  }

  /** `into`: "INSERT INTO t VALUES"; `values`: those of all rows, one after another. */
  insert(into: string, columns: number, values: ReadonlyArray<SQLInputValue>): void {
    const row = `(${"?,".repeat(columns - 1)}?)`
    const many = columns * rowsAtOnce
    let at = 0
    if (values.length >= many) {
      const statement = this.get(`${into} ${`${row},`.repeat(rowsAtOnce - 1)}${row}`)
      for (; at + many <= values.length; at += many) statement.run(...values.slice(at, at + many))
    }
    if (at >= values.length) return
    const statement = this.get(`${into} ${row}`)
    for (; at < values.length; at += columns) statement.run(...values.slice(at, at + columns))
  }
}
