// The alert about scheduled backups.
import type { AlertKind } from "../../metrics/AlertKind.ts"

export const backupFailing: AlertKind = {
  name: "backup_failing",
  severity: "warning",
  title: "The scheduled backup fails",
  advice: "Check backup.directory and its free space. A reload retries at once: emqttd ctl reload",
  manual: "docs/operate/backup.md#schedule-backups",
  ends: "check",
  concern: "store"
}
