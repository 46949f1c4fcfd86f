// The settings of one zone: those of the node, except values that [zones.<name>] changes. Pure.
import { declarationsOf } from "./Catalog.ts"
import type { Settings } from "./Settings.ts"

/** The settings for clients of this zone. "" = no zone. `SettingsDeclaration.ofZone` explains `capacity`. */
export const zonedSettings = (settings: Settings, name: string, capacity?: number): Settings => {
  const zone = settings.zones.find((one) => one.name === name)
  if (zone === undefined) {
    return declarationsOf(settings).flatMap(({ ofZone }) => ofZone?.(settings, name, capacity) ?? [])[0] ?? settings
  }
  return {
    ...settings,
    limits: { ...settings.limits, ...zone.limits },
    connection: { ...settings.connection, ...zone.connection },
    session: { ...settings.session, ...zone.session },
    queue: { ...settings.queue, ...zone.queue }
  }
}
