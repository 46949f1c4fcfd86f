// The writer's connection to the database. It finds damage, contains it and reports what is lost.
// Invariant: work sees only intact rows.
import type { DatabaseSync } from "node:sqlite"
import type { LogSink } from "../../metrics/EventLog.ts"
import { newDatabase } from "../../platform/sqlite.ts"
import { LogStore } from "../log/LogStore.ts"
import { LossRecorder } from "../log/LossRecorder.ts"
import { runNow } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { BrokenStructure, StoreError, storeError } from "./failures.ts"
import { findDamage } from "./findDamage.ts"
import { addTimeChecksum } from "./highestRow.ts"
import { checkChunkHeads } from "./indexEntries.ts"
import { migrate } from "./migrate.ts"
import { withPages } from "./pages/Pages.ts"
import type { OpenOptions } from "./protocol.ts"
import { logDamage } from "./quarantine.ts"
import { finishSalvage, salvage } from "./salvage.ts"
import { prepareSchema, storeVersion } from "./schema.ts"
import { SqliteTables } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"

export interface Opened {
  readonly statements: Statements
  readonly tables: SqliteTables
  readonly store: LogStore<never>
}

export class GuardedDatabase {
  /** A salvage replaces it. */
  database: DatabaseSync
  private readonly options: OpenOptions
  private readonly notice: LogSink
  private readonly onLoss: (loss: Loss) => void
  /** Undefined until the file has been read, and again after it was replaced because of damage. */
  private opened: Opened | undefined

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
    this.database.close()
  }

  private open(): Opened {
    const { notice, options } = this
    const version = prepareSchema(this.database, options.name, options.sync)
    const statements = new Statements(this.database)
    const losses = new LossRecorder(logDamage(options.name, notice), this.onLoss)
    if (version < storeVersion) migrate(statements, version, options, { notice, losses })
    checkChunkHeads(statements)
    addTimeChecksum(statements)
    const tables = new SqliteTables(statements, storeVersion, losses.onDamage)
    // The former process or the migration may have left a long write-ahead log.
    tables.pagesWritten = 1
    return { statements, tables, store: runNow(LogStore.open(tables, losses, options.limits)) }
  }

  /** Runs `work`. If the file is damaged, saves the readable rows into a new file and runs `work` again. */
  use<A>(work: (opened: Opened) => A): A {
    try {
      return this.settled(work)
    } catch (error) {
      if (error instanceof StoreError || storeError("", error).kind !== "damaged") throw error
      this.database.close()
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
      if (!opened.store.losses.isSaved) runNow(opened.store.write())
    } catch (error) {
      // Reads go on while the disk is full. The next checkpoint stores the losses, or reports its failure.
      if (storeError("", error).kind === "damaged") throw error
    }
    return result
  }
}
