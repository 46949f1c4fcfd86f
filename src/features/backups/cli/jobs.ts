// Carries out `emqttd store backup` and `restore`.
import { Console, Effect } from "effect"
import * as fs from "node:fs"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { plain } from "../../../base/terminal/render.ts"
import { printError } from "../../../base/terminal/StandardOutput.ts"
import { refuseTerminal, standardStream } from "../../../base/terminal/standardStreams.ts"
import type { Settings } from "../../../config/Settings.ts"
import { log, megabytes, prepared, runJob, suffix } from "../../../manage/store/storeJob.ts"
import { findStores } from "../../../store/workers/workerStores.ts"
import { backUpNode } from "../copy/backUpNode.ts"
import { restoreBackup } from "../copy/restoreBackup.ts"
import { backupFromInput, backUpToOutput } from "./streamBackup.ts"

const onlySqlite = (settings: Settings, instead: string) =>
  settings.store.engine === "postgres"
    ? exitWith(ExitCode.Usage, [
      `emqttd: this command needs SQLite. For PostgreSQL use ${instead}, or emqttd store export and import`
    ])
    : Effect.void

export const backup = Effect.fnUntraced(function* (settings: Settings, file: string) {
  yield* onlySqlite(settings, "pg_dump")
  const isSynced = settings.store.durability === "fsync"
  const job = { stores: yield* runJob(findStores(settings)), isSynced, verifiesRows: false }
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

export const restore = Effect.fnUntraced(function* (settings: Settings, from: string, isDryRun: boolean) {
  yield* onlySqlite(settings, "pg_restore")
  if (from === standardStream) yield* refuseTerminal(process.stdin, "emqttd store restore - < FILE")
  yield* prepared(settings)
  const review = (lines: ReadonlyArray<string>) => Effect.as(Console.log(lines.map(plain).join("\n")), !isDryRun)
  const restored = yield* runJob(Effect.scoped(Effect.gen(function* () {
    const backup = from === standardStream ? yield* backupFromInput(settings.node.dataDir) : from
    return yield* restoreBackup(settings, backup, yield* suffix, log, review)
  })))
  for (const { file, isInBackup, kept } of restored) {
    const replaced = kept === undefined ? "" : `. The replaced database is now ${kept}`
    yield* Console.log(`${file}: ${isInBackup ? "restored" : "not in the backup"}${replaced}`)
  }
})
