// Tenants: their management and their usage. The core isolates them from each other.
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"
import { settings } from "./usage/settings.ts"
import { usageGapKind } from "./usage/UsageGap.ts"
import { UsageLogService } from "./usage/UsageLogService.ts"
import { grantMissing } from "../../access/alerts.ts"

export const tenants: Feature = {
  name: "tenants",
  settings,
  management,
  costs: { isNeeded: () => true, load: () => import("./costs.ts") },
  records: [usageGapKind],
  extensions: [{
    noun: "usage",
    phase: "cluster",
    inRecovery: true,
    isNeeded: () => false,
    provides: UsageLogService,
    load: () => import("./usage/logLayer.ts")
  }, {
    noun: "usage",
    phase: "cluster",
    inRecovery: true,
    isNeeded: isInCluster,
    load: () => import("./usage/clusterLayer.ts")
  }, {
    noun: "usage",
    phase: "joined",
    isNeeded: (_, { builtIn }) => builtIn.tenants.wereUsed,
    follow: ({ builtIn }, renew) => builtIn.tenants.changed.listen(renew),
    load: () => import("./usage/layer.ts")
  }, {
    noun: "grant",
    phase: "listening",
    isNeeded: ({ node, tenants }, { builtIn }) =>
      node.worker <= 1 && (builtIn.tenants.wereUsed || tenants.createsAtLogin),
    follow: ({ builtIn }, renew) => builtIn.tenants.changed.listen(renew),
    whileOff: { ends: [grantMissing] },
    load: () => import("./grants/layer.ts")
  }]
}
