// Writes the SQLite stores of a node's workers into one backup, as of one moment. The node may be running.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import type { Settings } from "../../config/Settings.ts"
import { sqlite } from "../../platform/sqlite.ts"
import { requireSoundStructure } from "../sqlite/integrity.ts"
import { attempt, failureOf, openDatabase, openSnapshots } from "../sqlite/openReader.ts"
import { isInUse } from "../sqlite/takeLock.ts"
import { type WorkerStore, workerStore } from "../workers/WorkerStore.ts"
import { findStores, mayHaveData, openReader } from "../workers/workerStores.ts"
import { beginBundle, type Bundle, pieceBytes, temporaryFile, writeCopy } from "./backupFile.ts"

/** Returns the number of stores in the backup. */
export const backUpNode = Effect.fnUntraced(function* (settings: Settings, to: string) {
  const stores = yield* findStores(settings)
  yield* Effect.forEach(stores, requireSound)
  const wasInUse = (yield* Effect.forEach(stores, inUse)).includes(true)
  if (yield* areGivenUp(stores.slice(1))) {
    yield* writeCopy(yield* openDatabase(workerStore(settings, 1).file, true), to, wasInUse)
    return 1
  }
  const bundle = yield* beginBundle(to)
  for (const { database, store } of yield* openSnapshots(stores)) yield* addSnapshot(bundle, store, database, to)
  yield* bundle.finish(wasInUse)
  return stores.length
}, Effect.scoped)

const requireSound = Effect.fnUntraced(function* ({ file, store }: WorkerStore) {
  const database = yield* openDatabase(file, true)
  yield* attempt(file, () => requireSoundStructure(database, file, store.durability === "fsync"))
}, Effect.scoped)

const inUse = ({ file }: WorkerStore) => attempt(file, () => isInUse(file))

/** The stores of former workers are empty, and no process uses them. */
const areGivenUp = Effect.fnUntraced(function* (stores: ReadonlyArray<WorkerStore>) {
  for (const store of stores) {
    if ((yield* inUse(store)) || (yield* Effect.flatMap(openReader(store), mayHaveData))) return false
  }
  return true
}, Effect.scoped)

const addSnapshot = Effect.fnUntraced(
  function* (bundle: Bundle, store: WorkerStore, snapshot: DatabaseSync, to: string) {
    const copy = yield* temporaryFile(`${to}.part`, to)
    // VACUUM INTO cannot copy a snapshot.
    yield* Effect.tryPromise({ try: () => sqlite().backup(snapshot, copy), catch: failureOf(`${store.file} to ${to}`) })
    const handle = yield* Effect.acquireRelease(
      attempt(to, () => fs.openSync(copy, "r")),
      (handle) => Effect.sync(() => fs.closeSync(handle))
    )
    const piece = new Uint8Array(pieceBytes)
    for (let position = 0;;) {
      const length = yield* attempt(to, () => fs.readSync(handle, piece, 0, pieceBytes, position))
      if (length === 0) return
      yield* bundle.add(store.worker, position, piece.subarray(0, length))
      position += length
    }
  },
  Effect.scoped
)
