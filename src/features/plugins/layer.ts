// Runs the plugins of a node.
import { Effect, Layer } from "effect"
import { addHooks, type ExtensionFailed } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { checks } from "./checks.ts"
import { pluginFamilies } from "./metrics.ts"
import { Plugins } from "./Plugins.ts"
import { PluginsService } from "./PluginsService.ts"
import { ProgramPlugin } from "./ProgramPlugin.ts"
import { endsStart } from "./withoutPlugin.ts"

export const layer = Layer.effect(PluginsService)(Effect.gen(function* () {
  const node = yield* parts(
    "counters",
    "currentSettings",
    "engine",
    "journal",
    "log",
    "monitor",
    "overload",
    "publish",
    "scheduler",
    "topics"
  )
  const plugins = yield* Plugins.prepare(node, yield* ProgramPlugin)
  const report = ({ errors }: ExtensionFailed) =>
    Effect.sync(() => errors.forEach((fault) => node.log.error("plugin not loaded", { fault }, raisedBeside)))
  node.monitor.add(plugins, checks)
  yield* addHooks({
    apply: (settings, change) => {
      // Stored settings cannot change plugins.
      if (change !== undefined) return change.isReload ? plugins.apply(settings) : Effect.void
      const started = plugins.apply(settings, true)
      return endsStart(settings.plugins) ? started : Effect.catch(started, report)
    },
    metrics: () => pluginFamilies(plugins.list())
  })
  return plugins
}))
