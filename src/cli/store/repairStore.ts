// Repairs one store of a node that does not run, for `emqttd store repair`. It does at once what a broker does when it
// meets damage: rebuild the indexes, remove the damaged rows, and store the losses.
import { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Loss, lossKind, readLoss } from "../../store/Loss.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import { attempt } from "../../store/sqlite/openReader.ts"
import { salvage } from "../../store/sqlite/salvage.ts"
import { requireNoRestore, takeLock } from "../../store/sqlite/takeLock.ts"
import { exportStore } from "../../store/transfer/exportStore.ts"
import type { WorkerStore } from "../../store/workers/WorkerStore.ts"
import { openReader } from "../../store/workers/workerStores.ts"

/** `member` has the settings of the store's worker. Returns all losses that no operator has accepted yet. */
export const repairStore = Effect.fnUntraced(function* (store: WorkerStore, member: Settings, log: LogSink) {
  // The reader also fails if there is no store, where the engine would create one.
  const [error] = yield* Effect.scoped(Effect.flatMap(openReader(store), ({ errors }) => errors)).pipe(
    Effect.catchIf(({ kind }) => kind === "damaged", ({ message }) => Effect.succeed([message]))
  )
  if (store.store.engine === "sqlite" && error !== undefined) yield* rebuildFile(store, error, log)
  const engine = yield* openNodeEngine(member, log)
  if (store.store.engine === "postgres") {
    const { reindex } = yield* Effect.promise(() => import("../../store/workers/postgresStores.ts"))
    yield* Effect.catch(
      reindex(store.store),
      ({ message }) => Effect.sync(() => log("warning", `warning: the indexes are not rebuilt: ${message}`, {}))
    )
  }
  yield* exportStore(engine, () => Effect.void)
  yield* Effect.repeat(engine.tidy, { while: (hasMore) => hasMore })
  const losses: Array<Loss> = []
  yield* eachRecord(engine, lossKind, (row) => losses.push(readLoss(row)))
  return { description: engine.description, losses }
}, Effect.scoped)

const rebuildFile = ({ file, store }: WorkerStore, error: string, log: LogSink) =>
  attempt(file, () => {
    const options = { file, name: file, sync: store.durability === "fsync" }
    const lock = takeLock(options)
    try {
      requireNoRestore(options)
      salvage(options, { part: error }, log)
    } finally {
      lock.close()
    }
  })
