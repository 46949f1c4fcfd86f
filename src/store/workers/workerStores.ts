// Finds and reads the stores of a node's workers. The stores that exist count, whatever `node.workers` says, because the
// node may have run with another number of workers. The store of a node without workers is that of worker 1.
import { Effect, Result, type Scope } from "effect"
import * as fs from "node:fs"
import { permissionHint } from "../../base/platform/installation.ts"
import { errorCode, errorMessage } from "../../base/std/errors.ts"
import type { Settings } from "../../config/Settings.ts"
import { firstMember } from "../../config/workerSettings.ts"
import { type OpenReader, type StoreFailure, storeFailure, type StoreReader } from "../Engine.ts"
import { mayHaveData } from "../transfer/emptyStore.ts"
import { memberStore, possibleStores, type WorkerStore } from "./WorkerStore.ts"

interface OpenStore extends WorkerStore {
  readonly reader: StoreReader
}

// A start loads only the code of its own engine.
const sqlite = Effect.promise(() => import("../sqlite/openReader.ts"))
const postgres = Effect.promise(() => import("./postgresStores.ts"))

export const keepsNothing = ({ store }: Settings): boolean => store.engine === "memory" || store.durability === "memory"

/** Ascending by worker. The first store is listed even if it is missing. A store may be empty. */
export const findStores = (settings: Settings): Effect.Effect<ReadonlyArray<WorkerStore>, StoreFailure> =>
  settings.store.engine === "postgres"
    ? Effect.flatMap(postgres, ({ findSchemas }) => findSchemas(settings))
    : Effect.try({
      try: () =>
        possibleStores(settings).filter(({ file, worker }) =>
          worker === 1 || (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0
        ),
      catch: (error) => {
        const hint = permissionHint(errorCode(error), "data", settings.node.dataDir)
        return storeFailure(
          "failing",
          `the stores of workers cannot be found: ${hint === "" ? errorMessage(error) : `permission denied${hint}`}`
        )
      }
    })

export const openReader = ({ file, store }: WorkerStore): OpenReader =>
  store.engine === "postgres"
    ? Effect.flatMap(postgres, ({ openReader }) => openReader(store))
    : Effect.flatMap(sqlite, ({ openSqliteReader }) => openSqliteReader(file, store.durability === "fsync"))

/** Reads the first store and all further ones that are not empty, as of one moment. The node may be running. */
export const openAllReaders = Effect.fnUntraced(function* (
  settings: Settings
): Effect.fn.Return<ReadonlyArray<OpenStore>, StoreFailure, Scope.Scope> {
  const stores = yield* findStores(settings)
  const readers: ReadonlyArray<OpenStore> = settings.store.engine === "postgres"
    ? yield* (yield* postgres).openReadersTogether(stores)
    : yield* (yield* sqlite).openReadersTogether(stores)
  const filled = yield* Effect.filter(
    readers.slice(1),
    ({ reader }) => mayHaveData(reader)
  )
  return [...readers.slice(0, 1), ...filled]
})

/** Opens the store of the node, or of its first worker, for reading. Returns undefined if there is none. */
export const openIfStored = Effect.fnUntraced(function* (settings: Settings) {
  if (keepsNothing(settings)) return undefined
  const first = yield* memberStore(firstMember(settings))
  return settings.store.engine === "sqlite" && isMissing(first.file) ? undefined : yield* openReader(first)
})

/** False if this user may not look into the data directory. Opening the store then says so. */
const isMissing = (file: string): boolean =>
  Result.match(Result.try(() => fs.statSync(file)), {
    onSuccess: ({ size }) => size === 0,
    onFailure: (error) => errorCode(error) !== "EACCES"
  })
