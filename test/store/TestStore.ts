// Runs a test once for SQLite and once for PostgreSQL, with an empty store whose tables it can see and change.
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import * as fs from "node:fs"
import { DatabaseSync } from "node:sqlite"
import type { TestOptions } from "vitest"
import type { LogFields, LogSink } from "../../src/metrics/EventLog.ts"
import type { Engine, OpenEngine, OpenReader } from "../../src/store/Engine.ts"
import { defaultLimits, type LogLimits } from "../../src/store/log/limits.ts"
import { openPostgres, openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { openSqliteReader } from "../../src/store/sqlite/openReader.ts"
import { openSqlite } from "../../src/store/sqlite/SqliteEngine.ts"
import { type MoreRows, writePostgres2, writeSqlite2 } from "../support/formats/format2.ts"
import { writePostgres, writeSqlite } from "../support/formats/released.ts"
import { missingPostgres, PostgresDatabase, PostgresServer } from "../support/PostgresServer.ts"
import { type SqliteFolder, sqliteFolder } from "./sqliteFolder.ts"

export abstract class TestStore {
  abstract readonly engine: "sqlite" | "postgres"
  abstract readonly read: OpenReader
  /** The arguments with which a command finds this store. */
  abstract readonly args: ReadonlyArray<string>
  abstract readonly version: number
  /** The file or the address. */
  abstract readonly location: string
  readonly log: Array<readonly [message: string, fields: LogFields]> = []
  protected readonly sink: LogSink = (_, message, fields) => void this.log.push([message, fields])

  abstract open(limits?: Partial<LogLimits>): OpenEngine
  /** Runs `work`, and leaves the store as a kill would. */
  abstract crashAfter(work: (engine: Engine) => Effect.Effect<unknown, unknown>): Effect.Effect<void, unknown>
  abstract writeReleased(release: string): void
  abstract writeFormat2(moreRows?: MoreRows): void
  /** Runs one statement, and returns the first value of its result. */
  abstract sql(statement: string): string
  /** Overwrites this text in the bodies of a table. */
  abstract spoil(table: string, text: string): void
  /** The size on disk. PostgreSQL reuses the space of deleted rows and need not return it, so it is compacted first. */
  abstract size(): number

  count(from: string): number {
    return Number(this.sql(`SELECT count(*) FROM ${from}`))
  }

  /** The damaged rows that the log has named. */
  get damaged(): ReadonlyArray<string> {
    return this.log.flatMap(([, { key, table }]) => table === undefined ? [] : `${table} ${key}`)
  }
}

export class SqliteStore extends TestStore {
  readonly engine = "sqlite"
  readonly folder: SqliteFolder
  readonly read: OpenReader
  readonly args: ReadonlyArray<string>

  constructor(folder: SqliteFolder) {
    super()
    this.folder = folder
    this.read = openSqliteReader(folder.file)
    this.args = ["--data", folder.directory]
  }

  get location(): string {
    return this.folder.file
  }

  get version(): number {
    return Number(this.sql("PRAGMA user_version"))
  }

  open(limits?: Partial<LogLimits>): OpenEngine {
    const { file } = this.folder
    return openSqlite({ file, durability: "process", log: this.sink, limits: { ...defaultLimits, ...limits } })
  }

  crashAfter(work: (engine: Engine) => Effect.Effect<unknown, unknown>) {
    const files = [this.folder.file, `${this.folder.file}-wal`]
    return Effect.scoped(Effect.flatMap(this.open(), (engine) =>
      // The engine responds to the read after the work that follows its last commit, so the files are at rest.
      Effect.map(Effect.andThen(work(engine), engine.recordKinds), () =>
        files.map((file) => [file, fs.readFileSync(file)] as const))))
      .pipe(Effect.map((saved) => saved.forEach(([file, bytes]) => fs.writeFileSync(file, bytes))))
  }

  writeReleased(release: string): void {
    writeSqlite(release, this.folder.directory)
  }

  writeFormat2(moreRows?: MoreRows): void {
    writeSqlite2(this.folder.directory, moreRows)
  }

  sql(statement: string): string {
    const database = new DatabaseSync(this.folder.file)
    try {
      database.exec("PRAGMA busy_timeout = 60000")
      return String(Object.values(database.prepare(statement).all()[0] ?? {})[0] ?? "")
    } finally {
      database.close()
    }
  }

  spoil(table: string, text: string): void {
    const at = `instr(body, CAST('${text}' AS BLOB))`
    const body = `substr(body, 1, ${at} - 1) || '${"!".repeat(text.length)}' || substr(body, ${at} + ${text.length})`
    assert.isNotEmpty(this.sql(`UPDATE ${table} SET body = CAST(${body} AS BLOB) WHERE ${at} > 0 RETURNING 1`))
  }

  size(): number {
    return fs.statSync(this.folder.file).size
  }
}

export class PostgresStore extends TestStore {
  readonly engine = "postgres"
  readonly server: PostgresDatabase
  readonly schema: string
  readonly url: string
  readonly read: OpenReader
  readonly args: ReadonlyArray<string>

  /** `url` may name another user, or a pooler. */
  constructor(server: PostgresDatabase, schema: string, url = server.url(schema)) {
    super()
    this.server = server
    this.schema = schema
    this.url = url
    this.read = openPostgresReader(url)
    this.args = ["--set", "store.engine=postgres", "--set", `store.url=${url}`]
  }

  get location(): string {
    return this.url
  }

  get version(): number {
    return Number(this.sql("SELECT version FROM highest"))
  }

  open(limits?: Partial<LogLimits>): OpenEngine {
    const { url } = this
    return openPostgres({ url, durability: "process", log: this.sink, limits: { ...defaultLimits, ...limits } })
  }

  /** This engine writes nothing when it closes. */
  crashAfter(work: (engine: Engine) => Effect.Effect<unknown, unknown>) {
    return Effect.asVoid(Effect.scoped(Effect.flatMap(this.open(), work)))
  }

  writeReleased(release: string): void {
    writePostgres(release, this.server, this.schema)
  }

  writeFormat2(moreRows?: MoreRows): void {
    writePostgres2(this.server, this.schema, moreRows)
  }

  sql(statement: string): string {
    return this.server.query(`SET search_path = ${this.schema}; ${statement}`).replace(/^SET\n?/, "")
  }

  spoil(table: string, text: string): void {
    const at = `position('${text}' IN body)`
    const body = `overlay(body PLACING '${"!".repeat(text.length)}' FROM ${at})`
    assert.notStrictEqual(this.sql(`UPDATE ${table} SET body = ${body} WHERE ${at} > 0`), "UPDATE 0")
  }

  /** Deletes the start of a value that the server keeps outside its row. The server then fails to read the value. */
  loseLargeValue(table: string, start: string): void {
    const outside = this.sql(`SELECT reltoastrelid::regclass FROM pg_class WHERE oid = '${table}'::regclass`)
    this.server.query("CREATE EXTENSION IF NOT EXISTS pg_surgery")
    this.server.query(
      `SELECT heap_force_kill('${outside}', array_agg(ctid)) FROM ${outside} WHERE position('${start}' IN chunk_data) > 0`
    )
  }

  size(): number {
    const tables = ["log", "queue", "shared_message", "retained"].map((table) => `${this.schema}.${table}`)
    this.server.query(`VACUUM FULL ${tables.join()}`)
    return Number(this.sql(`SELECT ${tables.map((table) => `pg_total_relation_size('${table}')`).join(" + ")}`))
  }
}

type Test<Where> = (store: Where) => Generator<Effect.Effect<unknown, unknown, Scope.Scope>, unknown>

export const inSqlite = (title: string, test: Test<SqliteStore>, options: TestOptions = {}): void =>
  it.live(
    `sqlite: ${title}`,
    () => Effect.scoped(Effect.flatMap(sqliteFolder, (folder) => Effect.gen(() => test(new SqliteStore(folder))))),
    options
  )

/** Creates a database for the tests of the calling file. `missing` is a reason to skip a test. */
export const withPostgres = (create = () => PostgresDatabase.create()) => {
  let server: PostgresDatabase
  let schemas = 0
  beforeAll(() => void (missingPostgres === undefined && (server = create())))
  afterAll(() => void (server instanceof PostgresServer && server.stop()))
  const inPostgres = (title: string, test: Test<PostgresStore>, missing?: string): void =>
    it.live(`postgres: ${title}`, (context) => {
      context.skip((missingPostgres ?? missing) !== undefined, missingPostgres ?? missing)
      return Effect.scoped(Effect.gen(() => test(new PostgresStore(server, `store_${++schemas}`))))
    })
  const inBoth = (title: string, test: Test<TestStore>): void => {
    inSqlite(title, test)
    inPostgres(title, test)
  }
  return { inBoth, inPostgres }
}
