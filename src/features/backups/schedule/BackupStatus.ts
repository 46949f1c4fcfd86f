// The state of the scheduled backups, for alerts and metrics.
import { Context, type Effect } from "effect"
import type { Schedule } from "../api.ts"

/** The times are in ms since 1970. */
export interface BackupStatus {
  /** False if the node has lost its schedule. */
  readonly isScheduled: boolean
  /** When the last verified backup began. Undefined if there is none. */
  readonly lastAt: number | undefined
  /** Why the last attempt has failed. */
  readonly failure: { readonly reason: string; readonly since: number } | undefined
}

export class ScheduledBackups extends Context.Service<ScheduledBackups, {
  /** Returns undefined if the node is meant to have no schedule. */
  readonly status: () => BackupStatus | undefined
  /** Undefined without a directory. */
  readonly describe: Effect.Effect<Schedule | undefined>
  /** Returns false without a directory. A backup that is running counts as the one that was asked for. */
  readonly takeNow: () => boolean
  /** The number of backups that this node has written to the directory, and not deleted. */
  readonly countIn: (directory: string) => number
}>()("emqttd/ScheduledBackups") {}
