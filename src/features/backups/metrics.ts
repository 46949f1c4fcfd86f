// The metrics of the scheduled backups.
import { type Family, gauge } from "../../metrics/Family.ts"
import type { BackupStatus } from "./schedule/BackupStatus.ts"

export const backupGauges = (status?: BackupStatus): ReadonlyArray<Family> => [
  gauge(
    "backup_failing",
    "1 while the scheduled backup fails.",
    Number(status?.failure !== undefined),
    "each"
  ),
  gauge(
    "backup_last_success_timestamp_seconds",
    "When the last verified scheduled backup began, in seconds since 1970.",
    status?.lastAt === undefined ? [] : status.lastAt / 1000,
    "each"
  )
]
