// Loads the plugins for `emqttd check`. Each plugin is loaded in a thread, because only its exports say which hooks it
// has. No hook is called.
import { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { FileChecks, FileError } from "../../config/SettingsDeclaration.ts"
import { openIfStored } from "../../store/workers/workerStores.ts"
import { type PluginInfo, startOf } from "./calls.ts"
import type { PluginError } from "./loadPlugin.ts"
import { findPlugins } from "./pluginFiles.ts"
import { readKnownPlugins } from "./PluginStates.ts"
import type { PluginsSettings } from "./settings/plugins.ts"
import { ThreadHost } from "./ThreadHost.ts"
import { describeScope, endsStart, refusedWithout, unreadDirectory } from "./withoutPlugin.ts"

/** Returns a warning if the plugin checks clients or subscriptions, but all of them pass when it fails or is late. */
export const openGuardWarning = (
  name: string,
  { hooks, isOptional }: PluginInfo,
  { onFailure, onTimeout }: Pick<PluginsSettings, "onFailure" | "onTimeout">
): string | undefined => {
  const guards = hooks.filter((hook) => hook !== "onMessage")
  if (guards.length === 0 || isOptional || (onFailure !== "pass" && onTimeout !== "pass")) return undefined
  const [key, when] = onFailure === "pass" ? ["on_failure", "fails"] : ["on_timeout", "is late"]
  return `The plugin ${name} has ${guards.join(" and ")}, but plugins.${key} is "pass", so everybody passes ` +
    `if it ${when}. To keep clients out, remove that setting.`
}

/** Without a store that can be read, nothing is known. `emqttd check` reports such a store by itself. */
const knownOnDisk = (settings: Settings) =>
  Effect.flatMap(openIfStored(settings), readKnownPlugins).pipe(
    Effect.scoped,
    Effect.catch(() => Effect.orDie(readKnownPlugins(undefined)))
  )

/** An error is what ends a start, or makes the broker refuse clients. */
export const trial: Required<FileChecks>["trial"] = Effect.fn("checkPlugins")(function* (settings: Settings) {
  const { plugins } = settings
  const known = yield* knownOnDisk(settings)
  const errors: Array<FileError> = []
  const warnings: Array<string> = []
  const addError = (line: string) => errors.push({ key: "plugins.directory", message: line, line })
  /** `name` is undefined if the plugin runs in spite of the error. */
  const report = (name: string | undefined, { message }: PluginError): unknown => {
    if (endsStart(plugins)) return addError(message)
    const scope = name === undefined ? undefined : refusedWithout(name, plugins, known)
    if (scope === undefined) return warnings.push(message)
    return addError(
      `${message}. Until it loads, the broker refuses ${describeScope(scope)}. Choose one:\n` +
        `  correct the plugin, or remove its file\n  plugins.on_failure = "pass"  # admits them unchecked`
    )
  }
  yield* Effect.gen(function* () {
    const found = yield* findPlugins(plugins.directory)
    for (const error of found.errors) report(undefined, error)
    yield* Effect.forEach(
      [...found.files].filter(([name]) => !known.unloaded.has(name)),
      ([name, file]) =>
        Effect.match(Effect.scoped(ThreadHost.open(() => startOf(settings, name, file, new Map()))), {
          onSuccess: ({ info }) => warnings.push(...[openGuardWarning(name, info, plugins) ?? []].flat()),
          onFailure: (error) => report(name, error.about(name, file))
        }),
      { concurrency: "unbounded" }
    )
  }).pipe(Effect.catch((error) => Effect.sync(() => report(unreadDirectory, error))))
  return { errors, warnings }
})
