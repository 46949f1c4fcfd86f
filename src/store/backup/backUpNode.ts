// Writes the SQLite stores of a node's workers into one backup, as of one moment. The node may be running.
import { Effect } from "effect"
import * as fs from "node:fs"
import { backup } from "node:sqlite"
import type { Settings } from "../../config/Settings.ts"
import { attempt, failureOf, openDatabase, openSnapshots } from "../sqlite/openReader.ts"
import { isInUse } from "../sqlite/takeLock.ts"
import { isEmpty } from "../transfer/emptyStore.ts"
import { fileOfWorker, furtherWorkers, openWorkerReader } from "../workers/workerStores.ts"
import { beginBundle, pieceBytes, temporaryFile, writeCopy } from "./backupFile.ts"

/** Returns the number of stores in the backup. */
export const backUpNode = Effect.fnUntraced(function* (settings: Settings, to: string) {
  const workers = [1, ...(yield* furtherWorkers(settings))]
  const files = workers.map((worker) => fileOfWorker(settings, worker))
  const wasInUse = (yield* Effect.forEach(files, (file) => attempt(file, () => isInUse(file)))).includes(true)
  if (!(yield* hasWorkers(settings, workers.slice(1)))) {
    yield* writeCopy(yield* openDatabase(fileOfWorker(settings, 1), true), to, wasInUse)
    return 1
  }
  const bundle = yield* beginBundle(to)
  for (const [at, { database, file }] of (yield* openSnapshots(files)).entries()) {
    yield* Effect.scoped(Effect.gen(function* () {
      const copy = yield* temporaryFile(`${to}.part`, to)
      // VACUUM INTO cannot copy a snapshot.
      yield* Effect.tryPromise({ try: () => backup(database, copy), catch: failureOf(`${file} to ${to}`) })
      const handle = yield* Effect.acquireRelease(
        attempt(to, () => fs.openSync(copy, "r")),
        (handle) => Effect.sync(() => fs.closeSync(handle))
      )
      const piece = new Uint8Array(pieceBytes)
      for (let position = 0;;) {
        const length = yield* attempt(to, () => fs.readSync(handle, piece, 0, pieceBytes, position))
        if (length === 0) break
        yield* bundle.add(workers[at] ?? 0, position, piece.subarray(0, length))
        position += length
      }
    }))
  }
  yield* bundle.finish(wasInUse)
  return workers.length
}, Effect.scoped)

/** The stores of former workers are empty. */
const hasWorkers = Effect.fnUntraced(function* (settings: Settings, further: ReadonlyArray<number>) {
  for (const worker of further) {
    const file = fileOfWorker(settings, worker)
    if (yield* attempt(file, () => isInUse(file))) return true
    if (!(yield* Effect.flatMap(openWorkerReader(settings, worker), isEmpty))) return true
  }
  return false
}, Effect.scoped)
