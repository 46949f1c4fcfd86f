// Copies the snapshot of a store page by page. Unlike VACUUM INTO, that can stop at any time.
import type { DatabaseSync } from "node:sqlite"
import { newDatabase, sqlite } from "../../../base/platform/sqlite.ts"
import { requireSoundPages } from "../../../store/sqlite/integrity.ts"
import { numberOf } from "../../../store/sqlite/schema.ts"
import { copyStepBytes } from "../../../store/transfer/CopyRoom.ts"
import { dropBackupTable } from "./backupFile.ts"

/** The size of a copy before `tidyCopy`. */
export const snapshotBytes = (snapshot: DatabaseSync): number =>
  numberOf(snapshot, "page_count") * numberOf(snapshot, "page_size")

/** `to` is an empty file. `check` runs between two steps, and ends the copy by throwing. */
export const copySnapshot = async (snapshot: DatabaseSync, to: string, check: () => void): Promise<void> => {
  const rate = Math.ceil(copyStepBytes / numberOf(snapshot, "page_size"))
  await sqlite().backup(snapshot, to, { rate, progress: check })
}

/**
 * The copy has the same pages as the store, so the store's snapshot need not stay open for this check. Afterwards the
 * copy is one file without free pages, which may hold deleted data. `store` is the name for errors.
 */
export const tidyCopy = (file: string, store: string): void => {
  const database = newDatabase(file)
  try {
    database.exec("PRAGMA journal_mode = DELETE; PRAGMA synchronous = OFF")
    requireSoundPages(database, store)
    // The store may be a backup that somebody has copied into place.
    dropBackupTable(database)
    // Deno's `exec` would free only one page.
    database.prepare("PRAGMA incremental_vacuum").all()
  } finally {
    database.close()
  }
}
