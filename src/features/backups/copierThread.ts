// The thread that copies the store of a running member for a backup of its cluster. LiveCopy.ts starts it, and this
// file is an entry point of the build. It holds the broker's commits back for `holdMillis` at most, whatever becomes of
// the caller.
import * as fs from "node:fs"
import * as path from "node:path"
import type { DatabaseSync } from "node:sqlite"
import { parentPort, workerData } from "node:worker_threads"
import { createFreshDataFile } from "../../base/platform/dataFiles.ts"
import { newDatabase } from "../../base/platform/sqlite.ts"
import { StoreError, storeError } from "../../store/sqlite/failures.ts"
import { beginSnapshot, holdCommits } from "../../store/sqlite/snapshots.ts"
import { CopyRoom } from "../../store/transfer/CopyRoom.ts"
import { copySnapshot, tidyCopy } from "./copy/copySnapshot.ts"
import type { CopyJob, CopyOrder, CopyReport } from "./LiveCopy.ts"
import { redactionBy } from "./Redaction.ts"

/** The member that leads the backup waits 2 s for the holds of the others. */
const holdMillis = 3_000

const { file, files, redactedKinds, to }: CopyJob = workerData

const report = (message: CopyReport): void => parentPort?.postMessage(message, [])

const orders = { hold: Promise.withResolvers<CopyOrder>(), release: Promise.withResolvers<CopyOrder>() }

parentPort?.on("message", (order: CopyOrder | object) => {
  if (typeof order === "object") return
  for (const awaited of order === "end" ? Object.values(orders) : [orders[order]]) awaited.resolve(order)
})

const awaitOrder = async (order: keyof typeof orders): Promise<void> => {
  if (await orders[order].promise === "end") throw new StoreError("other", "the backup has ended")
}

const takeSnapshot = async (database: DatabaseSync): Promise<void> => {
  const hold = holdCommits(file)
  let timer: ReturnType<typeof setTimeout> | undefined
  try {
    beginSnapshot(database)
    report({ _tag: "Held" })
    const late = new StoreError("other", "the other members were too slow, so its commits go on")
    const tooLate = new Promise<never>((_, reject) => timer = setTimeout(() => reject(late), holdMillis))
    await Promise.race([awaitOrder("release"), tooLate])
  } finally {
    clearTimeout(timer)
    hold.close()
  }
}

const copy = async (): Promise<void> => {
  const room = new CopyRoom(files, path.dirname(to))
  room.require(room.storedBytes)
  const database = newDatabase(file, { readOnly: true })
  try {
    database.exec("PRAGMA busy_timeout = 1000")
    report({ _tag: "Prepared" })
    await awaitOrder("hold")
    await takeSnapshot(database)
    report({ _tag: "Released" })
    createFreshDataFile(to)
    await copySnapshot(database, to, () => room.require())
  } finally {
    database.close()
  }
  tidyCopy(to, file)
  if (redactedKinds === undefined) return
  const { removeSecrets } = await import("./removeSecrets.ts")
  await removeSecrets(to, redactionBy(parentPort, redactedKinds), () => room.require(fs.statSync(to).size))
}

// LiveCopy.ts ends the thread after either report.
copy().then(
  () => report({ _tag: "Copied" }),
  (error: unknown) => report({ _tag: "Failed", message: storeError(file, error).message })
)
