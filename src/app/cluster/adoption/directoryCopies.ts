// Finds the stores in the data directory of a dead node, one for each of its workers, and opens them for an adoption.
import { Effect } from "effect"
import { randomUUID } from "node:crypto"
import * as fs from "node:fs"
import { maxWorkers, workerDirectory } from "../../../config/workerSettings.ts"
import { logSink } from "../../../metrics/logSink.ts"
import { type OpenEngine, type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { storeFile } from "../../../store/openEngine.ts"
import { markAdopted, readAdoptedMark } from "../../../store/sqlite/adoptedStores.ts"
import { attempt, openSqliteReader } from "../../../store/sqlite/openReader.ts"
import { openSqlite } from "../../../store/sqlite/SqliteEngine.ts"
import { isInUse, requireNoRestore } from "../../../store/sqlite/takeLock.ts"
import { mayHaveData } from "../../../store/transfer/emptyStore.ts"
import type { StoreCopy } from "./StoreCopy.ts"

const openDirectory = (directory: string): OpenEngine =>
  Effect.flatMap(logSink, (log) => openSqlite({ file: storeFile(directory), durability: "fsync", log }))

/** The store of one worker. It fails if a broker has the store open. */
export const directoryCopy = Effect.fnUntraced(function* (
  directory: string
): Effect.fn.Return<StoreCopy, StoreFailure> {
  const file = storeFile(directory)
  if (yield* attempt(file, () => isInUse(file))) {
    return yield* Effect.fail(storeFailure("locked", `store ${file}: a running node or adoption uses this store`))
  }
  yield* attempt(file, () => requireNoRestore({ file, name: file }))
  const copy = (yield* readAdoptedMark(directory))?.copy || randomUUID()
  return {
    copy,
    directory,
    read: (use) => Effect.scoped(Effect.flatMap(openSqliteReader(file), use)),
    claim: (store) => markAdopted(directory, { store, copy }),
    open: openDirectory(directory)
  }
})

/** A node that had more workers once has left their stores empty. */
export const workerDirectories = Effect.fnUntraced(function* (dataDir: string) {
  const all = Array.from({ length: maxWorkers }, (_, index) => workerDirectory(dataDir, index + 1))
  return yield* Effect.filter(
    all.filter((directory) => fs.existsSync(storeFile(directory))),
    (directory) => Effect.scoped(Effect.flatMap(openSqliteReader(storeFile(directory)), mayHaveData))
  )
})
