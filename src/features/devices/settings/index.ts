// Declares the settings of devices and their watches.
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { devices } from "./devices.ts"
import { watchErrors, watchWarnings } from "./watchErrors.ts"
import { hasConditions, watches } from "./watches.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly devices: typeof devices.defaults
    readonly watches: typeof watches.defaults
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({
    devices: { ...devices, category: "Clients and sessions", place: ["sparkplug", 10] },
    watches: { ...watches, category: "Operation", place: ["store", 40] }
  }),
  warnings: ({ watches }) => watches.flatMap(watchWarnings),
  errors: ({ watches }) => watchErrors(watches),
  fileChecks: { isNeeded: hasConditions, load: () => import("./fileChecks.ts") }
}
