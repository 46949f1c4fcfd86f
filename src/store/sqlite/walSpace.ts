// Holds disk space for SQLite's write-ahead log, also between two runs. SQLite overwrites the file from its start, and
// ignores whatever follows its last commit. Part of the Reserve.
// Invariant: a kept log loses its header before SQLite sees it again, so none of its commits is ever replayed.
import * as fs from "node:fs"
import { checkDataFile } from "../../base/platform/dataFiles.ts"
import { errorCode } from "../../base/std/errors.ts"
import { freeBytesAt } from "../Space.ts"
import { unusedWalByte } from "./pages/scanWal.ts"

/** It differs from zeros, which would look like damage. */
const reusedHeader = new Uint8Array(32).fill(unusedWalByte)
/** A start needs this space for SQLite's shared memory and for some small files. */
const startBytes = 64 * 1024

const walOf = (file: string): string => `${file}-wal`
const keptWalOf = (file: string): string => `${file}.reserve`

export const walBytes = (file: string): number => fs.statSync(walOf(file), { throwIfNoEntry: false })?.size ?? 0

/** True if SQLite cannot create its shared memory. Only a connection with `exclusiveMode` works then. */
export const lacksSharedMemory = (file: string): boolean =>
  freeBytesAt(file) < startBytes && (fs.statSync(`${file}-shm`, { throwIfNoEntry: false })?.size ?? 0) < startBytes / 2

/** It has to be the first statement of a connection that may write. No other connection is possible beside it. */
export const exclusiveMode = "PRAGMA locking_mode = EXCLUSIVE"

/** SQLite has no lock on its log. Closing a handle of the database itself would release its locks. */
const changeFile = (file: string, change: (handle: number, size: number) => void): void => {
  checkDataFile(file)
  const handle = fs.openSync(file, fs.constants.O_RDWR | (fs.constants.O_NOFOLLOW ?? 0))
  try {
    change(handle, fs.fstatSync(handle).size)
    fs.fsyncSync(handle)
  } finally {
    fs.closeSync(handle)
  }
}

export const growWal = (file: string, bytes: number): void =>
  changeFile(walOf(file), (handle, size) => {
    const padding = new Uint8Array(bytes)
    if (size === 0) padding.set(reusedHeader.subarray(0, bytes))
    fs.writeSync(handle, padding, 0, bytes, size)
  })

/** SQLite deletes its log when it closes the database. A second name keeps the blocks. */
export const keepWal = (file: string): void => {
  try {
    fs.linkSync(walOf(file), keptWalOf(file))
  } catch (error) {
    // FAT has no hard links.
    if (!["EPERM", "ENOTSUP"].includes(errorCode(error))) throw error
  }
}

/** Call it with the lock, before the database is opened. */
export const reuseWal = (file: string): void => {
  const kept = keptWalOf(file)
  const found = fs.lstatSync(kept, { throwIfNoEntry: false })
  if (found === undefined) return
  if (walBytes(file) > 0 || found.nlink > 1 || !found.isFile()) return fs.rmSync(kept)
  try {
    changeFile(kept, (handle, size) => {
      fs.writeSync(handle, reusedHeader, 0, reusedHeader.length, 0)
      if (freeBytesAt(file) < startBytes && size >= 4 * startBytes) fs.ftruncateSync(handle, size - startBytes)
    })
    fs.renameSync(kept, walOf(file))
  } catch (error) {
    // A file system that copies on write cannot overwrite when it is full.
    if (errorCode(error) !== "ENOSPC") throw error
    fs.rmSync(kept)
  }
}
