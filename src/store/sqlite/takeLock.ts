// The lock file and the marker files beside a store, which decide whether a broker may open it. Only the broker that
// holds the lock writes to the database.
import * as fs from "node:fs"
import * as path from "node:path"
import type { DatabaseSync } from "node:sqlite"
import { checkDataFile, createDataFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { hints, installationOf } from "../../base/platform/installation.ts"
import { newDatabase } from "../../base/platform/sqlite.ts"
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
    if (failure.kind !== "locked") throw failure
    const installation = installationOf(file)
    const remedy = installation === "manual"
      ? "; stop it, or start this one with another --data or node.data_dir"
      : `. ${hints[installation].stop}`
    throw new StoreError("locked", `store ${name}: another emqttd uses this store${remedy}`)
  }
}

/** No broker gets the lock until the result is closed. Throws if one has it. It writes nothing. */
export const shareLock = (file: string): DatabaseSync | undefined => {
  if (!fs.existsSync(`${file}.lock`)) return undefined
  const lock = newDatabase(`${file}.lock`, { readOnly: true })
  try {
    lock.exec("BEGIN")
    lock.prepare("PRAGMA schema_version").get()
    return lock
  } catch (error) {
    lock.close()
    throw error
  }
}

/** True if a broker holds the lock. */
export const isInUse = (file: string): boolean => {
  try {
    shareLock(file)?.close()
    return false
  } catch (error) {
    if (storeError(file, error).kind === "locked") return true
    throw error
  }
}

/**
 * A file beside a store says that a restore is replacing it. After a crash, some stores of the node may be from the
 * backup, and others may be missing or newer. So the broker does not open a store with this mark.
 */
const restoreMarkOf = (file: string): string => `${file}.restoring`

export const markRestore = (file: string): void => {
  createDataFile(restoreMarkOf(file))
  syncFolder(path.dirname(file))
}

export const unmarkRestore = (file: string): void => {
  if (!fs.existsSync(restoreMarkOf(file))) return
  fs.rmSync(restoreMarkOf(file))
  syncFolder(path.dirname(file))
}

export const requireNoRestore = ({ file, name }: Pick<OpenOptions, "file" | "name">): void => {
  if (!fs.existsSync(restoreMarkOf(file))) return
  throw new StoreError("failing", `store ${name}: a restore was interrupted; run emqttd store restore again`)
}

/**
 * SQLite takes a file of 0 bytes for a new database. A mark beside the store tells a file that was cut from a new one.
 */
const usedMarkOf = (file: string): string => `${file}.used`

export const markUsed = (file: string): void => void createDataFile(usedMarkOf(file))

/** An operator who deletes the file asks for a new store. */
export const requireNotEmptied = ({ file, name }: Pick<OpenOptions, "file" | "name">): void => {
  if (!fs.existsSync(usedMarkOf(file))) return
  if (!fs.existsSync(file)) return fs.rmSync(usedMarkOf(file))
  if (fs.statSync(file).size > 0) return
  const advice = `restore a backup with "emqttd store restore FILE", or delete the file to start with an empty store`
  throw new StoreError("damaged", `store ${name}: the file is damaged, it has 0 bytes; ${advice}`)
}
