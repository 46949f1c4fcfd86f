// Opens databases for a command. Each gets one read-only connection on the caller's thread, in one transaction.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { DatabaseSync } from "node:sqlite"
import { newDatabase } from "../../platform/sqlite.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import type { OpenReader } from "../StoreReader.ts"
import { LogStore } from "../log/LogStore.ts"
import { Losses, nameOf } from "../log/Losses.ts"
import { PageReader } from "../log/PageReader.ts"
import { runNow } from "../log/Tables.ts"
import { troubleOf } from "./failures.ts"
import { requireStore } from "./schema.ts"
import { beginSnapshot, holdCommits } from "./snapshots.ts"
import { SqliteTables } from "./SqliteTables.ts"
import { Statements } from "./Statements.ts"

/** Limit of problems that `integrity_check` lists. */
const faultsAtMost = 20

export const failureOf = (name: string) => (error: unknown): StoreFailure => {
  const { kind, message } = troubleOf(name, error)
  return storeFailure(kind, message)
}

export const attempt = <A>(name: string, work: () => A): Effect.Effect<A, StoreFailure> =>
  Effect.try({ try: work, catch: failureOf(name) })

export const openDatabase = (file: string, readOnly: boolean) =>
  Effect.acquireRelease(
    Effect.andThen(
      Effect.suspend(() =>
        fs.existsSync(file) ? Effect.void : Effect.fail(storeFailure("other", `${file}: there is no store`))
      ),
      attempt(file, () => newDatabase(file, { readOnly }))
    ),
    (database) => Effect.ignore(attempt(file, () => database.close()))
  ).pipe(
    Effect.tap((database) =>
      attempt(file, () => {
        requireStore(database, file)
        database.exec("PRAGMA busy_timeout = 5000")
      })
    )
  )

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

export const openSqliteReader = (file: string): OpenReader =>
  Effect.flatMap(
    openDatabase(file, true),
    (database) => Effect.andThen(attempt(file, () => beginSnapshot(database)), readSnapshot(database, file))
  )

/** Reads a database after `beginSnapshot`. */
const readSnapshot = (database: DatabaseSync, file: string): OpenReader =>
  Effect.gen(function* () {
    const damaged = new Set<string>()
    const losses = new Losses((row) => damaged.add(nameOf(row)))
    const { statements, store } = yield* attempt(file, () => {
      const version = requireStore(database, file)
      const statements = new Statements(database)
      return {
        statements,
        store: runNow(LogStore.open(new SqliteTables(statements, version, file, losses.onDamage), losses))
      }
    })
    return Object.assign(new PageReader((request) => attempt(file, () => runNow(store.read(request)))), {
      description: `sqlite ${file}`,
      highest: store.highest,
      damaged,
      newLosses: losses.unsaved,
      faults: attempt(file, () =>
        statements.all(`PRAGMA integrity_check(${faultsAtMost})`)
          .map((row) => String(Object.values(row)[0]))
          .filter((line) => line !== "ok"))
    })
  })

export const openReadersTogether = <Store extends { readonly file: string }>(stores: ReadonlyArray<Store>) =>
  Effect.flatMap(
    openSnapshots(stores),
    Effect.forEach(({ database, store }) =>
      Effect.map(readSnapshot(database, store.file), (reader) => ({ ...store, reader }))
    )
  )
