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

export const layer = Layer.effect(PluginsService)(Effect.gen(function* () {
  const node = yield* parts("engine", "monitor", "overload", "services")
  const plugins = yield* Plugins.prepare(node, yield* ProgramPlugin)
  const report = ({ errors }: ExtensionFailed) =>
    Effect.sync(() => errors.forEach((fault) => node.services.log.error("plugin not loaded", { fault }, raisedBeside)))
  node.monitor.add(plugins, checks)
  yield* addHooks({
    apply: (settings, change) => {
      // Stored settings cannot change plugins.
      if (change !== undefined) return change.isReload ? plugins.apply(settings) : Effect.void
      // If a plugin cannot be loaded, the broker does not know which topics it guards. So by default it does not start.
      return settings.plugins.onFailure === "pass"
        ? Effect.catch(plugins.apply(settings), report)
        : plugins.apply(settings)
    },
    metrics: () => pluginFamilies(plugins.list())
  })
  return plugins
}))
