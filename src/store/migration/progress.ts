// The log lines that show the progress of a migration. They also tell a service manager that the start goes on.
import type { LogSink } from "../../metrics/EventLog.ts"
import { storeVersion } from "../storeVersion.ts"

export const progressMillis = 2_000

/** `part` is an estimate, so the line never says 100. */
export const reportProgress = (log: LogSink, message: string, store: string, part: number): void =>
  log("info", message, { store, to_version: storeVersion, percent: Math.min(99, Math.floor(100 * part) || 0) })

export const isProgress = (fields: Parameters<LogSink>[2]): boolean => "to_version" in fields && "percent" in fields
