// The steps that the subcommands of `emqttd store` share. They work on the files, without a broker.
import { Clock, Effect } from "effect"
import { prepareDataDirectory } from "../../base/terminal/dataDirectory.ts"
import { ExitCode, exitWith, failIfInterrupted, orExit } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"
import type { Settings } from "../../config/Settings.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../store/Engine.ts"
import type { ImportRefused } from "../../store/transfer/importStores.ts"
import { keepsNothing } from "../../store/workers/workerStores.ts"

export const runJob = <A>(work: Effect.Effect<A, StoreFailure | ImportRefused>) => failIfInterrupted(orExit(work))

/** Runs before each job. */
export const requireStore = (settings: Settings) =>
  !keepsNothing(settings) ? Effect.void : exitWith(ExitCode.Usage, [
    "emqttd: there is no store: with these values of store.engine and store.durability the node keeps its data in memory"
  ])

// oxlint-disable-next-line no-console -- A command prints to its terminal.
export const log: LogSink = (_, message) => console.error(message)

/** "2026-01-31T12-00-00.000Z", for the name of a file. */
export const suffix = Effect.map(
  // oxlint-disable-next-line no-restricted-properties -- No broker runs here.
  Clock.currentTimeMillis,
  (millis) => new Date(millis).toISOString().replaceAll(":", "-")
)

export const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

export const prepared = (settings: Settings) => orExit(prepareDataDirectory(settings.node.dataDir))

export const onFile = <A>(action: "create" | "read" | "write", file: string, work: () => A) =>
  Effect.try({
    try: work,
    catch: (error) => storeFailure("other", `cannot ${action} ${file}: ${fileErrorReason(error)}`)
  })
