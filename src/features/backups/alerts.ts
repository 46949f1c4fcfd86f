// The alerts about scheduled backups.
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

export const backupUnscheduled: AlertKind = {
  name: "backup_unscheduled",
  severity: "warning",
  title: "Backups are no longer scheduled",
  advice:
    `Set directory under [backup] in the config file again. If you want no backups, write directory = "" there. Then run: emqttd ctl reload`,
  manual: "docs/operate/backup.md#end-a-schedule",
  ends: "check",
  concern: "store"
}
