// Imports an export into the stores of a node, for `emqttd store import`. Each store of the export goes to the worker
// with the same number. If the node has no such worker, its next start takes the store over.
import { Clock, Console, Effect } from "effect"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { createDataFolder } from "../../platform/dataFiles.ts"
import { type Engine, storeFailure } from "../../store/Engine.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import { enterOwners, importStores, requireEmpty } from "../../store/transfer/importStores.ts"
import { memberStore } from "../../store/workers/WorkerStore.ts"
import { openReader } from "../../store/workers/workerStores.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"

export const importNode = Effect.fnUntraced(function* (settings: Settings, texts: Iterable<string>, log: LogSink) {
  const opened: Array<{ readonly engine: Engine; readonly name: string }> = []
  const open = Effect.fnUntraced(function* (worker: number, workers: ReadonlyArray<number>) {
    const hasWorkers = worker > 1 || workers.length > 1 || settings.node.workers > 1
    const member = hasWorkers ? settingsOfWorker(settings, worker) : settings
    const engine = yield* openEmpty(member, log)
    opened.push({ engine, name: nodeNameOf(member) })
    return engine
  })
  const lines = yield* importStores(open, texts, yield* Clock.currentTimeMillis)
  for (const { engine, name } of opened) {
    const outdated = yield* enterOwners(engine, name)
    if (outdated > 0) {
      yield* Console.error(`emqttd: ${outdated} clients of ${name} have a later session, which stays in force`)
    }
  }
  return { lines, stores: opened.map(({ engine }) => engine.description) }
}, Effect.scoped)

const openEmpty = Effect.fnUntraced(function* (member: Settings, log: LogSink) {
  const store = yield* memberStore(member)
  // The engine would migrate the store of an earlier release. The reader fails if there is no store yet.
  yield* Effect.scoped(Effect.flatMap(openReader(store), requireEmpty)).pipe(
    Effect.catchTag("StoreFailure", () => Effect.void)
  )
  const { dataDir } = member.node
  yield* Effect.try({
    try: () => createDataFolder(dataDir),
    catch: (error) => storeFailure("other", `cannot create ${dataDir}: ${fileErrorReason(error)}`)
  })
  return yield* openNodeEngine(member, log)
})
