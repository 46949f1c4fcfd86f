// Carries out `emqttd store`: each function opens the stores of the node and its workers, does one job and prints the
// result.
import { Clock, Console, Effect, Exit } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { NewerContent } from "../../app/store/NewerContent.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { backUpNode } from "../../store/backup/backUpNode.ts"
import { restoreBackup } from "../../store/backup/restoreBackup.ts"
import { type StoreFailure, storeFailure } from "../../store/Engine.ts"
import { nameOf } from "../../store/log/LossRecorder.ts"
import { type Loss, newLoss, writeLoss } from "../../store/Loss.ts"
import { exportStore } from "../../store/transfer/exportStore.ts"
import type { ImportRefused } from "../../store/transfer/importStores.ts"
import { type Line, recordLine } from "../../store/transfer/lines.ts"
import type { WorkerStore } from "../../store/workers/WorkerStore.ts"
import { findStores, keepsNothing, openAllReaders, openReader } from "../../store/workers/workerStores.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../terminal/Exit.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"
import { prepareDataDirectory } from "../dataDirectory.ts"
import { isBrokerRunning } from "../init/openIdleStore.ts"
import { importNode } from "./importNode.ts"
import { linesOf } from "./linesOf.ts"
import { type JoinFlags, prepareJoin } from "./prepareJoin.ts"
import { repairStore } from "./repairStore.ts"
import { megabytes, statsJson, statsLines } from "./statsText.ts"

const orExit = <A>(work: Effect.Effect<A, StoreFailure | ImportRefused>) =>
  failIfInterrupted(Effect.catch(work, (failure) => exitWith(ExitCode.InputOutput, [`emqttd: ${failure.message}`])))

const nothingKept = exitWith(ExitCode.Usage, [
  "emqttd: there is no store: with these values of store.engine and store.durability the node keeps its data in memory"
])

const log: LogSink = (_, message) => console.error(message)

/** "2026-01-31T12-00-00.000Z", for the name of a file. */
const suffix = Effect.map(
  Clock.currentTimeMillis,
  (millis) => new Date(millis).toISOString().replaceAll(":", "-")
)

/** A store that cannot be read does not keep the others from being checked. */
export const check = Effect.fnUntraced(function* (settings: Settings) {
  if (keepsNothing(settings)) return yield* nothingKept
  const errors: Array<string> = []
  for (const store of yield* orExit(findStores(settings))) {
    errors.push(...(yield* Effect.catch(checkStore(store), ({ message }) => Effect.succeed([message]))))
  }
  if (errors.length > 0) return yield* exitWith(ExitCode.InputOutput, errors.map((error) => `emqttd: ${error}`))
})

/** Returns the errors. */
const checkStore = Effect.fnUntraced(function* (store: WorkerStore) {
  const reader = yield* openReader(store)
  let rows = -1
  yield* exportStore(reader, (lines) => Effect.sync(() => rows += lines.length))
  const errors = [...(yield* reader.errors), ...[...reader.damaged].map((row) => `damaged row: ${row}`)]
  if (errors.length === 0) yield* Console.log(`ok: ${reader.description}: ${rows} rows read`)
  return errors.map((error) => `${reader.description}: ${error}`)
}, Effect.scoped)

const lossText = (loss: Loss): string => {
  if (loss.table === "log") return "commits, which may have changed anything"
  return loss.key.length === 0 ? `unknown rows of ${loss.table}` : nameOf(loss).replaceAll(/\p{Cc}/gu, " ")
}

/** A store that cannot be repaired does not keep the others from it. */
export const repair = Effect.fnUntraced(function* (settings: Settings) {
  if (keepsNothing(settings)) return yield* nothingKept
  const stores = yield* orExit(findStores(settings))
  const errors: Array<string> = []
  for (const store of stores) {
    const member = stores.length > 1 || settings.node.workers > 1 ? settingsOfWorker(settings, store.worker) : settings
    yield* Effect.matchEffect(repairStore(store, member, log), {
      onFailure: ({ message }) => Effect.sync(() => errors.push(`emqttd: ${message}`)),
      onSuccess: ({ description, losses }) =>
        Console.log(
          losses.map((loss) => `${description}: lost: ${lossText(loss)}`).sort().join("\n") ||
            `ok: ${description}: nothing is lost`
        )
    })
  }
  if (errors.length > 0) return yield* exitWith(ExitCode.InputOutput, errors)
})

export const stats = Effect.fnUntraced(function* (settings: Settings, json: boolean) {
  if (keepsNothing(settings)) return yield* nothingKept
  const stores = yield* orExit(Effect.scoped(Effect.flatMap(
    openAllReaders(settings),
    Effect.forEach(({ reader: { description, highest, stats }, worker }) =>
      Effect.map(stats, (counts) => ({ worker, description, counts, committedAt: highest.committedAt }))
    )
  )))
  yield* Console.log(json ? JSON.stringify(statsJson(stores)) : statsLines(stores).join("\n"))
})

const onlySqlite = (settings: Settings, instead: string) =>
  keepsNothing(settings) ? nothingKept : settings.store.engine === "postgres"
    ? exitWith(ExitCode.Usage, [
      `emqttd: this command needs SQLite. For PostgreSQL use ${instead}, or emqttd store export and import`
    ])
    : Effect.void

export const backup = Effect.fnUntraced(function* (settings: Settings, file: string) {
  yield* onlySqlite(settings, "pg_dump")
  const stores = yield* orExit(backUpNode(settings, file))
  yield* Console.log(
    `${file}: ${megabytes(fs.statSync(file).size)}${stores > 1 ? `, the stores of ${stores} workers` : ""}`
  )
})

export const restore = Effect.fnUntraced(function* (settings: Settings, from: string) {
  yield* onlySqlite(settings, "pg_restore")
  yield* prepared(settings)
  for (const { file, isInBackup, kept } of yield* orExit(restoreBackup(settings, from, yield* suffix, log))) {
    const replaced = kept === undefined ? "" : `. The replaced database is now ${kept}`
    yield* Console.log(`${file}: ${isInBackup ? "restored" : "not in the backup"}${replaced}`)
  }
})

export const prepareForJoin = Effect.fnUntraced(function* (settings: Settings, flags: JoinFlags) {
  if (keepsNothing(settings)) return yield* nothingKept
  if (!flags.dryRun && (yield* isBrokerRunning(settings))) {
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: a broker runs with the data directory ${settings.node.dataDir}. Stop it first. Nothing was changed.`
    ])
  }
  if (!flags.dryRun) yield* prepared(settings)
  const archive = path.join(settings.node.dataDir, `before-join-${yield* suffix}.ndjson`)
  yield* Console.log((yield* orExit(prepareJoin(settings, flags, archive, log))).join("\n"))
})

const prepared = (settings: Settings) =>
  prepareDataDirectory(settings.node.dataDir).pipe(
    Effect.catch((error) => exitWith(ExitCode.InputOutput, [`emqttd: ${error.message}`]))
  )

const writeAll = (handle: number, text: string, file: string) =>
  Effect.try({
    try: () => {
      const bytes = Buffer.from(text)
      for (let at = 0; at < bytes.length;) at += fs.writeSync(handle, bytes, at)
    },
    catch: (error) => storeFailure("other", `cannot write ${file}: ${fileErrorReason(error)}`)
  })

export const exportTo = Effect.fnUntraced(function* (settings: Settings, file: string | undefined) {
  if (keepsNothing(settings)) return yield* nothingKept
  const name = file ?? "stdout"
  const newer = new NewerContent()
  const damaged = yield* orExit(Effect.scoped(Effect.gen(function* () {
    const stores = yield* openAllReaders(settings)
    const handle = file === undefined ? 1 : yield* Effect.acquireRelease(
      Effect.try({
        try: () => fs.openSync(file, "wx", 0o600),
        catch: (error) => storeFailure("other", `cannot create ${file}: ${fileErrorReason(error)}`)
      }),
      (opened, exit) =>
        Effect.sync(() => {
          fs.closeSync(opened)
          // An incomplete export looks like a complete one, and it may fill the disk.
          if (Exit.isFailure(exit)) fs.rmSync(file, { force: true })
        })
    )
    const write = (lines: ReadonlyArray<Line>) => {
      newer.count(lines)
      return writeAll(handle, lines.map((line) => `${JSON.stringify(line)}\n`).join(""), name)
    }
    const found: Array<string> = []
    for (const { reader, worker } of stores) {
      yield* exportStore(reader, write, stores.map((store) => store.worker))
      const errors = yield* reader.errors
      const losses = errors.length === 0 ? reader.newLosses : [...reader.newLosses, newLoss("log", [])]
      yield* write(losses.map((loss) => recordLine(writeLoss(loss))))
      for (const row of [...reader.damaged, ...errors.map((error) => `unknown rows (${error})`)]) {
        found.push(stores.length > 1 ? `${row} of worker ${worker}` : row)
      }
    }
    return found
  })))
  for (const warning of newer.warnings) yield* Console.error(`emqttd: note: ${warning}`)
  if (damaged.length === 0) return
  return yield* exitWith(
    ExitCode.InputOutput,
    damaged.map((row) => `emqttd: not exported, because it is damaged: ${row}`)
  )
})

export const importFrom = Effect.fnUntraced(function* (settings: Settings, file: string) {
  if (keepsNothing(settings)) return yield* nothingKept
  yield* prepared(settings)
  const { lines, stores } = yield* orExit(Effect.scoped(Effect.gen(function* () {
    const handle = yield* Effect.acquireRelease(
      Effect.try({
        try: () => fs.openSync(file, "r"),
        catch: (error) => storeFailure("other", `cannot read ${file}: ${fileErrorReason(error)}`)
      }),
      (opened) => Effect.sync(() => fs.closeSync(opened))
    )
    return yield* importNode(settings, linesOf(handle), log)
  })))
  yield* Console.log(`${stores.join(", ")}: ${lines} lines imported`)
})
