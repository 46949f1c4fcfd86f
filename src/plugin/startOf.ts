import type { Settings } from "../config/Settings.ts"
import type { PluginStart } from "./calls.ts"

/** Returns the data that a plugin gets when it is loaded. `file` is an absolute path. */
export const startOf = (
  { node, plugin_settings, plugins }: Settings,
  name: string,
  file: string,
  state: PluginStart["state"]
): PluginStart => ({
  file,
  name,
  node: node.name,
  settings: plugin_settings.find((one) => one.name === name)?.values ?? {},
  state,
  maxStateBytes: plugins.maxStateBytes,
  timeLimitMillis: plugins.timeLimitMillis
})
