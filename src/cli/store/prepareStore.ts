// Runs before a node starts. It loads the code of PostgreSQL only if the data directory has a move or a SQLite store
// that could be left behind.
import { Effect } from "effect"
import { existsSync } from "node:fs"
import { claimDataDirectory } from "../../base/terminal/dataDirectory.ts"
import { serviceEnvironment } from "../../config/environment.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import { givenEngine } from "../../config/storeEngine.ts"
import { moveFile } from "../../config/StoreMove.ts"
import { storeFile } from "../../store/openEngine.ts"
import { loadMove, requireNotMoved } from "../../store/transfer/movedStore.ts"
import { keepsNothing } from "../../store/workers/workerStores.ts"
import { extendingStart } from "../systemd.ts"

/** Returns true if it has changed the data directory, so that the settings have to be read again. */
export const continueMove = Effect.fnUntraced(function* ({ membership, settings, sources }: LoadedSettings) {
  const move = keepsNothing(settings) ? undefined : yield* loadMove(settings.node.dataDir)
  const wantsSqlite = settings.store.url === "" || givenEngine(membership?.given ?? sources) === "sqlite"
  if (move === undefined || move.state === "moved" || wantsSqlite) return false
  yield* claimDataDirectory(settings.node.dataDir)
  const { moveStores } = yield* Effect.promise(() => import("./moveStores.ts"))
  yield* moveStores(settings, move, extendingStart(serviceEnvironment()))
  return true
})

/** Fails if the settings lead to a new, empty store while the node has its data somewhere else. */
export const requireRightStore = Effect.fnUntraced(function* (settings: Settings) {
  const { dataDir } = settings.node
  if (keepsNothing(settings)) return
  if (settings.store.engine === "sqlite") return yield* requireNotMoved(dataDir)
  if (!existsSync(moveFile(dataDir)) && !existsSync(storeFile(dataDir))) return
  const { requireKnownStore } = yield* Effect.promise(() => import("./requireKnownStore.ts"))
  yield* requireKnownStore(settings)
})
