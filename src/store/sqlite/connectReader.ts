// Opens a store for reading, also on a full disk and on a read-only file system.
// Invariant: the reader sees the commits in the write-ahead log, or it fails.
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { pathToFileURL } from "node:url"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { storeError } from "./failures.ts"
import { isWalDamaged } from "./integrity.ts"
import { shareLock } from "./takeLock.ts"
import { exclusiveMode, lacksSharedMemory, walBytes } from "./walSpace.ts"

export interface Reader {
  readonly database: DatabaseSync
  /** Keeps a broker from starting, if the reader could not tell it of its snapshot. */
  readonly lock?: DatabaseSync | undefined
}

/** SQLite opens the files beside the database at the first read. */
const connect = (file: string | URL, readOnly: boolean, isExclusive = false): DatabaseSync => {
  const database = newDatabase(file, { readOnly })
  try {
    if (isExclusive) database.exec(exclusiveMode)
    database.exec("PRAGMA busy_timeout = 5000")
    database.prepare("PRAGMA schema_version").get()
    return database
  } catch (error) {
    database.close()
    throw error
  }
}

/**
 * SQLite cannot create its shared memory here. `immutable` needs none, but it ignores the write-ahead log. With a log,
 * an exclusive connection keeps the index of the log in its heap; a read-only file allows that only without locks.
 */
const connectWithoutWriting = (file: string): Reader => {
  const lock = shareLock(file)
  try {
    const target = fs.realpathSync(file)
    const hasWal = walBytes(target) > 0
    const url = pathToFileURL(target)
    url.search = hasWal ? `vfs=${process.platform === "win32" ? "win32" : "unix"}-none` : "immutable=1"
    return { database: connect(url, true, hasWal), lock }
  } catch (error) {
    lock?.close()
    throw error
  }
}

export const connectReader = (file: string): Reader => {
  try {
    // On a full disk only a writer can read. It deletes the write-ahead log at its end, so that has to be intact.
    const isWriter = lacksSharedMemory(file) && !isWalDamaged(file, true)
    return { database: connect(file, !isWriter, isWriter) }
  } catch (error) {
    if (!["read_only", "failing"].includes(storeError(file, error).kind)) throw error
    return connectWithoutWriting(file)
  }
}
