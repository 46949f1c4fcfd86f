// Backups: copies of the stores of a node or a cluster, on request and by a schedule.
import { existsSync } from "node:fs"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { management } from "./management.ts"
import { backupGauges } from "./metrics.ts"
import { catalogFile, settings } from "./settings.ts"

export const backups: Feature = {
  name: "backups",
  settings,
  management,
  costs: { isNeeded: ({ backup }) => backup.directory !== "", load: () => import("./costs.ts") },
  alerts,
  extensions: [{
    noun: "backup",
    phase: "listening",
    isNeeded: ({ backup, node }, { program }) =>
      (backup.directory !== "" || existsSync(catalogFile(node.dataDir))) && node.worker <= 1 &&
      program.isRegrouping !== true,
    whileOff: { ends: [alerts.backupFailing, alerts.backupUnscheduled], metrics: backupGauges },
    load: () => import("./schedule/layer.ts")
  }]
}
