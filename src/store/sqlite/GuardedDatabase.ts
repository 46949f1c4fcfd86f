// The writer's connection to the database. It finds damage, contains it and reports what is lost. Its callers see only intact
// rows.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { newDatabase } from "../../base/platform/sqlite.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { LogStore } from "../log/LogStore.ts"
import { LossRecorder } from "../log/LossRecorder.ts"
import { runNow } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { migrateTables } from "../migration/format2/migrateSqlite.ts"
import { layoutsOf, versionOfTables } from "../migration/format2/sqliteSchema.ts"
import { RowMigration } from "../migration/RowMigration.ts"
import { hasLog, isKnownVersion } from "../migration/versions.ts"
import { storeVersion } from "../storeVersion.ts"
import { BrokenStructure, StoreError, storeError } from "./failures.ts"
import { checkChunkHeads } from "./indexEntries.ts"
import { entryOf, type TableLayout } from "./layout.ts"
import { OpenFiles } from "./OpenFiles.ts"
import { OverwriteWatch } from "./OverwriteWatch.ts"
import { Header, type Pages, Use, withPages } from "./pages/Pages.ts"
import { pageBytes } from "./pages/scanWal.ts"
import { isTreeSound, readSchema, type SchemaEntry } from "./pages/trees.ts"
import type { OpenOptions } from "./protocol.ts"
import { finishSalvage, salvage } from "./salvage.ts"
import { applicationId, isOwnStatement, limitCache, prepareSchema } from "./schema.ts"
import { addTimeChecksum, logDamage, SqliteTables } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"
import { WalSync } from "./WalSync.ts"

export interface Opened {
  readonly statements: Statements
  readonly tables: SqliteTables
  readonly store: LogStore<never>
  /** A salvage makes a new one, which begins anew. */
  readonly migration: RowMigration<never>
}

export class GuardedDatabase {
  /** A salvage replaces it. */
  database: DatabaseSync
  /** The database, and the files that SQLite keeps beside it. Both are empty until the database has been read. */
  mainFile = new OpenFiles([])
  sideFiles = new OpenFiles([])
  private readonly options: OpenOptions
  private readonly notice: LogSink
  private readonly onLoss: (loss: Loss) => void
  /** Undefined until the file has been read, and again after it was replaced because of damage. */
  private opened: Opened | undefined
  private walSync: WalSync | undefined
  private overwrites: OverwriteWatch | undefined

  /** The caller holds the lock of the file. */
  constructor(options: OpenOptions, notice: LogSink, onLoss: (loss: Loss) => void) {
    this.options = options
    this.notice = notice
    this.onLoss = onLoss
    finishSalvage(options.file)
    const part = withPages(options.file, options.sync, findDamage)
    if (part !== undefined) this.salvage(part)
    this.database = newDatabase(options.file)
  }

  close(): void {
    this.walSync?.close()
    this.walSync = undefined
    if (this.database.isOpen) this.database.close()
  }

  get isOverwritten(): boolean {
    return this.overwrites?.isOverwritten === true
  }

  /** Returns false if a reader has held it up. */
  checkpointWal(mode: "PASSIVE" | "TRUNCATE"): boolean {
    try {
      return this.database.prepare(`PRAGMA wal_checkpoint(${mode})`).get()?.["busy"] === 0
    } finally {
      this.overwrites?.remember()
    }
  }

  /** Moves the whole write-ahead log into the database, through the open files. */
  emptyWal(): void {
    this.walSync?.repair()
    if (!this.checkpointWal("TRUNCATE")) {
      throw new StoreError("locked", `store ${this.options.name}: another process reads it`)
    }
  }

  private open(): Opened {
    const { notice, options } = this
    const version = prepareSchema(this.database, options.name, options.sync)
    const target = fs.realpathSync(options.file)
    this.mainFile = new OpenFiles([options.file])
    this.sideFiles = new OpenFiles([`${target}-wal`, `${target}-shm`])
    limitCache(this.database, options.cacheBytes)
    const statements = new Statements(this.database)
    const losses = new LossRecorder(logDamage(options.name, notice), this.onLoss)
    if (!hasLog(version)) migrateTables(statements, version, options, { notice, losses })
    checkChunkHeads(statements)
    addTimeChecksum(statements)
    if (options.sync) this.walSync ??= WalSync.open(statements, target)
    const tables = new SqliteTables(statements, storeVersion, losses.onDamage, this.walSync)
    // The former process or the migration may have left a long write-ahead log.
    tables.pagesWritten = 1
    const store = runNow(LogStore.open(tables, losses, options.limits))
    this.overwrites = new OverwriteWatch(target, tables)
    return { statements, tables, store, migration: new RowMigration(tables, store) }
  }

  /** Runs `work`, which may write. */
  use<A>(work: (opened: Opened) => A): A {
    this.walSync?.repair()
    return this.read(work)
  }

  /** Runs `work`. If the file is damaged, saves the readable rows into a new file and runs `work` again. */
  read<A>(work: (opened: Opened) => A): A {
    try {
      return this.settled(work)
    } catch (error) {
      if (error instanceof StoreError || storeError("", error).kind !== "damaged") throw error
      // A salvage reads the files by their paths.
      const displaced = this.mainFile.findDisplaced() ?? this.sideFiles.findDisplaced()
      if (displaced !== undefined || this.isOverwritten) throw error
      this.close()
      this.overwrites = undefined
      this.mainFile = this.sideFiles = new OpenFiles([])
      try {
        this.salvage(error instanceof BrokenStructure ? error.message : "a page")
      } finally {
        finishSalvage(this.options.file)
        this.database = newDatabase(this.options.file)
      }
    }
    return this.settled(work)
  }

  private salvage(part: string): void {
    const unsaved = this.opened?.store.losses.unsaved ?? []
    this.opened = undefined
    for (const loss of salvage(this.options, { part, unsaved }, this.notice)) this.onLoss(loss)
  }

  private settled<A>(work: (opened: Opened) => A): A {
    const opened = this.opened ??= this.open()
    const result = work(opened)
    try {
      if (!opened.store.losses.isSaved && this.walSync?.needsRepair !== true) runNow(opened.store.write())
    } catch (error) {
      // Reads go on while the disk is full. The next checkpoint stores the losses, or reports its failure.
      if (storeError("", error).kind === "damaged") throw error
    }
    return result
  }
}

/** Offsets in the header, each with its highest value: the versions of the file and of the schema, and the encoding. */
const headerLimits = [[18, 2], [19, 2], [47, 4], [59, 1]] as const

/**
 * Looks for damage that would hide rows, before SQLite opens a store and drops the evidence. SQLite's own check would
 * read the whole file. This reads the write-ahead log, the indexes, and the tables that a start reads anyway.
 * Every other row is looked up by a key from these, so a read notices if it is missing. Returns the name of
 * the first damaged part. SQLite and `requireStore` refuse the files that this cannot read.
 */
const findDamage = (pages: Pages): string | undefined => {
  const { count, header } = pages
  if (count > 0 && count * pageBytes < Header.end) return "header"
  const version = header.readUInt32BE(Header.userVersion)
  const isOurs = header.readUInt32BE(Header.applicationId) === applicationId && isKnownVersion(version)
  if (!isOurs || header.readUInt16BE(Header.pageSize) !== pageBytes) return undefined
  if (pages.walDamage !== undefined) return "write-ahead log"
  if (header.readUInt32BE(Header.pageCount) !== count) return "length of the file"
  if (headerLimits.some(([at, most]) => header.readUInt8(at) > most)) return "header"
  const schema = readSchema(pages)
  const format = versionOfTables(schema, version)
  if (format !== version || !isTreeSound(pages, 1)) return "schema"
  if (!["damaged", "time_checksum"].every((name) => isOwnStatement(entryOf(schema, name)?.sql ?? ""))) return "schema"
  if (!isFreeListSound(pages)) return "list of free pages"
  return layoutsOf(format).find((table) => !isTableSound(pages, schema, table))?.name
}

const isTableSound = (pages: Pages, schema: ReadonlyArray<SchemaEntry>, layout: TableLayout): boolean => {
  const { hasRowids, index, key, name } = layout
  const [table, tree] = [entryOf(schema, name), entryOf(schema, index ?? name)]
  if (table === undefined || tree === undefined || !isOwnStatement(table.sql) || !isOwnStatement(tree.sql)) return false
  // The deliveries have the keys of these.
  if (name === "shared_message" || name === "message") return true
  return isTreeSound(pages, tree.root, hasRowids && index === undefined ? undefined : key)
}

/** A wrong number in this list would make SQLite overwrite a page that is in use. */
const isFreeListSound = (pages: Pages): boolean => {
  const seen = new Uint8Array(pages.count + 1)
  let missing = pages.header.readUInt32BE(Header.freePages)
  const claim = (page: number): boolean => {
    const isFree = seen[page] === 0 && pages.isUsedAs(page, Use.free)
    seen[page] = 1
    missing--
    return isFree
  }
  for (let trunk = pages.header.readUInt32BE(Header.firstFreePage); trunk > 0;) {
    const bytes = pages.read(trunk)
    const end = 8 + 4 * bytes.readUInt32BE(4)
    if (!claim(trunk) || end > pageBytes) return false
    for (let at = 8; at < end; at += 4) if (!claim(bytes.readUInt32BE(at))) return false
    trunk = bytes.readUInt32BE(0)
  }
  return missing === 0
}
