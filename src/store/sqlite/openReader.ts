// Opens databases for a command. Each gets one read-only connection on the caller's thread, in one transaction.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { newDatabase } from "../../platform/sqlite.ts"
import { type OpenReader, type StoreFailure, storeFailure } from "../Engine.ts"
import { LogStore } from "../log/LogStore.ts"
import { LossRecorder, nameOf } from "../log/LossRecorder.ts"
import { PageReader } from "../log/PageReader.ts"
import { runNow } from "../log/Tables.ts"
import type { WorkerStore } from "../workers/WorkerStore.ts"
import { storeError } from "./failures.ts"
import { isWalDamaged, structureErrors } from "./integrity.ts"
import { requireStore } from "./schema.ts"
import { beginSnapshot, holdCommits } from "./snapshots.ts"
import { SqliteTables } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"
import { exclusiveMode, lacksSharedMemory } from "./walSpace.ts"

export const failureOf = (name: string) => (error: unknown): StoreFailure => {
  const { kind, message } = storeError(name, error)
  return storeFailure(kind, message)
}

export const attempt = <A>(name: string, work: () => A): Effect.Effect<A, StoreFailure> =>
  Effect.try({ try: work, catch: failureOf(name) })

/** On a full disk only a writer can read. It deletes the write-ahead log at its end, so that has to be intact. */
const connect = (file: string, readOnly: boolean): DatabaseSync => {
  if (!lacksSharedMemory(file) || isWalDamaged(file, true)) return newDatabase(file, { readOnly })
  const database = newDatabase(file)
  database.exec(exclusiveMode)
  return database
}

export const openDatabase = Effect.fnUntraced(function* (file: string, readOnly: boolean) {
  if (!fs.existsSync(file)) return yield* Effect.fail(storeFailure("other", `${file}: there is no store`))
  const database = yield* Effect.acquireRelease(
    attempt(file, () => connect(file, readOnly)),
    (database) => Effect.ignore(attempt(file, () => database.close()))
  )
  yield* attempt(file, () => {
    requireStore(database, file)
    database.exec("PRAGMA busy_timeout = 5000")
  })
  return database
})

/** Returns a snapshot of each store, all of the same moment. Brokers may write to the stores. */
export const openSnapshots = Effect.fnUntraced(function* <Store extends { readonly file: string }>(
  stores: ReadonlyArray<Store>
) {
  const snapshots = yield* Effect.forEach(
    stores,
    (store) => Effect.map(openDatabase(store.file, true), (database) => ({ database, store }))
  )
  yield* Effect.scoped(Effect.gen(function* () {
    for (const { file } of stores.length > 1 ? stores : []) {
      yield* Effect.acquireRelease(attempt(file, () => holdCommits(file)), (hold) => Effect.sync(() => hold.close()))
    }
    for (const { database, store } of snapshots) yield* attempt(store.file, () => beginSnapshot(database))
  }))
  return snapshots
})

/** `isSynced` says that the broker syncs each commit. */
export const openSqliteReader = (file: string, isSynced = false): OpenReader =>
  Effect.flatMap(
    openDatabase(file, true),
    (database) => Effect.andThen(attempt(file, () => beginSnapshot(database)), readSnapshot(database, file, isSynced))
  )

/** Reads a database after `beginSnapshot`. */
const readSnapshot = (database: DatabaseSync, file: string, isSynced: boolean): OpenReader =>
  Effect.gen(function* () {
    const damaged = new Set<string>()
    const losses = new LossRecorder((row) => damaged.add(nameOf(row)))
    const store = yield* attempt(file, () => {
      const tables = new SqliteTables(new Statements(database), requireStore(database, file), losses.onDamage)
      return runNow(LogStore.open(tables, losses))
    })
    return Object.assign(new PageReader((request) => attempt(file, () => runNow(store.read(request)))), {
      description: `sqlite ${file}`,
      highest: store.highest,
      damaged,
      newLosses: losses.unsaved,
      errors: attempt(file, () => structureErrors(database, file, isSynced))
    })
  })

export const openReadersTogether = (stores: ReadonlyArray<WorkerStore>) =>
  Effect.flatMap(
    openSnapshots(stores),
    Effect.forEach(({ database, store }) =>
      Effect.map(
        readSnapshot(database, store.file, store.store.durability === "fsync"),
        (reader) => ({ ...store, reader })
      )
    )
  )
