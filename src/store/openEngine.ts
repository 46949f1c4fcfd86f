// Opens the engine that the settings select. `durability = "memory"` never writes to disk, whatever the engine.
import { Effect, type Scope } from "effect"
import * as path from "node:path"
import { isMemorySmall, memoryLimit } from "../base/platform/memoryLimit.ts"
import { isMember } from "../config/clusterErrors.ts"
import { slowdownOf } from "../config/crowding.ts"
import { nodeNameOf } from "../config/nodeAddresses.ts"
import { isClustered } from "../config/sections/cluster.ts"
import type { StoreSettings } from "../config/sections/store.ts"
import type { Settings } from "../config/Settings.ts"
import { sqliteFileName } from "../config/storeEngine.ts"
import { defaultSchema } from "../config/storeUrl.ts"
import { dataDirOfNode, schemaOfNode } from "../config/workerSettings.ts"
import type { LogSink } from "../metrics/EventLog.ts"
import { type Engine, type StoreFailure, storeFailure } from "./Engine.ts"
import { openMemory } from "./MemoryEngine.ts"
import type { ClusterLocation } from "./postgres/cluster/memberSchema.ts"
import { type Choice, chooseOwnership } from "./shared/chooseOwnership.ts"
import { openOwnStore } from "./shared/openMemberStore.ts"
import { diskWatchMillis, type OpenOptions } from "./sqlite/protocol.ts"
import { openSqlite } from "./sqlite/SqliteEngine.ts"
import { requireNotMoved } from "./transfer/movedStore.ts"

/** A burst for a persistent session fills SQLite's caches. So on a small machine each gets only this part of the memory. */
const partOfMemory = 1 / 24
const leastCopyMillis = 5_000

export const storeFile = (dataDirectory: string): string => path.join(dataDirectory, sqliteFileName)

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
    ({ openPostgres }) => openPostgres({ url, ca, durability, dataDirectory, log })
  )
}

/** Opens the store of a node or a worker. In a shared database, this waits for the lease of that member. */
export const openNodeEngine = Effect.fnUntraced(function* (
  settings: Settings,
  log: LogSink
): Effect.fn.Return<Engine, StoreFailure, Scope.Scope> {
  const { cluster, node, store } = settings
  const { durability } = store
  if (store.engine === "sqlite" && durability !== "memory") yield* requireNotMoved(dataDirOfNode(settings))
  const choice = yield* ownershipOf(settings)
  if (choice._tag === "Refused") {
    return yield* Effect.fail(storeFailure("other", `store of ${nodeNameOf(settings)}: ${choice.reason}`))
  }
  if (choice._tag === "Apart" || durability === "memory") {
    if (choice._tag === "Apart" && choice.reason !== undefined) log("warning", gossipWarning(choice.reason), {})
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
  const database = yield* openSharedDatabase({ ...locationOf(settings), durability, dataDirectory: node.dataDir, log })
  return yield* openOwnStore({ database, now: () => performance.now(), log }, nodeNameOf(settings))
})

export const gossipWarning = (reason: string): string =>
  `store: gossip decides about sessions instead of the database, because ${reason}`

const loadMemberSchema = Effect.promise(() => import("./postgres/cluster/memberSchema.ts"))

export const locationOf = (settings: Settings): ClusterLocation => {
  const { cluster: { name, ownership }, store: { ca, url } } = settings
  return { url, ca, cluster: name, createsSchema: ownership === "auto" && schemaOfNode(settings) !== defaultSchema }
}

/** Takes the settings of one worker, or of a node without workers. It changes nothing. */
export const ownershipOf = Effect.fnUntraced(function* (settings: Settings): Effect.fn.Return<Choice, StoreFailure> {
  const { cluster, store } = settings
  if (store.engine !== "postgres" || store.durability === "memory") return { _tag: "Apart" }
  if (cluster.ownership === "database") return { _tag: "Member", hasGossiped: false }
  const { surveyDatabase } = yield* loadMemberSchema
  const readsStore = isMember(settings) && cluster.ownership === "auto"
  return chooseOwnership(settings, yield* surveyDatabase(locationOf(settings), readsStore))
})

/** Returns `store.url` with the schema in which this node or worker has its store. It changes nothing. */
export const storeUrlOf = Effect.fnUntraced(function* (settings: Settings): Effect.fn.Return<string, StoreFailure> {
  if ((yield* ownershipOf(settings))._tag === "Apart") return settings.store.url
  return yield* (yield* loadMemberSchema).memberStoreUrl(locationOf(settings), nodeNameOf(settings))
})
