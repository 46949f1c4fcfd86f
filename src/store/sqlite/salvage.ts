// Replaces a damaged database by a new one with all readable rows, new indexes and the records of what is lost. The
// damaged database is kept beside it, unchanged.
// Invariant: after a crash at any point, the next start finds the damaged database or the complete new one.
import * as fs from "node:fs"
import * as path from "node:path"
import { createFreshDataFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { errorCode, errorMessage } from "../../base/std/errors.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import type { Loss } from "../Loss.ts"
import { versionOfTables } from "../migration/format2/sqliteSchema.ts"
import { StoreError, storeError } from "./failures.ts"
import { decodePage } from "./pages/cells.ts"
import { Header, type Pages, withPages } from "./pages/Pages.ts"
import { pageBytes } from "./pages/scanWal.ts"
import { readSchema } from "./pages/trees.ts"
import type { OpenOptions } from "./protocol.ts"
import { RowRescue } from "./RowRescue.ts"
import { prepareSchema } from "./schema.ts"
import { logDamage } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"

type Store = Pick<OpenOptions, "file" | "name" | "sync">

const endings = ["", "-wal", "-shm", "-journal"]
const unfinishedOf = (file: string): string => `${file}.salvaged`
const finishedOf = (file: string): string => `${file}.rebuilt`

const remove = (file: string): void => endings.forEach((ending) => fs.rmSync(file + ending, { force: true }))

interface Cause {
  /** Where the damage was found. */
  readonly part: string
  /** Losses that were reported, but that the damaged database could not store. */
  readonly unsaved?: ReadonlyArray<Loss>
}

/** The caller holds the lock, and has no connection. Returns the losses. */
export const salvage = (
  { file, name, sync }: Store,
  { part, unsaved = [] }: Cause,
  notice: LogSink
): ReadonlyArray<Loss> => {
  const unfinished = unfinishedOf(file)
  let rescue: RowRescue
  try {
    remove(unfinished)
    createFreshDataFile(unfinished, "", fs.statSync(file))
    rescue = withPages(file, sync, (pages) => copy(pages, { file: unfinished, name }, unsaved, notice))
  } catch (error) {
    remove(unfinished)
    const advice = storeError(name, error).kind === "full"
      ? "the disk has no room for a repaired copy; free as much space as the file has"
      : `no data could be saved (${errorMessage(error)}); ` +
        `restore a backup with "emqttd store restore FILE", or move the file away`
    throw new StoreError("damaged", `store ${name}: the file is damaged and ${advice}`)
  }
  fs.renameSync(unfinished, finishedOf(file))
  const kept = putInPlace(file)
  notice("error", `store ${name}: the file was damaged; all readable rows are in a new file`, {
    found_in: part,
    rows_saved: rescue.rows,
    rows_damaged: rescue.damaged,
    unreadable_places: rescue.gaps,
    losses: rescue.losses.length,
    damaged_file_kept: kept
  })
  return rescue.losses
}

/** Call it with the lock, before the database is opened. */
export const finishSalvage = (file: string): void => {
  if (!fs.existsSync(finishedOf(file))) return
  if (fs.statSync(file, { throwIfNoEntry: false })?.size) remove(finishedOf(file))
  else putInPlace(file)
}

/** Returns the new path of the damaged database. */
const putInPlace = (file: string): string => {
  const kept = `${file}.damaged-${new Date().toISOString().replaceAll(":", "-")}`
  const rename = (from: string, to: string) => {
    try {
      fs.renameSync(from, to)
    } catch (error) {
      if (errorCode(error) !== "EBUSY") throw error
      const advice = "If it is mounted by itself, mount its directory instead"
      throw new StoreError("damaged", `${file} is damaged, and cannot be replaced because it is busy. ${advice}`)
    }
    syncFolder(path.dirname(file))
  }
  for (const ending of endings) if (fs.existsSync(file + ending)) rename(file + ending, kept + ending)
  rename(finishedOf(file), file)
  return kept
}

const copy = (
  pages: Pages,
  { file, name }: Omit<Store, "sync">,
  unsaved: ReadonlyArray<Loss>,
  notice: LogSink
): RowRescue => {
  // The header may be wrong about the reserved bytes.
  if (decodePage(pages.header, Header.end, true, pageBytes).isSound) pages.usableBytes = pageBytes
  const schema = readSchema(pages)
  const format = versionOfTables(schema, pages.header.readUInt32BE(Header.userVersion))
  const database = newDatabase(file)
  try {
    prepareSchema(database, name, true, Math.max(format, 2))
    // A write-ahead log would need the same space again.
    database.exec("PRAGMA journal_mode = MEMORY")
    const statements = new Statements(database)
    const rescue = new RowRescue(pages, schema, statements, logDamage(name, notice))
    rescue.losses.push(...unsaved)
    statements.transaction(() => rescue.copyAll(format))
    if (rescue.rows === 0 && rescue.gaps > 0) throw new Error("no row can be read")
    return rescue
  } finally {
    database.close()
  }
}
