// Puts the stores of a backup in place of those of a node. The next start takes over the stores for which the node has
// no worker.
// Invariants: no store is replaced before all new ones are complete. Each replaced store is kept. No broker opens the
// stores of an interrupted restore. No credential returns that a readable present store knows as stolen.
import { Clock, Console, Effect, Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { uploadKind, uploadOf } from "../../../access/uploads/Upload.ts"
import {
  createDataFile,
  createDataFolder,
  createFreshDataFile,
  syncFile,
  syncFolder
} from "../../../base/platform/dataFiles.ts"
import { newDatabase } from "../../../base/platform/sqlite.ts"
import { uploadsFolder } from "../../../config/guard/filesFolder.ts"
import { nodeNameOf } from "../../../config/nodeAddresses.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { LogSink } from "../../../metrics/EventLog.ts"
import { eachRecord, eachSession } from "../../../store/eachRecord.ts"
import { type Changes, growingChanges, noChanges } from "../../../store/Engine.ts"
import { readReplication } from "../../../store/replication/records.ts"
import { attempt, openSqliteReader } from "../../../store/sqlite/openReader.ts"
import { isRescueOf } from "../../../store/sqlite/Rescue.ts"
import { requireStore } from "../../../store/sqlite/schema.ts"
import { openSqlite } from "../../../store/sqlite/SqliteEngine.ts"
import { markRestore, takeLock, unmarkRestore } from "../../../store/sqlite/takeLock.ts"
import { peerStoreKind, readStoredMember, storedMemberRecord } from "../../../store/workers/storedMember.ts"
import { possibleStores, workerStore } from "../../../store/workers/WorkerStore.ts"
import { findStores } from "../../../store/workers/workerStores.ts"
import { type Backup, dropBackupTable, openBackup, removeDatabase } from "./backupFile.ts"
import { describeKept, describeReturns } from "./describeReturns.ts"
import { keptRevocations } from "./keptRevocations.ts"

export interface RestoredStore {
  readonly file: string
  /** False if the backup has no store for this worker, so the former one was only set aside. */
  readonly isInBackup: boolean
  /** The path of the replaced store. Undefined if there was none. */
  readonly kept: string | undefined
}

/** Gets the lines that say what the backup brings back, before a store is replaced. False ends the restore. */
type Review = (lines: ReadonlyArray<string>) => Effect.Effect<boolean>

/** `suffix` becomes a part of the names of the replaced stores. */
export const restoreBackup = Effect.fnUntraced(
  function* (settings: Settings, from: string, suffix: string, log: LogSink, review: Review) {
    const rescued = possibleStores(settings).find(({ file }) => isRescueOf(file, from))
    const backup = { ...yield* openBackup(from), ...rescued && { workers: [rescued.worker] } }
    const present = backup.isWholeNode ? (yield* findStores(settings)).map(({ worker }) => worker) : []
    const stores = [...new Set([...backup.workers, ...present])].map((worker) => ({
      worker,
      file: workerStore(settings, worker).file,
      isInBackup: backup.workers.includes(worker)
    }))
    for (const { file } of stores) yield* lock(file)
    for (const { file, isInBackup, worker } of stores) if (isInBackup) yield* prepare(backup, worker, file, log)
    const prepared = stores.filter(({ isInBackup }) => isInBackup).map(({ file }) => preparedFor(file))
    const [first] = prepared
    if (first === undefined || !(yield* review(yield* keepRevocations(settings, stores, prepared, log)))) return []
    yield* writeUploads(first, uploadsFolder(settings.node))
    for (const { file } of stores) yield* attempt(file, () => markRestore(file))
    const restored = yield* Effect.forEach(stores, (store) => attempt(store.file, () => replace(store, suffix)))
    // An interrupted restore of another backup may have marked more stores.
    for (const { file } of backup.isWholeNode ? possibleStores(settings) : stores) {
      yield* attempt(file, () => unmarkRestore(file))
    }
    return restored
  },
  Effect.scoped
)

/** The caller holds the lock of the present store. */
const openBoth = Effect.fnUntraced(function* (backupFile: string, presentFile: string) {
  // SQLite creates these files for a reader, and only a writer would remove them.
  const created = ["-wal", "-shm"].map((ending) => presentFile + ending).filter((file) => !fs.existsSync(file))
  yield* Effect.addFinalizer(() => Effect.sync(() => created.forEach((file) => fs.rmSync(file, { force: true }))))
  return { present: yield* openSqliteReader(presentFile), backup: yield* openSqliteReader(backupFile) }
})

/**
 * Writes the revocations into the prepared stores, and returns the lines for the review. All workers have the same access
 * records, so one readable store is enough. A restore also replaces damaged or missing stores.
 */
const keepRevocations = Effect.fnUntraced(function* (
  settings: Settings,
  stores: ReadonlyArray<{ readonly file: string }>,
  prepared: ReadonlyArray<string>,
  log: LogSink
) {
  // oxlint-disable-next-line no-restricted-properties -- No broker runs here.
  const made = { node: nodeNameOf(settings), time: yield* Clock.currentTimeMillis }
  const [first = ""] = prepared
  const errors: Array<string> = []
  for (const { file } of stores) {
    const kept = yield* Effect.result(Effect.scoped(Effect.gen(function* () {
      const both = yield* openBoth(first, file)
      return { ...yield* keptRevocations(both, made), damaged: both.present.damaged }
    })))
    if (Result.isFailure(kept)) {
      errors.push(kept.failure.message)
      continue
    }
    const { all, changes, damaged } = kept.success
    for (const one of changes.length === 0 ? [] : prepared) yield* commitRecords(one, changes, log)
    const returns = yield* Effect.scoped(Effect.flatMap(openBoth(first, file), describeReturns)).pipe(
      Effect.catch(({ message }) =>
        Effect.succeed([`The backup cannot be compared with the present store (${message}).`])
      )
    )
    const doubt = damaged.size === 0 ? [] : ["The present store has damaged rows, so a revocation may be missing."]
    return [...describeKept(all), ...returns, ...doubt]
  }
  return [
    `The backup cannot be compared with the present store (${errors[0]}).`,
    "It brings back all tenants, passwords, keys and certificates that were removed, revoked or leaked after it was made."
  ]
})

const commitRecords = Effect.fnUntraced(function* (file: string, records: Changes["records"], log: LogSink) {
  yield* Effect.scoped(Effect.flatMap(
    openSqlite({ file, durability: "fsync", log }),
    (engine) => engine.commit({ ...noChanges, records }, engine.highest.committedAt)
  ))
  yield* attempt(file, () => syncFile(file))
})

/** The broker writes them at its start, but `emqttd check` needs them before. A failure does not stop the restore. */
const writeUploads = Effect.fnUntraced(
  function* (store: string, folder: string) {
    const texts = new Map<string, string>()
    yield* eachRecord(yield* openSqliteReader(store), uploadKind.name, ({ key, value }) => {
      const upload = uploadOf(key, value)
      if (upload) texts.set(upload.name, upload.text)
    })
    if (texts.size === 0) return
    yield* attempt(folder, () => {
      createDataFolder(folder)
      if (fs.lstatSync(folder).isSymbolicLink()) throw new Error("it is a symbolic link")
      for (const [name, text] of texts) createDataFile(path.join(folder, name), text)
    })
  },
  Effect.scoped,
  Effect.catch(({ message }) => Console.error(`warning: the uploads are missing until the broker starts: ${message}`))
)

/** A write-ahead log may be left without its database. SQLite would apply it to the new one. */
const replace = ({ file, isInBackup }: Omit<RestoredStore, "kept">, suffix: string): RestoredStore => {
  const kept = `${file}.replaced-${suffix}`
  const endings = ["", "-wal", "-shm"].filter((ending) => fs.existsSync(file + ending))
  for (const ending of endings) fs.renameSync(file + ending, kept + ending)
  if (isInBackup) fs.renameSync(preparedFor(file), file)
  syncFolder(path.dirname(file))
  return { file, isInBackup, kept: endings.includes("") ? kept : undefined }
}

const lock = (file: string) =>
  Effect.acquireRelease(
    attempt(file, () => {
      createDataFolder(path.dirname(file))
      return takeLock({ file, name: file })
    }),
    (lock) => Effect.sync(() => lock.close())
  )

const preparedFor = (file: string): string => `${file}.restored`

/** Writes the new store beside the present one. It is removed if the scope ends before it is in place. */
const prepare = Effect.fnUntraced(function* (backup: Backup, worker: number, file: string, log: LogSink) {
  const prepared = preparedFor(file)
  yield* Effect.addFinalizer(() => Effect.sync(() => removeDatabase(prepared)))
  yield* attempt(file, () => {
    removeDatabase(prepared)
    createFreshDataFile(prepared, "", fs.statSync(file, { throwIfNoEntry: false }))
    backup.extract(worker, prepared)
    const database = newDatabase(prepared)
    try {
      requireStore(database, file)
      dropBackupTable(database)
    } finally {
      database.close()
    }
  })
  yield* backup.wasInUse ? forgetOutdated(prepared, log) : markAsChosen(prepared, log)
  yield* attempt(file, () => syncFile(prepared))
})

/** Otherwise the cluster would take the backup of a stopped member for a disk snapshot, and adopt its replica. */
const markAsChosen = Effect.fnUntraced(function* (file: string, log: LogSink) {
  const { position } = yield* Effect.scoped(Effect.flatMap(openSqliteReader(file), readReplication))
  if (position.commit === 0) return
  const engine = yield* openSqlite({ file, durability: "fsync", log })
  const member = yield* readStoredMember(engine)
  const records = member === undefined ? [] : [storedMemberRecord({ ...member, chosen: "restored" })]
  yield* engine.commit({ ...growingChanges(), records }, engine.highest.committedAt)
}, Effect.scoped)

/** The broker has gone on after the backup. */
const forgetOutdated = Effect.fnUntraced(function* (file: string, log: LogSink) {
  const engine = yield* openSqlite({ file, durability: "fsync", log })
  const changes = growingChanges()
  // Other nodes have to notice that the store lacks the later sessions. They may be restored too, so it forgets theirs.
  const member = yield* readStoredMember(engine)
  if (member) changes.records.push(storedMemberRecord({ ...member, since: "restored" }))
  yield* eachRecord(engine, peerStoreKind, ({ key }) => changes.records.push({ kind: peerStoreKind, key, value: null }))
  // The clients have finished these QoS 2 exchanges, and use their packet identifiers again. The broker would
  // acknowledge such a new message and drop it as a repetition.
  yield* eachSession(engine, ({ awaitingPubrel, row: { session } }) => {
    for (const { packetIdentifier } of awaitingPubrel) {
      changes.awaitingPubrel.push({ session, packetIdentifier, digest: null })
    }
  })
  yield* engine.commit(changes, engine.highest.committedAt)
}, Effect.scoped)
