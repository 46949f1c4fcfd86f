// `[backup]`: scheduled backups of the node's SQLite stores.
import * as path from "node:path"
import { duration, filePath, integer } from "../../config/settingCodecs.ts"
import type { Settings } from "../../config/Settings.ts"
import type { CrossError, SettingsDeclaration } from "../../config/SettingsDeclaration.ts"
import { section, setting } from "../../config/table.ts"

export const backup = section({
  isLive: true,
  explanation: `
    The node backs up the SQLite stores of all its workers on a schedule, and verifies each backup
    (docs/operate/backup.md). Backups contain payloads, password hashes and secrets.`,
  fields: {
    directory: setting(
      "directory",
      "Backup directory",
      filePath(`a directory, or "" for none`, "output"),
      "",
      "fileOnly"
    )`
      The directory for scheduled backups. Choose another disk, so that the backups survive a failure of the store's
      disk. With "", the default, the broker makes no scheduled backups.

      A relative path starts in node.data_dir. To end a schedule without an alert, set "" instead of deleting the
      line.`,
    intervalMillis: setting("interval", "Backup interval", duration("1s", "365d"), "1d")`
      The time between two backups, {range}. It continues across restarts. A failed backup is retried after one minute,
      and then with a back-off of up to one hour.`,
    keep: setting("keep", "Backups to keep", integer(1, 1_000), 7)`
      The number of backups to keep, {range}. The node deletes its oldest backup after it has verified a new one. It
      deletes no other files.`
  }
})

export type BackupSettings = typeof backup.defaults

/** Exists if the node has ever had a schedule (schedule/BackupCatalog.ts). */
export const catalogFile = (dataDir: string): string => path.join(dataDir, "backups.json")

declare module "../../config/Settings.ts" {
  interface Settings {
    readonly backup: typeof backup.defaults
  }
}

const backupErrors = ({ backup, store }: Settings): ReadonlyArray<CrossError> => {
  if (backup.directory === "" || (store.engine === "sqlite" && store.durability !== "memory")) return []
  const instead = store.engine === "postgres" ? "use pg_dump for PostgreSQL" : "this node keeps its data in memory"
  return [{ paths: [["backup", "directory"]], message: `scheduled backups need an SQLite store; ${instead}` }]
}

const backupWarnings = ({ backup: { directory, intervalMillis, keep } }: Settings): ReadonlyArray<string> =>
  directory === "" && (intervalMillis !== backup.defaults.intervalMillis || keep !== backup.defaults.keep)
    ? ["backup.directory is not set, so there are no scheduled backups"]
    : []

export const settings: SettingsDeclaration = {
  tables: () => ({ backup: { ...backup, category: "Operation", place: ["store", 10] } }),
  common: { store: [["backup.directory", "/mnt/backups/emqttd"], "backup.interval", "backup.keep"] },
  errors: backupErrors,
  warnings: backupWarnings
}
