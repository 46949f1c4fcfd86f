// Makes the metrics of the plugins. A node without plugins has none of them.
import { counter, type Family, gauge } from "../../metrics/Family.ts"
import { pluginResults, type PluginStatus } from "./PluginStatus.ts"

export const pluginFamilies = (plugins: ReadonlyArray<PluginStatus>): ReadonlyArray<Family> => {
  if (plugins.length === 0) return []
  const calls = plugins.flatMap(({ name: plugin, results }) =>
    pluginResults.map((result) => [{ plugin, result }, results[result]] as const)
  )
  return [
    gauge(
      "plugin_running",
      "1 while the plugin runs, 0 if it is off or its file has an error. No value if it is unloaded.",
      plugins.filter(({ state }) => state !== "unloaded")
        .map(({ name: plugin, state }) => [{ plugin }, state === "running" ? 1 : 0] as const),
      "each"
    ),
    counter("plugin_calls_total", "Calls of the hooks of the plugin by their result.", calls)
  ]
}
