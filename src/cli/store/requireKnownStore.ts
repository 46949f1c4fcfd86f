// Keeps a node from starting with a new, empty store while its data is somewhere else: still in SQLite, or in the
// database to which it has moved. The other nodes would give the messages for its sessions to the empty store.
import { Effect } from "effect"
import { existsSync } from "node:fs"
import { lastEpoch } from "../../app/cluster/nextEpoch.ts"
import type { Settings } from "../../config/Settings.ts"
import { moveFile } from "../../config/StoreMove.ts"
import { firstMember } from "../../config/workerSettings.ts"
import { storeFailure } from "../../store/Engine.ts"
import { locationOf, storeFile, storeUrlOf } from "../../store/openEngine.ts"
import { surveyDatabase } from "../../store/postgres/cluster/memberSchema.ts"
import { hasStore } from "../../store/postgres/inspectSchema.ts"
import { attempt, openSqliteReader } from "../../store/sqlite/openReader.ts"
import { isEmpty } from "../../store/transfer/emptyStore.ts"
import { loadMove } from "../../store/transfer/movedStore.ts"
import { readStoredMember } from "../../store/workers/storedMember.ts"
import { targetOf } from "./examineMove.ts"

/** For settings with the engine "postgres". */
export const requireKnownStore = Effect.fnUntraced(function* (settings: Settings) {
  const { node: { dataDir }, store: { ca } } = settings
  const move = yield* loadMove(dataDir)
  if (move?.target === (yield* targetOf(settings))) return
  const first = firstMember(settings)
  if (yield* hasStore(yield* storeUrlOf(first), ca)) return
  if (move === undefined) {
    if (!(yield* wasLastUsed(dataDir))) return
    const message = `the data of this node is in ${storeFile(dataDir)}, and PostgreSQL has none. ` +
      "To take it along, run emqttd store move. To begin with an empty store, delete that file"
    return yield* Effect.fail(storeFailure("other", message))
  }
  // The node may have got another name, or other members may have adopted its store.
  if ((yield* surveyDatabase(locationOf(first), false)).members.length > 0) return
  const message = `the store has moved to ${move.target}, but the settings lead to a database without it. ` +
    `Correct store.url. To begin with an empty store, delete ${moveFile(dataDir)}`
  return yield* Effect.fail(storeFailure("other", message))
})

/** False for a SQLite store that is left over from an export. */
const wasLastUsed = Effect.fnUntraced(function* (dataDir: string) {
  const file = storeFile(dataDir)
  if (!existsSync(file)) return false
  const reader = yield* openSqliteReader(file)
  const epoch = (yield* readStoredMember(reader))?.epoch ?? 0
  return epoch >= (yield* attempt(file, () => lastEpoch(dataDir))) && !(yield* isEmpty(reader))
}, Effect.scoped)
