// Checks the whole file of a store for commands, which only read. A broker may be using it.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { StoreError } from "./failures.ts"
import { openWal, scanWal } from "./pages/scanWal.ts"
import { isInUse } from "./takeLock.ts"

/** Limit of problems that `integrity_check` lists. */
const maxErrors = 20

/** The log of a running broker changes during the scan, and readers see all its commits anyway. */
export const isWalDamaged = (file: string, isSynced: boolean): boolean => {
  const handle = openWal(file)
  if (handle === undefined) return false
  try {
    return scanWal(handle, isSynced).damage !== undefined && !isInUse(file)
  } finally {
    fs.closeSync(handle)
  }
}

/** One line for each. With any of them, reads may miss rows and not notice it. */
export const structureErrors = (database: DatabaseSync, file: string, isSynced: boolean): ReadonlyArray<string> => [
  ...isWalDamaged(file, isSynced) ? ["the write-ahead log is damaged before its last commit"] : [],
  ...database.prepare(`PRAGMA integrity_check(${maxErrors})`).all()
    .map((row) => String(Object.values(row)[0]))
    .filter((line) => line !== "ok")
]

/** A copy keeps a damaged row with its wrong checksum. But it would lack hidden rows, and look intact. */
export const requireSoundStructure = (database: DatabaseSync, file: string, isSynced = false): void => {
  const [error] = structureErrors(database, file, isSynced)
  if (error === undefined) return
  const reason = error.replaceAll("\n", " ")
  throw new StoreError("damaged", `store ${file}: the file is damaged (${reason}); see "emqttd store repair --help"`)
}
