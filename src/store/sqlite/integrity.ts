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

const walDamage = "the write-ahead log is damaged before its last commit"

const pageErrors = (database: DatabaseSync): ReadonlyArray<string> =>
  database.prepare(`PRAGMA integrity_check(${maxErrors})`).all()
    .map((row) => String(Object.values(row)[0]))
    .filter((line) => line !== "ok")

/** One line for each. With any of them, reads may miss rows and not notice it. */
export const structureErrors = (database: DatabaseSync, file: string, isSynced: boolean): ReadonlyArray<string> => [
  ...isWalDamaged(file, isSynced) ? [walDamage] : [],
  ...pageErrors(database)
]

const damage = (file: string, error: string): StoreError => {
  const reason = error.replaceAll("\n", " ")
  return new StoreError("damaged", `store ${file}: the file is damaged (${reason}); see "emqttd store repair --help"`)
}

/** A copy keeps a damaged row with its wrong checksum. But it would lack hidden rows, and look intact. */
export const requireSoundPages = (database: DatabaseSync, name: string): void => {
  const [error] = pageErrors(database)
  if (error !== undefined) throw damage(name, error)
}

/** A copy would lack the later commits. */
export const requireSoundWal = (file: string, isSynced = false): void => {
  if (isWalDamaged(file, isSynced)) throw damage(file, walDamage)
}
