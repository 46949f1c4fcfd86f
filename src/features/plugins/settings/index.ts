// Declares the settings of plugins.
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { plugins, pluginSettings } from "./plugins.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly plugins: typeof plugins.defaults
    readonly plugin_settings: typeof pluginSettings.defaults
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({
    plugins: { ...plugins, category: "Data flow", place: ["streams", 30] },
    plugin_settings: { ...pluginSettings, category: "Data flow", place: ["streams", 40] }
  }),
  fileChecks: {
    isNeeded: ({ plugins }) => plugins.directory !== "",
    load: () => import("../checkPlugins.ts")
  }
}
