// Says how many backups a lower `backup.keep` would delete.
import { Effect } from "effect"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import { ScheduledBackups } from "./schedule/BackupStatus.ts"

export const costsOf: FeatureCosts["costsOf"] = (node, { backup: { directory, keep } }) =>
  Effect.sync(() => {
    if (keep >= node.currentSettings.backup.keep) return []
    const count = Math.max(0, (node.extensions.get(ScheduledBackups)?.countIn(directory) ?? 0) - keep)
    return [{ effect: "may_delete", of: "files", count, detail: "with older backups, after the next backup" }]
  })
