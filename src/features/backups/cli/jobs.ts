// Carries out `emqttd store backup` and `restore`.
import { Console, Effect } from "effect"
import * as fs from "node:fs"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { plain } from "../../../base/terminal/render.ts"
import { printError } from "../../../base/terminal/StandardOutput.ts"
import { refuseTerminal, standardStream } from "../../../base/terminal/standardStreams.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import type { Settings } from "../../../config/Settings.ts"
import { log, megabytes, onFile, prepared, runJob, suffix } from "../../../manage/store/storeJob.ts"
import { storeFailure } from "../../../store/Engine.ts"
import { findStores } from "../../../store/workers/workerStores.ts"
import { readManifest } from "../copy/backupFile.ts"
import { backUpNode } from "../copy/backUpNode.ts"
import { restoreBackup } from "../copy/restoreBackup.ts"
import { manifestOf } from "../Manifest.ts"
import { continueSeries, seriesOf } from "../schedule/BackupCatalog.ts"
import { chooseBackup } from "./chooseBackup.ts"
import { dataDirLines, offerLines, scheduleLine, writeConfig } from "./restoreConfig.ts"
import { restoreMembership } from "./restoreMembership.ts"
import { backupFromInput, backUpToOutput } from "./streamBackup.ts"

const onlySqlite = (settings: Settings, instead: string) =>
  settings.store.engine === "postgres"
    ? exitWith(ExitCode.Usage, [
      `emqttd: this command needs SQLite. For PostgreSQL use ${instead}, or emqttd store export and import`
    ])
    : Effect.void

export const backup = Effect.fnUntraced(function* (loaded: LoadedSettings, file: string) {
  const { settings } = loaded
  yield* onlySqlite(settings, "pg_dump")
  const isSynced = settings.store.durability === "fsync"
  // oxlint-disable-next-line no-restricted-properties -- No broker runs here.
  const madeAt = Date.now()
  const { dataDir } = settings.node
  const manifest = yield* runJob(onFile("read", dataDir, () => manifestOf(loaded, madeAt, seriesOf(dataDir))))
  const job = { stores: yield* runJob(findStores(settings)), isSynced, manifest, verifiesRows: false }
  const summary = (bytes: number, stores: number) =>
    `${megabytes(bytes)}${stores > 1 ? `, the stores of ${stores} workers` : ""}`
  if (file === standardStream) {
    yield* refuseTerminal(process.stdout, "emqttd store backup - > FILE")
    const { bytes, stores } = yield* runJob(backUpToOutput(job, settings.node.dataDir))
    return printError(`stdout: ${summary(bytes, stores)}`)
  }
  const stores = yield* runJob(backUpNode({ ...job, to: file }))
  yield* Console.log(`${file}: ${summary(fs.statSync(file).size, stores)}`)
})

interface Restore {
  readonly file: string
  readonly isDryRun: boolean
  readonly configTo: string | undefined
  readonly isOnlyConfig: boolean
}

export const restore = Effect.fnUntraced(function* (loaded: LoadedSettings, wanted: Restore) {
  const { settings } = loaded
  yield* onlySqlite(settings, "pg_restore")
  if (wanted.configTo === "" || (wanted.isOnlyConfig && wanted.configTo === undefined)) {
    return yield* exitWith(ExitCode.Usage, ["emqttd: name a directory for the config files with --config-to"])
  }
  if (wanted.file === standardStream) yield* refuseTerminal(process.stdin, "emqttd store restore - < FILE")
  yield* prepared(settings)
  yield* runJob(Effect.scoped(Effect.gen(function* () {
    const file = yield* findBackup(wanted.file, settings)
    // The stores come first, so that damaged config files cannot keep them from the operator.
    if (!wanted.isOnlyConfig) yield* restoreStores(settings, file, wanted.isDryRun)
    yield* restoreManifest(loaded, { ...wanted, file })
  })))
})

const findBackup = Effect.fnUntraced(function* (given: string, settings: Settings) {
  if (given === standardStream) return yield* backupFromInput(settings.node.dataDir)
  const found = yield* onFile("read", given, () => fs.statSync(given, { throwIfNoEntry: false }))
  return found?.isDirectory() === true ? yield* chooseBackup(given, settings) : given
})

const restoreStores = Effect.fnUntraced(function* (settings: Settings, from: string, isDryRun: boolean) {
  const review = (lines: ReadonlyArray<string>) => Effect.as(Console.log(lines.map(plain).join("\n")), !isDryRun)
  for (const { file, isInBackup, kept } of yield* restoreBackup(settings, from, yield* suffix, log, review)) {
    const replaced = kept === undefined ? "" : `. The replaced database is now ${kept}`
    yield* Console.log(`${file}: ${isInBackup ? "restored" : "not in the backup"}${replaced}`)
  }
})

const restoreManifest = Effect.fnUntraced(function* (loaded: LoadedSettings, wanted: Restore) {
  const { configTo, file, isDryRun, isOnlyConfig } = wanted
  const { backup, node: { dataDir } } = loaded.settings
  const { config_files: files = [], had_schedule = false, membership, series } = (yield* readManifest(file)) ?? {}
  if (had_schedule && !isDryRun && !isOnlyConfig) yield* onFile("write", dataDir, () => continueSeries(dataDir, series))
  if (!isDryRun && !isOnlyConfig) yield* restoreMembership(loaded, membership)
  if (configTo !== undefined && files.length === 0) {
    const message = "The backup has no config files. Remote backups omit them, and so do those without a manifest."
    yield* isOnlyConfig ? Effect.fail(storeFailure("other", message)) : Console.log(message)
  }
  const writes = configTo !== undefined && !isDryRun
  if (writes) yield* writeConfig(files, configTo)
  for (const line of writes ? dataDirLines(files, dataDir) : offerLines(files, loaded)) yield* Console.log(line)
  if (had_schedule && backup.directory === "") yield* Console.log(scheduleLine(writes ? files : []))
  if (!writes || files.length === 0) return
  yield* Console.log(
    "A backup lacks the files that the settings name, such as password files. To find them, run: emqttd check"
  )
})
