// The thread that copies the store of a running member for a backup of its cluster. LiveCopy.ts starts it, and this file
// is an entry point of the build.
// Invariant: it holds the broker's commits back for `holdMillis` at most, whatever becomes of the caller.
import * as fs from "node:fs"
import * as path from "node:path"
import { backup, DatabaseSync } from "node:sqlite"
import { parentPort, workerData } from "node:worker_threads"
import { createFreshDataFile } from "../../platform/dataFiles.ts"
import { StoreTrouble, troubleOf } from "../sqlite/failures.ts"
import { beginSnapshot, holdCommits } from "../sqlite/snapshots.ts"
import type { CopyJob, CopyOrder, CopyReport } from "./LiveCopy.ts"

/** The member that leads the backup waits 2 s for the holds of the others. */
const holdMillis = 3_000

const { file, to }: CopyJob = workerData

const report = (message: CopyReport): void => parentPort?.postMessage(message, [])

const orders = { hold: Promise.withResolvers<boolean>(), release: Promise.withResolvers<boolean>() }
parentPort?.on("message", (order: CopyOrder) => {
  if (order !== "end") return orders[order].resolve(true)
  for (const { resolve } of Object.values(orders)) resolve(false)
})

/** The copy must not fill the disk of the store. */
const requireRoom = (): void => {
  const sizeOf = (name: string) => fs.statSync(name, { throwIfNoEntry: false })?.size ?? 0
  const needed = 1.25 * (sizeOf(file) + sizeOf(`${file}-wal`))
  const { bavail, bsize } = fs.statfsSync(path.dirname(to))
  if (bavail * bsize >= needed) return
  throw new StoreTrouble("full", `store ${file}: its copy needs ${Math.ceil(needed / 1e6)} MB of free space beside it`)
}

/** Returns false if the backup is given up. */
const takeSnapshot = async (database: DatabaseSync): Promise<boolean> => {
  const hold = holdCommits(file)
  let timer: ReturnType<typeof setTimeout> | undefined
  try {
    beginSnapshot(database)
    report({ _tag: "Held" })
    const late = new StoreTrouble("other", "the other members were too slow, so its commits go on")
    const tooLate = new Promise<never>((_, reject) => timer = setTimeout(() => reject(late), holdMillis))
    return await Promise.race([orders.release.promise, tooLate])
  } finally {
    clearTimeout(timer)
    hold.close()
  }
}

const copy = async (): Promise<void> => {
  requireRoom()
  const database = new DatabaseSync(file, { readOnly: true })
  try {
    database.exec("PRAGMA busy_timeout = 1000")
    report({ _tag: "Prepared" })
    if (!(await orders.hold.promise) || !(await takeSnapshot(database))) return
    report({ _tag: "Released" })
    createFreshDataFile(to)
    await backup(database, to)
    report({ _tag: "Copied" })
  } finally {
    database.close()
  }
}

void copy().catch((error: unknown) => report({ _tag: "Failed", message: troubleOf(file, error).message }))
  .finally(() => parentPort?.close())
