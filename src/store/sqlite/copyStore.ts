// Creates and restores backups. A backup is a copy of the database at one moment. A broker may write to the database at
// the same time.
// Invariant: the target file appears only when it is complete. A restore keeps the store that it replaces.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { createFreshDataFile } from "../../platform/dataFiles.ts"
import { storeFailure } from "../Engine.ts"
import { attempt, openDatabase } from "./openReader.ts"
import { takeLock } from "./takeLock.ts"

const syncFile = (file: string): void => {
  const handle = fs.openSync(file, "r+")
  fs.fsyncSync(handle)
  fs.closeSync(handle)
}

/** Copies `database` into an empty file. If that fails, for example on a full disk, the incomplete copy is deleted. */
const copyInto = (unfinished: string, database: DatabaseSync): void => {
  try {
    database.prepare("VACUUM INTO ?").run(unfinished)
    syncFile(unfinished)
  } catch (error) {
    for (const ending of ["", "-journal"]) fs.rmSync(unfinished + ending, { force: true })
    throw error
  }
}

const isFree = (file: string) =>
  Effect.suspend(() =>
    fs.existsSync(file) ? Effect.fail(storeFailure("other", `${file}: this file exists already`)) : Effect.void
  )

export const backupSqlite = (file: string, to: string) =>
  Effect.gen(function* () {
    yield* isFree(to)
    const database = yield* openDatabase(file, true)
    yield* attempt(to, () => {
      const unfinished = `${to}.unfinished`
      fs.rmSync(unfinished, { force: true })
      // Only the user who asked for the backup may read it, because other users may have access to the directory.
      fs.writeFileSync(unfinished, "", { flag: "wx", mode: 0o600 })
      copyInto(unfinished, database)
      fs.renameSync(unfinished, to)
    })
  }).pipe(Effect.scoped)

/** Returns the path of the replaced store, or undefined if there was none. */
export const restoreSqlite = (from: string, file: string, stamp: string) =>
  Effect.gen(function* () {
    yield* Effect.acquireRelease(
      attempt(file, () => takeLock({ file, name: file })),
      (lock) => Effect.sync(() => lock.close())
    )
    const backup = yield* openDatabase(from, true)
    return yield* attempt(file, () => {
      const unfinished = `${file}.restored`
      createFreshDataFile(unfinished, "", fs.statSync(file, { throwIfNoEntry: false }))
      copyInto(unfinished, backup)
      const kept = fs.existsSync(file) ? `${file}.replaced-${stamp}` : undefined
      for (const ending of ["", "-wal", "-shm"]) {
        if (kept !== undefined && fs.existsSync(file + ending)) fs.renameSync(file + ending, kept + ending)
      }
      fs.renameSync(unfinished, file)
      return kept
    })
  }).pipe(Effect.scoped)
