// Keeps a copy of a SQLite store that has another format, beside it. The release that has written the store can restore
// that copy like a backup. It runs in the writer's thread, before SQLite opens the store: closing a file would release
// SQLite's locks on it.
// Invariant: a copy has its name only when it is complete, and it never has a row of today's format.
import * as fs from "node:fs"
import * as path from "node:path"
import { createFreshDataFile, syncFile, syncFolder } from "../../base/platform/dataFiles.ts"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { Header } from "../sqlite/pages/Pages.ts"
import type { OpenOptions } from "../sqlite/protocol.ts"
import { applicationId, numberOf } from "../sqlite/schema.ts"
import { storeVersion } from "../storeVersion.ts"
import { progressMillis, reportProgress } from "./progress.ts"

const blockBytes = 4 * 1024 * 1024
/** The copies must leave at least this much free space, and as much as the store has. */
const leastFreeBytes = 256 * 1024 * 1024

const withFile = <A>(file: string, flags: string, work: (handle: number) => A): A => {
  const handle = fs.openSync(file, flags)
  try {
    return work(handle)
  } finally {
    fs.closeSync(handle)
  }
}

/** A write-ahead log may have a newer header. Infinity: the file is no store. */
const versionInHeader = (file: string): number => {
  const header = Buffer.alloc(Header.end)
  withFile(file, "r", (handle) => fs.readSync(handle, header, 0, header.length, 0))
  return header.readUInt32BE(Header.applicationId) === applicationId
    ? header.readUInt32BE(Header.userVersion)
    : Infinity
}

export const keepCopy = ({ copyMillis, file, name, storesOnDisk = 1 }: OpenOptions, notice: LogSink): void => {
  if (copyMillis === undefined || versionInHeader(file) >= storeVersion) return
  const [copy, unfinished] = [`${file}.before-upgrade`, `${file}.copying`]
  const removeUnfinished = () =>
    ["", "-wal", "-shm"].forEach((ending) => fs.rmSync(unfinished + ending, { force: true }))
  const warn = (reason: string) =>
    notice("warning", "store: no copy is kept before the migration", { store: name, reason })
  try {
    removeUnfinished()
    const { size } = fs.statSync(file)
    const { bavail, bsize } = fs.statfsSync(path.dirname(file))
    if (bavail * bsize < storesOnDisk * size + Math.max(size, leastFreeBytes)) {
      return warn("the disk has too little room")
    }
    const began = performance.now()
    let reportedAt = began
    copyDatabase(fs.realpathSync(file), unfinished, (copiedBytes) => {
      if (performance.now() - began > copyMillis) throw new Error("the other members would wait too long for this node")
      if (performance.now() - reportedAt < progressMillis) return
      reportedAt = performance.now()
      reportProgress(notice, "store: copying before the migration", name, copiedBytes / size)
    })
    const version = versionAfterCheckpoint(unfinished)
    if (version >= storeVersion) return
    syncFile(unfinished)
    // The migration of an earlier start may have stopped at format 3. Only its copy is of use for going back.
    const before = fs.existsSync(copy) ? versionInHeader(copy) : version
    if (before < version) fs.renameSync(copy, `${copy}-${before}`)
    fs.renameSync(unfinished, copy)
    syncFolder(path.dirname(copy))
    const restore = `emqttd store restore ${copy} --data ${path.dirname(file)}`
    const advice =
      `to go back, run "${restore}" with the release that you had; delete the copy once you stay with this one`
    notice("info", "store: a copy is kept from before the migration", { copy, bytes: size, advice })
  } catch (error) {
    warn(errorMessage(error))
  } finally {
    removeUnfinished()
  }
}

const copyDatabase = (from: string, to: string, onCopied: (bytes: number) => void): void => {
  const block = Buffer.allocUnsafe(blockBytes)
  for (const ending of ["", "-wal"].filter((one) => fs.existsSync(from + one))) {
    createFreshDataFile(to + ending, "", fs.statSync(from))
    withFile(from + ending, "r", (source) =>
      withFile(to + ending, "r+", (target) => {
        for (let copied = 0, size = 0; (size = fs.readSync(source, block, 0, blockBytes, copied)) > 0;) {
          fs.writeFileSync(target, block.subarray(0, size))
          // One sync at the end could take longer than a service manager waits.
          fs.fdatasyncSync(target)
          onCopied(copied += size)
        }
      }))
  }
}

/** Moves the write-ahead log into the database, which makes the copy one file. */
const versionAfterCheckpoint = (file: string): number => {
  const database = newDatabase(file)
  try {
    database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()
    return numberOf(database, "user_version")
  } finally {
    database.close()
  }
}
