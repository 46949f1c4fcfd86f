// Ensures that only one broker uses a directory. The broker that holds the lock file may write to the database.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { checkDataFile, createDataFile } from "../../platform/dataFiles.ts"
import { newDatabase } from "../../platform/sqlite.ts"
import { openError, StoreError, storeError } from "./failures.ts"
import type { OpenOptions } from "./protocol.ts"

const prepareLockFile = (file: string): void => {
  checkDataFile(file)
  try {
    createDataFile(file)
  } catch {
    // SQLite reports the failure next, and openError finds the reason.
  }
}

/**
 * Holds the lock with an open transaction on a separate database. The system releases it when the process ends for any
 * reason.
 */
export const takeLock = ({ file, name }: Pick<OpenOptions, "file" | "name">): DatabaseSync => {
  let lock: DatabaseSync | undefined
  try {
    prepareLockFile(`${file}.lock`)
    lock = newDatabase(`${file}.lock`)
    // A full disk has no room for a journal.
    lock.exec("PRAGMA busy_timeout = 0; PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")
    return lock
  } catch (error) {
    lock?.close()
    const failure = openError(name, `${file}.lock`, error)
    throw failure.kind === "locked"
      ? new StoreError(
        "locked",
        `store ${name}: another emqttd uses this store; stop it, or start this one with another --data or node.data_dir`
      )
      : failure
  }
}

/** True if a broker holds the lock. */
export const isInUse = (file: string): boolean => {
  if (!fs.existsSync(`${file}.lock`)) return false
  const lock = newDatabase(`${file}.lock`, { readOnly: true })
  try {
    lock.prepare("PRAGMA schema_version").get()
    return false
  } catch (error) {
    if (storeError(file, error).kind === "locked") return true
    throw error
  } finally {
    lock.close()
  }
}
