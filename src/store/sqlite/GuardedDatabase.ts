// The writer's connection to the database. It finds damage, contains it and reports what is lost.
// Invariant: work sees only intact rows.
import type { DatabaseSync } from "node:sqlite"
import { newDatabase } from "../../platform/sqlite.ts"
import { LogStore } from "../log/LogStore.ts"
import { Losses } from "../log/Losses.ts"
import { runNow } from "../log/Tables.ts"
import type { Loss } from "../Loss.ts"
import { StoreTrouble, troubleOf } from "./failures.ts"
import { migrate } from "./migrate.ts"
import type { Notice, OpenOptions } from "./protocol.ts"
import { salvage } from "./salvage.ts"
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
  private readonly notice: Notice
  private readonly onLoss: (loss: Loss) => void
  /** Undefined until the file has been read, and again after it was replaced because of damage. */
  private opened: Opened | undefined

  /** The caller holds the lock of the file. */
  constructor(options: OpenOptions, notice: Notice, onLoss: (loss: Loss) => void) {
    this.options = options
    this.notice = notice
    this.onLoss = onLoss
    this.database = newDatabase(options.file)
  }

  close(): void {
    this.database.close()
  }

  private open(): Opened {
    const { notice, options } = this
    const version = prepareSchema(this.database, options.name, options.sync)
    const statements = new Statements(this.database)
    const message = `store ${options.name}: a damaged row was moved to the table "damaged"`
    const losses = new Losses(({ key, table }) => notice("error", message, { table, key: key.join(" ") }), this.onLoss)
    if (version < storeVersion) migrate(statements, version, options, { notice, losses })
    const tables = new SqliteTables(statements, storeVersion, options.name, losses.onDamage)
    // The former process or the migration may have left a long write-ahead log.
    tables.pagesWritten = 1
    return { statements, tables, store: runNow(LogStore.open(tables, losses, options.limits)) }
  }

  /** Runs `work`. If the file is damaged, saves the readable rows into a new file and runs `work` again. */
  use<A>(work: (opened: Opened) => A): A {
    try {
      return this.settled(work)
    } catch (error) {
      if (error instanceof StoreTrouble || troubleOf("", error).kind !== "damaged") throw error
    }
    this.opened = undefined
    this.database.close()
    try {
      const { damaged, gaps, kept, rows } = salvage(this.options, new Date().toISOString().replaceAll(":", "-"))
      this.notice("error", `store ${this.options.name}: the file was damaged; all readable rows are in a new file`, {
        rows_saved: rows,
        rows_damaged: damaged,
        unreadable_places: gaps,
        damaged_file_kept: kept
      })
    } finally {
      this.database = newDatabase(this.options.file)
    }
    return this.settled(work)
  }

  private settled<A>(work: (opened: Opened) => A): A {
    const opened = this.opened ??= this.open()
    const result = work(opened)
    try {
      if (!opened.store.losses.isSaved) runNow(opened.store.write())
    } catch (error) {
      // Reads go on while the disk is full. The next fold stores the losses, or reports its failure.
      if (troubleOf("", error).kind === "damaged") throw error
    }
    return result
  }
}
