// Says how many days of usage a lower `usage.retention_days` would delete.
import { Effect } from "effect"
import type { FeatureCosts } from "../../manage/feature/Feature.ts"
import { UsageLogService } from "./usage/UsageLogService.ts"

export const costsOf: FeatureCosts["costsOf"] = Effect.fnUntraced(function* (node, { usage: { retentionDays } }) {
  const [log, before] = [node.extensions.get(UsageLogService), node.currentSettings.usage.retentionDays]
  if (log === undefined || retentionDays >= before) return []
  // A store that fails to tell may have all the days that the former limit allows.
  const days = yield* Effect.match(log.days(), { onSuccess: ({ length }) => length, onFailure: () => before })
  return [{
    effect: "may_delete",
    of: "days",
    count: Math.max(0, days - retentionDays),
    detail: "of the usage of tenants"
  }]
})
