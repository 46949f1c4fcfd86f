// Finds the plugins that do not run.
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { pluginDown } from "./alerts.ts"
import type { Plugins } from "./Plugins.ts"
import { describeScope } from "./withoutPlugin.ts"

/** The error of a plugin often quotes a message. features/plugins/HostedPlugin.ts puts these words before it. */
export const withoutLastError = (reason: string): string => reason.replace(/, the last one: .*/s, "")

export const checks: ReadonlyArray<AlertCheck<Plugins>> = [{
  kinds: [pluginDown],
  *find(plugins) {
    for (const { hooks, name: subject, reason, state, topics } of plugins.list()) {
      // The error of a load can quote the file and the settings of the plugin.
      if (state === "faulty") {
        const refused = hooks.length === 0
          ? ""
          : ` Until it does, the broker refuses ${describeScope({ hooks, topics })}.`
        yield { kind: pluginDown, subject, message: `It does not load.${refused}` }
      } else if (state === "off") {
        yield { kind: pluginDown, subject, message: withoutLastError(reason).replace(/(?<=started again): .*/s, "") }
      }
    }
  }
}]
