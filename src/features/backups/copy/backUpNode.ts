// Writes the SQLite stores of a node's workers into one backup, as of one moment. The node may be running.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import type { DatabaseSync } from "node:sqlite"
import { sumOf } from "../../../base/std/collections.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { requireSoundWal } from "../../../store/sqlite/integrity.ts"
import { attempt, failureOf, openSnapshots, openSqliteReader } from "../../../store/sqlite/openReader.ts"
import { isInUse } from "../../../store/sqlite/takeLock.ts"
import { CopyRoom } from "../../../store/transfer/CopyRoom.ts"
import { mayHaveData } from "../../../store/transfer/emptyStore.ts"
import { checkStore } from "../../../store/transfer/exportStore.ts"
import type { Manifest } from "../Manifest.ts"
import type { Redaction } from "../Redaction.ts"
import { beginBackup, beginBundle, type Bundle, pieceBytes, temporaryFile } from "./backupFile.ts"
import { copySnapshot, snapshotBytes, tidyCopy } from "./copySnapshot.ts"

export interface BackupJob {
  /** Ascending by worker. */
  readonly stores: ReadonlyArray<{ readonly worker: number; readonly file: string }>
  /** True if the broker syncs each commit. */
  readonly isSynced: boolean
  readonly to: string
  readonly manifest?: Manifest
  /** If true, the backup fails unless each of its rows can be read. Otherwise it keeps damaged rows as they are. */
  readonly verifiesRows: boolean
  /** If it is set, the backup lacks stored secrets and private keys. */
  readonly redaction?: Redaction
  /** Runs between two steps of the copy, which blocks its thread on Bun and Deno. It may throw to cancel the backup. */
  readonly onStep?: () => void
}

interface Snapshot {
  readonly store: BackupJob["stores"][number]
  readonly database: DatabaseSync
}

/** Returns the number of stores in the backup. */
export const backUpNode = Effect.fnUntraced(function* (job: BackupJob) {
  const { isSynced, stores, to } = job
  for (const { file } of stores) yield* attempt(file, () => requireSoundWal(file, isSynced))
  const wasInUse = (yield* Effect.forEach(stores, inUse)).includes(true)
  const wanted = (yield* areGivenUp(stores.slice(1), isSynced)) ? stores.slice(0, 1) : stores
  const room = yield* attempt(to, () => new CopyRoom(stores.map(({ file }) => file), path.dirname(to)))
  const snapshots = yield* openSnapshots(wanted)
  const sizes = yield* attempt(to, () => snapshots.map(({ database }) => snapshotBytes(database)))
  const [first, ...others] = snapshots
  if (first !== undefined && others.length === 0) {
    const { finish, unfinished } = yield* beginBackup(to)
    yield* attempt(to, () => room.require(sumOf(sizes, (size) => size)))
    yield* copyStore(job, first, unfinished, room)
    yield* finish(wasInUse, job.manifest)
    return 1
  }
  const bundle = yield* beginBundle(to)
  yield* attempt(to, () => room.require(sumOf(sizes, (size) => size) + Math.max(...sizes)))
  for (const snapshot of snapshots) yield* addStore(job, snapshot, bundle, room)
  yield* bundle.finish(wasInUse, job.manifest)
  return snapshots.length
}, Effect.scoped)

const inUse = ({ file }: Snapshot["store"]) => attempt(file, () => isInUse(file))

/** The stores of former workers are empty, and no process uses them. */
const areGivenUp = Effect.fnUntraced(function* (stores: BackupJob["stores"], isSynced: boolean) {
  for (const store of stores) {
    if (yield* inUse(store)) return false
    if (yield* Effect.flatMap(openSqliteReader(store.file, isSynced), mayHaveData)) return false
  }
  return true
}, Effect.scoped)

/** It ends the snapshot as early as it can, because the write-ahead log of the store grows until then. */
const copyStore = Effect.fnUntraced(
  function* (job: BackupJob, { database, store: { file } }: Snapshot, copy: string, room: CopyRoom) {
    yield* Effect.callback<void, StoreFailure>((resume, signal) => {
      const check = () => {
        signal.throwIfAborted()
        job.onStep?.()
        room.require()
      }
      const ended = copySnapshot(database, copy, check).then(
        () => resume(Effect.void),
        (error: unknown) => resume(Effect.fail(failureOf(`${file} to ${job.to}`)(error)))
      )
      // The database has to stay open until the copy has stopped.
      return Effect.promise(() => ended)
    })
    yield* attempt(file, () => database.exec("COMMIT"))
    yield* attempt(file, () => tidyCopy(copy, file))
    const { redaction } = job
    if (redaction !== undefined) {
      const requireRoom = () => room.require(fs.statSync(copy).size)
      yield* Effect.tryPromise({
        try: async () => (await import("../removeSecrets.ts")).removeSecrets(copy, redaction, requireRoom),
        catch: failureOf(file)
      })
    }
    if (!job.verifiesRows) return
    const [error] = (yield* Effect.scoped(Effect.flatMap(openSqliteReader(copy), checkStore))).errors
    if (error === undefined) return
    const message = `the copy of ${file} is damaged (${error}); run "emqttd store check"`
    return yield* Effect.fail(storeFailure("damaged", message))
  }
)

const addStore = Effect.fnUntraced(function* (job: BackupJob, snapshot: Snapshot, bundle: Bundle, room: CopyRoom) {
  const copy = yield* temporaryFile(`${job.to}.part`, job.to)
  yield* copyStore(job, snapshot, copy, room)
  const handle = yield* Effect.acquireRelease(
    attempt(job.to, () => fs.openSync(copy, "r")),
    (handle) => Effect.sync(() => fs.closeSync(handle))
  )
  const piece = new Uint8Array(pieceBytes)
  for (let position = 0;;) {
    const length = yield* attempt(job.to, () => fs.readSync(handle, piece, 0, pieceBytes, position))
    if (length === 0) return
    yield* attempt(job.to, () => room.require(length))
    yield* bundle.add(snapshot.store.worker, position, piece.subarray(0, length))
    position += length
  }
}, Effect.scoped)
