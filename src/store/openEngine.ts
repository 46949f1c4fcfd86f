// Opens the engine that the settings select. `durability = "memory"` never writes to disk, whatever the engine.
import { Effect, type Scope } from "effect"
import * as path from "node:path"
import { isMemorySmall, memoryLimit } from "../base/platform/memoryLimit.ts"
import { slowdownOf } from "../config/crowding.ts"
import { nodeNameOf } from "../config/nodeAddresses.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { StoreSettings } from "../config/sections/store.ts"
import type { Settings } from "../config/Settings.ts"
import type { LogSink } from "../metrics/EventLog.ts"
import type { Engine, StoreFailure } from "./Engine.ts"
import { openMemory } from "./MemoryEngine.ts"
import { openOwnStore } from "./shared/openMemberStore.ts"
import { diskWatchMillis, type OpenOptions } from "./sqlite/protocol.ts"
import { openSqlite } from "./sqlite/SqliteEngine.ts"

/** A burst for a persistent session fills SQLite's caches. So on a small machine each gets only this part of the memory. */
const partOfMemory = 1 / 24
const leastCopyMillis = 5_000

export const storeFile = (dataDirectory: string): string => path.join(dataDirectory, "store.sqlite")

export const openEngine = (
  { ca, durability, engine, maxBytes, url }: StoreSettings,
  dataDirectory: string,
  log: LogSink,
  watch?: Pick<OpenOptions, "cacheBytes" | "copyMillis" | "savesMemory" | "storesOnDisk" | "watchMillis">
): Effect.Effect<Engine, StoreFailure, Scope.Scope> => {
  if (durability === "memory" || engine === "memory") return openMemory
  if (engine === "sqlite") {
    return openSqlite({ file: storeFile(dataDirectory), durability, log, maxBytes, copyMillis: Infinity, ...watch })
  }
  // Loaded only if it is needed.
  return Effect.flatMap(
    Effect.promise(() => import("./postgres/PostgresEngine.ts")),
    ({ openPostgres }) => openPostgres({ url, ca, durability, log })
  )
}

/** Opens the store of a node or a worker. In a shared database, this waits for the lease of that member. */
export const openNodeEngine = Effect.fnUntraced(function* (
  settings: Settings,
  log: LogSink
): Effect.fn.Return<Engine, StoreFailure, Scope.Scope> {
  const { cluster, node, store } = settings
  const { ca, durability, url } = store
  if (cluster.ownership === "gossip" || durability === "memory") {
    const stores = Math.max(1, node.workers)
    const cacheBytes = memoryLimit() * (node.memoryHighWatermark || 1) / stores * partOfMemory
    const watch = {
      cacheBytes,
      // The other members replace the sessions of a node that stays away for too long.
      copyMillis: isClustered(cluster) ? Math.max(cluster.restartTimeoutMillis / 5, leastCopyMillis) : Infinity,
      savesMemory: isMemorySmall(),
      storesOnDisk: stores,
      watchMillis: diskWatchMillis * slowdownOf(settings)
    }
    return yield* openEngine(store, node.dataDir, log, watch)
  }
  if (durability === "process") {
    log("warning", "store: a failure of the database can lose sessions and messages", { limit: "store.durability" })
  }
  const { openSharedDatabase } = yield* Effect.promise(() => import("./postgres/cluster/PgSharedDatabase.ts"))
  const database = yield* openSharedDatabase({ url, ca, cluster: cluster.name, durability, log })
  return yield* openOwnStore({ database, now: () => performance.now(), log }, nodeNameOf(settings))
})

/** Returns `store.url` with the schema in which this node or worker has its store. It changes nothing. */
export const storeUrlOf = (settings: Settings): Effect.Effect<string, StoreFailure> => {
  const { cluster, store: { ca, url } } = settings
  if (cluster.ownership === "gossip") return Effect.succeed(url)
  return Effect.flatMap(
    Effect.promise(() => import("./postgres/cluster/memberSchema.ts")),
    ({ memberStoreUrl }) => memberStoreUrl({ url, ca, cluster: cluster.name }, nodeNameOf(settings))
  )
}
