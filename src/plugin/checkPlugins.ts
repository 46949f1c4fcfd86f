// Finds the warnings about plugins that a start of the broker would log, for `emqttd check`. Each plugin is loaded in a
// thread, because only its exports say which hooks it has. No hook is called.
import type { Settings } from "../config/Settings.ts"
import { openGuardWarning } from "./openGuardWarning.ts"
import { findPlugins } from "./pluginFiles.ts"
import { startOf } from "./startOf.ts"
import { ThreadHost } from "./ThreadHost.ts"

const nobodyListens = { deed() {}, crashed() {}, gone() {}, back() {} }

/** A fault is only a warning here, because a plugin may need something that only the broker's machine or user has. */
export const checkPlugins = async (settings: Settings): Promise<ReadonlyArray<string>> => {
  const { faults, files } = await findPlugins(settings.plugins.directory)
  const warnings = await Promise.all([...files].map(async ([name, file]) => {
    const start = startOf(settings, name, file, new Map())
    try {
      const host = await ThreadHost.open(() => start, start.timeLimitMillis, nobodyListens)
      host.end()
      return openGuardWarning(name, host.facts, settings.plugins) ?? []
    } catch (fault) {
      return `plugin ${name}: ${file}: ${fault instanceof Error ? fault.message : fault}`
    }
  }))
  return [...faults, ...warnings.flat()]
}
