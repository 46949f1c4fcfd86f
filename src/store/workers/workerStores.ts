// Finds and reads the stores of a node's workers. The stores that exist count, whatever `node.workers` says, because the
// node may have run with another number of workers. The store of a node without workers is that of worker 1.
import { Effect, type Scope } from "effect"
import * as fs from "node:fs"
import type { Settings } from "../../config/Settings.ts"
import { schemaOf } from "../../config/storeUrl.ts"
import { mostWorkers, storeOfWorker, workerDirectory } from "../../config/workerSettings.ts"
import { errorMessage } from "../../platform/errors.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { storeFile } from "../openEngine.ts"
import type { OpenReader, StoreReader } from "../StoreReader.ts"
import { isEmpty } from "../transfer/emptyStore.ts"

export interface WorkerReader {
  readonly worker: number
  readonly reader: StoreReader
}

// A start loads only the code of its own engine.
const sqlite = Effect.promise(() => import("../sqlite/openReader.ts"))
const postgres = Effect.promise(() => import("./postgresStores.ts"))

export const fileOfWorker = ({ node }: Pick<Settings, "node">, worker: number): string =>
  storeFile(workerDirectory(node.dataDir, worker))

export const keepsNothing = ({ store }: Settings): boolean => store.engine === "memory" || store.durability === "memory"

/** The workers after the first one that have a store, ascending. Such a store may be empty. */
export const furtherWorkers = (settings: Settings): Effect.Effect<ReadonlyArray<number>, StoreFailure> => {
  const possible = Array.from({ length: mostWorkers - 1 }, (_, index) => index + 2)
  if (settings.store.engine === "postgres") {
    return Effect.map(
      Effect.flatMap(postgres, ({ schemasWithStores }) => schemasWithStores(settings.store)),
      (schemas) => possible.filter((worker) => schemas.has(schemaOf(storeOfWorker(settings, worker).url)))
    )
  }
  return Effect.try({
    try: () =>
      possible.filter((worker) => fs.statSync(fileOfWorker(settings, worker), { throwIfNoEntry: false })?.size),
    catch: (error) => storeFailure("failing", `the stores of workers cannot be found: ${errorMessage(error)}`)
  })
}

export const openWorkerReader = (settings: Settings, worker: number): OpenReader =>
  settings.store.engine === "postgres"
    ? Effect.flatMap(postgres, ({ openReader }) => openReader(storeOfWorker(settings, worker)))
    : Effect.flatMap(sqlite, ({ openSqliteReader }) => openSqliteReader(fileOfWorker(settings, worker)))

/** Reads the first store and all further ones that are not empty, as of one moment. The node may be running. */
export const openWorkerReaders = Effect.fnUntraced(function* (
  settings: Settings
): Effect.fn.Return<ReadonlyArray<WorkerReader>, StoreFailure, Scope.Scope> {
  const workers = [1, ...(yield* furtherWorkers(settings))]
  const readers = settings.store.engine === "postgres"
    ? yield* (yield* postgres).openReadersTogether(workers.map((worker) => storeOfWorker(settings, worker)))
    : yield* (yield* sqlite).openReadersTogether(workers.map((worker) => fileOfWorker(settings, worker)))
  return yield* Effect.filter(
    Array.from(readers, (reader, at) => ({ worker: workers[at] ?? 0, reader })),
    ({ reader, worker }) => Effect.map(isEmpty(reader), (empty) => worker === 1 || !empty || reader.damaged.size > 0)
  )
})
