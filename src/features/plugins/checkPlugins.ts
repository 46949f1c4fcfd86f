// Finds the warnings about plugins that a start of the broker would log, for `emqttd check`. Each plugin is loaded in a
// thread, because only its exports say which hooks it has. No hook is called.
import { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { type PluginInfo, startOf } from "./calls.ts"
import { findPlugins } from "./pluginFiles.ts"
import type { PluginsSettings } from "./settings/plugins.ts"
import { ThreadHost } from "./ThreadHost.ts"

/** Returns a warning if the plugin checks clients or subscriptions, but all of them pass when it fails. */
export const openGuardWarning = (
  name: string,
  { hooks }: PluginInfo,
  { onFailure }: Pick<PluginsSettings, "onFailure">
): string | undefined => {
  const guards = hooks.filter((hook) => hook !== "onMessage")
  if (guards.length === 0 || onFailure !== "pass") return undefined
  return `The plugin ${name} has ${guards.join(" and ")}, but plugins.on_failure is "pass", so everybody passes ` +
    `if it fails. To keep clients out, set plugins.on_failure and plugins.on_timeout to "refuse".`
}

/** An error is only a warning here, because a plugin may need something that only the broker's machine or user has. */
export const checkPlugins = Effect.fn("checkPlugins")(function* (settings: Settings) {
  const { errors, files } = yield* findPlugins(settings.plugins.directory)
  const warnings = yield* Effect.forEach(
    files,
    ([name, file]) =>
      Effect.match(Effect.scoped(ThreadHost.open(() => startOf(settings, name, file, new Map()))), {
        onSuccess: ({ info }) => openGuardWarning(name, info, settings.plugins) ?? [],
        onFailure: (error) => error.about(name, file).message
      }),
    { concurrency: "unbounded" }
  )
  return [...errors.map(({ message }) => message), ...warnings.flat()]
}, Effect.catch(({ message }) => Effect.succeed([message])))
