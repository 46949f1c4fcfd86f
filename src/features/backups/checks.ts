// Finds that the scheduled backup fails, or that the schedule is gone.
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { backupFailing, backupUnscheduled } from "./alerts.ts"
import type { ScheduledBackups } from "./schedule/BackupStatus.ts"

export const checks: ReadonlyArray<
  AlertCheck<Parts<"currentSettings" | "scheduler"> & Pick<ScheduledBackups["Service"], "status">>
> = [
  {
    kinds: [backupFailing],
    *find(node) {
      const { failure, lastAt } = node.status() ?? {}
      if (failure === undefined) return
      const last = lastAt === undefined
        ? "There is no backup yet."
        : `The last one is of ${new Date(lastAt).toISOString()}.`
      yield {
        kind: backupFailing,
        subject: `backup of ${nodeName(node)}`,
        message: `The scheduled backup fails: ${failure.reason}. ${last}`,
        since: node.scheduler.clock.fromSystemTime(failure.since)
      }
    }
  },
  {
    kinds: [backupUnscheduled],
    *find(node) {
      if (node.status()?.isScheduled !== false) return
      yield {
        kind: backupUnscheduled,
        subject: `backup of ${nodeName(node)}`,
        message: "This broker had scheduled backups, but backup.directory is no longer set. It writes no backups."
      }
    }
  }
]
