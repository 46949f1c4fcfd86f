// `[dead_letters]`: how long dead letters stay, and how much of the disk they take.
import { duration, size } from "../../config/settingCodecs.ts"
import type { SettingsDeclaration } from "../../config/SettingsDeclaration.ts"
import { section, setting } from "../../config/table.ts"

const dead_letters = section({
  isLive: true,
  explanation: `
    The broker keeps the stored QoS 1 and 2 messages that it cannot deliver, so that you can send them again:
    \`emqttd ctl dead-letters list\` (docs/guides/dead-letters.md).`,
  fields: {
    retentionMillis: setting("retention", "Keep dead letters for", duration("1s", "3650d", "0s"), "7d")`
      How long the broker keeps a dead letter, {range}. "0s" = it keeps none.`,
    maxBytes: setting("max_size", "Disk space for dead letters", size("0B", "1TiB"), "0B")`
      The most that dead letters take in the store, {range}; "0B" = a quarter of what the store may use, or 2.5 GiB with
      PostgreSQL. Each worker has this much. Above it, the oldest letters of the largest owner are deleted.`
  }
})

export type DeadLetterSettings = typeof dead_letters.defaults

declare module "../../config/Settings.ts" {
  interface Settings {
    readonly dead_letters: DeadLetterSettings
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({ dead_letters: { ...dead_letters, category: "Operation", place: ["store", 5] } })
}
