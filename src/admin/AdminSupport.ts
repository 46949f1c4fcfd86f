// The part of AdminNode that helps to find faults. app/admin/adminSupport.ts implements it.
import type { Effect } from "effect"
import type { LogLevel } from "../config/Settings.ts"
import type { Diagnostics, ListedSetting, LogLine } from "./supportApi.ts"

export interface AdminSupport {
  /** Returns the end of the log. */
  readonly log: () => ReadonlyArray<LogLine>
  readonly logLevel: () => LogLevel
  /** The level applies until the next restart or reload. */
  readonly changeLogLevel: (level: LogLevel) => Effect.Effect<void>
  readonly settingsFile: () => string | undefined
  /** The settings in force, without secrets. */
  readonly settings: () => ReadonlyArray<ListedSetting>
  /** Collects the facts for a bug report. Client ids, addresses and the like are hidden unless `withNames` is true. */
  readonly diagnostics: (withNames: boolean) => Diagnostics
}
