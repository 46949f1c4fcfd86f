// `[usage]`: how long the usage of tenants is kept, and how many of them the metrics show.
import { integer } from "../../../config/settingCodecs.ts"
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { section, setting } from "../../../config/table.ts"

export const usage = section({
  isLive: true,
  explanation: `
    The daily usage of tenants, for billing: \`emqttd ctl usage\` (docs/reference/tenants.md).`,
  fields: {
    retentionDays: setting("retention_days", "Retention in days", integer(2, 3_660), 400, "uniform")`
      The number of days whose usage each node keeps, {range}. Only days with usage count, so a wrong clock deletes
      no history. Each tenant takes about 150 bytes a day on each node or worker.`,
    metricTenants: setting("metric_tenants", "Tenants in metrics", integer(0, 10_000), 100)`
      The number of tenants that have their own label in the metrics, {range}. The oldest tenants get one. All others
      share the label "(other)".`
  }
})

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly usage: typeof usage.defaults
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({ usage: { ...usage, category: "Operation", place: ["tenants", 10] } })
}
