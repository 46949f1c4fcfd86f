// Says where the store of a worker is, according to the settings of its node.
import { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { maxWorkers, storeOfWorker, workerDirectory } from "../../config/workerSettings.ts"
import type { StoreFailure } from "../Engine.ts"
import { storeFile, storeUrlOf } from "../openEngine.ts"

export interface WorkerStore {
  readonly worker: number
  /** With SQLite. */
  readonly file: string
  /** With PostgreSQL, its `url` names the schema. */
  readonly store: Settings["store"]
}

export const workerStore = (settings: Settings, worker: number): WorkerStore => ({
  worker,
  file: storeFile(workerDirectory(settings.node.dataDir, worker)),
  store: storeOfWorker(settings, worker)
})

export const possibleStores = (settings: Settings): ReadonlyArray<WorkerStore> =>
  Array.from({ length: maxWorkers }, (_, index) => workerStore(settings, index + 1))

/** Takes the settings of one worker, or of a node without workers. A shared database is asked for its schema. */
export const memberStore = (member: Settings): Effect.Effect<WorkerStore, StoreFailure> =>
  Effect.map(storeUrlOf(member), (url) => ({
    worker: Math.max(1, member.node.worker),
    file: storeFile(member.node.dataDir),
    store: { ...member.store, url }
  }))
