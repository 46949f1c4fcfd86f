import type { PluginsSettings } from "../config/Settings.ts"
import type { PluginFacts } from "./calls.ts"

/** Returns a warning if the plugin checks clients or subscriptions, but all of them pass when it fails. */
export const openGuardWarning = (
  name: string,
  { hooks }: PluginFacts,
  { onFailure }: Pick<PluginsSettings, "onFailure">
): string | undefined => {
  const guards = hooks.filter((hook) => hook !== "onMessage")
  if (guards.length === 0 || onFailure !== "pass") return undefined
  return `The plugin ${name} has ${guards.join(" and ")}, but plugins.on_failure is "pass", so everybody passes ` +
    `if it fails. To keep clients out, set plugins.on_failure and plugins.on_timeout to "refuse".`
}
