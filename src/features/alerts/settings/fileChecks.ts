// Checks the files and secrets that channels and the heartbeat name.
import type { Settings } from "../../../config/Settings.ts"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { checkChannels } from "../channels/checkChannels.ts"

export const errors: Required<FileChecks>["errors"] = (settings, purpose) =>
  checkChannels(purpose === "apply" ? withStoredChannels(settings) : settings)

/**
 * A broken channel of the file is an alert, and must not keep stored settings from applying. Stored ones have limits.
 */
const withStoredChannels = (settings: Settings): Settings => ({
  ...settings,
  alerts: { ...settings.alerts, heartbeatUrl: "" },
  channels: settings.channels.filter((channel) => "dialLimits" in channel)
})
