// Runs before a node starts, and moves its stores from SQLite to PostgreSQL if `emqttd store move` has planned that.
// One write of the file `store.move` makes the copies of all workers valid. Before it, a start deletes the copies and
// begins again. After it, a start finishes the move.
// Invariant: no table of members lists an unfinished copy, so no other node can adopt one.
import { Effect, Schedule } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { syncFolder } from "../../base/platform/dataFiles.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { isOnNetwork } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { moveFile, type StoreMove } from "../../config/StoreMove.ts"
import { type Engine, noChanges, storeFailure } from "../../store/Engine.ts"
import { openPostgres } from "../../store/postgres/PostgresEngine.ts"
import { attempt } from "../../store/sqlite/openReader.ts"
import { requireNoRestore, takeLock } from "../../store/sqlite/takeLock.ts"
import { emptyStore } from "../../store/transfer/emptyStore.ts"
import { copyStore } from "../../store/transfer/importStores.ts"
import { saveMove } from "../../store/transfer/movedStore.ts"
import { findStores, openReader } from "../../store/workers/workerStores.ts"
import { examineMove, inSqlite, MoveRefused, tagKind, targetOf, type Transfer, transfersOf } from "./examineMove.ts"

const progressMillis = 5_000
const leastCopyMillis = 30_000

/** If the copy fails, the node starts with SQLite, and its next start tries again. `onProgress` runs every few seconds. */
export const moveStores = Effect.fnUntraced(function* (settings: Settings, move: StoreMove, onProgress: () => void) {
  const { dataDir } = settings.node
  const files = (yield* findStores(inSqlite(settings))).map(({ file }) => file)
  yield* Effect.forEach(files, lock)
  yield* Effect.forkScoped(Effect.repeat(Effect.sync(onProgress), Schedule.spaced(progressMillis)))
  if (move.state === "planned") {
    const failure = yield* copyInTime(settings, move).pipe(
      Effect.as(undefined),
      Effect.catchTag(["MoveRefused", "StoreFailure"], ({ message }) => Effect.succeed(message)),
      Effect.mapError(({ message }) =>
        storeFailure("other", `${message}. If the SQLite store is the valid one, delete ${moveFile(dataDir)} to use it`)
      )
    )
    if (failure !== undefined) return yield* saveMove(dataDir, { ...move, failure })
  }
  const { id, target } = move
  yield* saveMove(dataDir, { state: "copied", id, target })
  yield* removeTags(settings, move)
  yield* Effect.forEach(yield* transfersOf(settings), ({ source }) => setAside(source.file))
  yield* saveMove(dataDir, { state: "moved", id, target })
  yield* Effect.logInfo("store: moved to PostgreSQL", { target })
}, Effect.scoped)

/** Fails if a broker still runs. */
const lock = (file: string) =>
  Effect.acquireRelease(attempt(file, () => takeLock({ file, name: file })), (held) => Effect.sync(() => held.close()))

/** The other members replace the sessions of a node that stays away for too long. */
const copyInTime = (settings: Settings, move: StoreMove) => {
  const millis = Math.max(settings.cluster.restartTimeoutMillis / 2, leastCopyMillis)
  const message = `the copy takes more than ${formatDuration(millis)}. Raise cluster.restart_timeout on all nodes`
  return Effect.timeoutOrElse(copyAll(settings, move), {
    duration: isOnNetwork(settings) ? millis : Infinity,
    orElse: () => new MoveRefused({ message })
  })
}

const requireTarget = Effect.fnUntraced(function* (settings: Settings, { target }: StoreMove, advice: string) {
  if (settings.store.url !== "" && (yield* targetOf(settings)) === target) return
  return yield* new MoveRefused({ message: `the settings no longer lead to ${target}. ${advice}` })
})

const copyAll = Effect.fnUntraced(function* (settings: Settings, move: StoreMove) {
  yield* requireTarget(settings, move, "Run emqttd store move again")
  for (const transfer of yield* examineMove(settings, move.id)) yield* copy(settings, transfer, move.id)
})

/** The start that follows logs the warnings about the database. */
const openCopy = ({ store: { ca } }: Settings, { mark, url }: Transfer) =>
  openPostgres({ url, ca, durability: "fsync", mark })

const setTag = (engine: Engine, id: string, value: Uint8Array | null) =>
  engine.commit({ ...noChanges, records: [{ kind: tagKind, key: id, value }] }, engine.highest.committedAt)

const copy = Effect.fnUntraced(function* (settings: Settings, transfer: Transfer, id: string) {
  const { name, source: { file } } = transfer
  yield* Effect.logInfo("store: copying to PostgreSQL", { from: file, to: name })
  yield* attempt(file, () => requireNoRestore({ file, name: file }))
  const reader = yield* openReader(transfer.source)
  // The copy uses the same numbers again. Opening the store anew takes the former ones out of its log.
  yield* Effect.scoped(Effect.flatMap(openCopy(settings, transfer), (former) => emptyStore(former, 0)))
  const engine = yield* openCopy(settings, transfer)
  yield* setTag(engine, id, Uint8Array.of(1))
  yield* copyStore(reader, engine)
  const [damage] = [...yield* reader.errors, ...reader.damaged]
  if (damage !== undefined) return yield* new MoveRefused({ message: `${file} is damaged: ${damage}` })
  const [had, has] = [yield* reader.stats, yield* engine.stats]
  const lacking = (["sessions", "subscriptions", "deliveries", "retained"] as const).find((one) =>
    had[one] !== has[one]
  )
  if (lacking !== undefined) {
    return yield* new MoveRefused({ message: `${name} has ${has[lacking]} ${lacking} instead of ${had[lacking]}` })
  }
  yield* Effect.logInfo("store: copied", { from: file, sessions: has.sessions, deliveries: has.deliveries })
}, Effect.scoped)

/** Without its tag, a store in use is safe from a data directory that is restored with the state "planned". */
const removeTags = Effect.fnUntraced(function* (settings: Settings, move: StoreMove) {
  yield* requireTarget(settings, move, "The store is there, so undo the change")
  for (const transfer of yield* transfersOf(settings)) {
    yield* Effect.scoped(Effect.flatMap(openCopy(settings, transfer), (engine) => setTag(engine, move.id, null)))
  }
})

/** The WAL goes first, so a repetition finds the database that it belongs to. */
const setAside = (file: string) =>
  attempt(file, () => {
    if (!fs.existsSync(file)) return
    if (fs.existsSync(`${file}-wal`)) fs.renameSync(`${file}-wal`, `${file}.moved-wal`)
    for (const ending of ["-shm", ".reserve"]) fs.rmSync(file + ending, { force: true })
    fs.renameSync(file, `${file}.moved`)
    syncFolder(path.dirname(file))
  })
