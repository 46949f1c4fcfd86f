// Carries out `emqttd store move`: checks that the stores of a node can move from SQLite to PostgreSQL, and lets its
// next start move them (moveStores.ts). The node may be running.
import { Console, Effect, Result, Schema } from "effect"
import { randomUUID } from "node:crypto"
import { existsSync } from "node:fs"
import { latestOnDisk } from "../../app/settings/storedOnDisk.ts"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../base/terminal/Exit.ts"
import { requestHttpSocket } from "../../broker/http/requestHttpSocket.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { isOnNetwork } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { errorLine, withStored } from "../../config/stored/withStored.ts"
import { engineSource, givenEngine } from "../../config/storeEngine.ts"
import { ClusterStatus } from "../../manage/cluster/api.ts"
import { adminSocketPath } from "../../manage/server/socket.ts"
import { megabytes } from "../../manage/store/storeJob.ts"
import { locationOf, storeFile } from "../../store/openEngine.ts"
import { readDatabaseId } from "../../store/postgres/cluster/memberSchema.ts"
import { checkStore } from "../../store/transfer/exportStore.ts"
import { loadMove, saveMove } from "../../store/transfer/movedStore.ts"
import { openReader } from "../../store/workers/workerStores.ts"
import { isBrokerRunning } from "../init/openIdleStore.ts"
import { examineMove, MoveRefused, targetOf, type Transfer } from "./examineMove.ts"

export const planMove = (loaded: LoadedSettings, dryRun: boolean) =>
  plan(loaded, dryRun).pipe(
    Effect.flatMap((lines) => Console.log(lines.join("\n"))),
    Effect.catch(({ _tag, message }) =>
      exitWith(_tag === "StoreFailure" ? ExitCode.InputOutput : ExitCode.Refused, [
        `emqttd: ${message}`,
        "Nothing was changed."
      ])
    ),
    failIfInterrupted
  )

const plan = Effect.fnUntraced(function* (loaded: LoadedSettings, dryRun: boolean) {
  const { settings } = loaded
  const { dataDir } = settings.node
  const former = yield* loadMove(dataDir)
  if (former !== undefined && former.state !== "planned") return [`The store has already moved to ${former.target}.`]
  if (settings.store.url === "") return yield* new MoveRefused({ message: "set store.url to the database first" })
  if (!existsSync(storeFile(dataDir))) return [`There is no SQLite store in ${dataDir}, so nothing has to move.`]
  yield* requireValidSettings(loaded)
  const id = former?.id ?? randomUUID()
  const transfers = yield* examineMove(settings, id)
  const isRunning = yield* isBrokerRunning(settings)
  const socket = adminSocketPath(settings)
  if (isRunning && socket !== undefined && isOnNetwork(settings)) yield* requireDatabaseOfPeers(settings, socket)
  const lines = yield* Effect.forEach(transfers, describe)
  if (dryRun) return [...lines, "The store can move. Nothing was changed."]
  yield* saveMove(dataDir, { state: "planned", id, target: yield* targetOf(settings) })
  return [...lines, `${isRunning ? "Restart" : "Start"} the node now. It copies its store, and then uses PostgreSQL.`]
})

/** Some settings, also stored ones, are only valid with SQLite. */
const requireValidSettings = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  if (givenEngine(loaded.membership?.given ?? loaded.sources) === "sqlite") {
    return yield* new MoveRefused({ message: `remove store.engine = "sqlite" first` })
  }
  const sourcesWith = (
    store: { readonly engine: "sqlite" | "postgres" }
  ) => [...loaded.sources, engineSource(store.engine)]
  const { values } = yield* latestOnDisk({ ...loaded, sources: sourcesWith({ engine: "sqlite" }) })
  const next = withStored({ ...loaded, sources: sourcesWith({ engine: "postgres" }), needsStored: true }, values)
  if (Result.isFailure(next)) return yield* new MoveRefused({ message: next.failure.map(errorLine).join("; ") })
})

/** A mistyped URL may lead to a database that works. Only the nodes that have moved can tell. */
const requireDatabaseOfPeers = Effect.fnUntraced(function* (settings: Settings, socket: string) {
  const { members } = yield* askStatus(socket)
  const absent = members.find(({ link }) => link === "down")
  if (absent !== undefined) {
    return yield* new MoveRefused({ message: `${absent.name} is absent. Move a node only while all others run` })
  }
  const id = yield* readDatabaseId(locationOf(settings))
  const elsewhere = members.find(({ database }) => database !== undefined && database !== id)
  if (elsewhere === undefined) return
  return yield* new MoveRefused({ message: `store.url names another database than that of ${elsewhere.name}` })
})

const statusMillis = 10_000

const askStatus = (socket: string) =>
  requestHttpSocket(socket, new URL("http://localhost/api/v1/cluster"), { method: "GET", headers: {} }).pipe(
    Effect.flatMap((response) => Effect.tryPromise(async () => readRoundedJson(await response.text()))),
    Effect.flatMap(Schema.decodeUnknownEffect(ClusterStatus)),
    Effect.timeout(statusMillis),
    Effect.mapError(({ message }) => new MoveRefused({ message: `the node does not show its cluster: ${message}` }))
  )

/** It reads each row, so that damage shows now. */
const describe = Effect.fnUntraced(function* ({ name, source }: Transfer) {
  const reader = yield* openReader(source)
  const { errors: [error] } = yield* checkStore(reader)
  if (error !== undefined) {
    return yield* new MoveRefused({ message: `${source.file}: ${error}. Run emqttd store repair` })
  }
  const { bytes, deliveries, retained, sessions } = yield* reader.stats
  return `${source.file} goes to ${name}: ${sessions} sessions, ${deliveries} queued and ${retained} retained ` +
    `messages, ${megabytes(bytes)}`
}, Effect.scoped)
