// The state of the scheduled backups, for alerts and metrics.
import { Context } from "effect"

/** The times are in ms since 1970. */
export interface BackupStatus {
  /** When the last verified backup began. Undefined if there is none. */
  readonly lastAt: number | undefined
  /** Why the last attempt has failed. */
  readonly failure: { readonly reason: string; readonly since: number } | undefined
}

export class ScheduledBackups extends Context.Service<ScheduledBackups, {
  /** Returns undefined without `backup.directory`. */
  readonly status: () => BackupStatus | undefined
}>()("emqttd/ScheduledBackups") {}
