// Opens databases for a command. Each gets one read-only connection on the caller's thread, in one transaction.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { permissionHint } from "../../base/platform/installation.ts"
import { errorCode } from "../../base/std/errors.ts"
import { type OpenReader, type StoreFailure, storeFailure } from "../Engine.ts"
import { LogStore } from "../log/LogStore.ts"
import { LossRecorder, nameOf } from "../log/LossRecorder.ts"
import { PageReader } from "../log/PageReader.ts"
import { runNow } from "../log/Tables.ts"
import { readersFor } from "../migration/versions.ts"
import type { WorkerStore } from "../workers/WorkerStore.ts"
import { connectReader } from "./connectReader.ts"
import { storeError } from "./failures.ts"
import { structureErrors } from "./integrity.ts"
import { requireStore } from "./schema.ts"
import { beginSnapshot, beginSnapshots, holdCommits } from "./snapshots.ts"
import { SqliteTables } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"
import { isInUse } from "./takeLock.ts"

export const failureOf = (name: string) => (error: unknown): StoreFailure => {
  const { kind, message } = storeError(name, error)
  return storeFailure(kind, message)
}

export const attempt = <A>(name: string, work: () => A): Effect.Effect<A, StoreFailure> =>
  Effect.try({ try: work, catch: failureOf(name) })

const requireAccess = (file: string, mode: number): Effect.Effect<void, StoreFailure> =>
  Effect.try({
    try: () => fs.accessSync(file, mode),
    catch: (error) =>
      errorCode(error) === "EACCES"
        ? storeFailure("read_only", `store ${file}: permission denied${permissionHint("EACCES", "data", file)}`)
        : storeFailure("other", `${file}: there is no store`)
  })

const openDatabase = Effect.fnUntraced(function* (file: string) {
  yield* requireAccess(file, fs.constants.F_OK)
  const { database } = yield* Effect.acquireRelease(
    // Deno's `accessSync` also refuses root, so it may only explain a failure.
    attempt(file, () => connectReader(file)).pipe(Effect.tapError(() => requireAccess(file, fs.constants.R_OK))),
    ({ database, lock }) => Effect.forEach([database, lock], (one) => Effect.ignore(attempt(file, () => one?.close())))
  )
  yield* attempt(file, () => requireStore(database, file))
  return database
})

/** Returns a snapshot of each store, all of the same moment. Brokers may write to the stores. */
export const openSnapshots = Effect.fnUntraced(function* <Store extends { readonly file: string }>(
  stores: ReadonlyArray<Store>
) {
  const snapshots = yield* Effect.forEach(
    stores,
    (store) => Effect.map(openDatabase(store.file), (database) => ({ database, store }))
  )
  yield* Effect.scoped(Effect.gen(function* () {
    for (const { file } of stores.length > 1 ? stores : []) {
      yield* Effect.acquireRelease(attempt(file, () => holdCommits(file)), (hold) => Effect.sync(() => hold.close()))
        .pipe(
          Effect.catchIf(({ kind }) => kind === "read_only" || kind === "failing", () => Effect.void)
        )
    }
    const mayChange = () => stores.length > 1 && stores.some(({ file }) => isInUse(file))
    yield* attempt(stores[0]?.file ?? "", () => beginSnapshots(snapshots.map(({ database }) => database), mayChange()))
  }))
  return snapshots
})

/** `isSynced` says that the broker syncs each commit. */
export const openSqliteReader = (file: string, isSynced = false): OpenReader =>
  Effect.flatMap(
    openDatabase(file),
    (database) => Effect.andThen(attempt(file, () => beginSnapshot(database)), readSnapshot(database, file, isSynced))
  )

/** Reads a database after `beginSnapshot`. */
const readSnapshot = (database: DatabaseSync, file: string, isSynced: boolean): OpenReader =>
  Effect.gen(function* () {
    const damaged = new Set<string>()
    const losses = new LossRecorder((row) => damaged.add(nameOf(row)))
    const version = yield* attempt(file, () => requireStore(database, file))
    const store = yield* attempt(file, () => {
      const tables = new SqliteTables(new Statements(database), version, losses.onDamage)
      return runNow(LogStore.open(tables, losses))
    })
    return Object.assign(
      new PageReader((request) => attempt(file, () => runNow(store.read(request))), () => readersFor(version)),
      {
        description: `sqlite ${file}`,
        highest: store.highest,
        damaged,
        newLosses: losses.unsaved,
        errors: attempt(file, () => structureErrors(database, file, isSynced))
      }
    )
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
