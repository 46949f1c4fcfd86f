// Plugins: the operator's own code, which decides about clients and messages.
import { Context } from "effect"
import { isInCluster } from "../../manage/feature/Extension.ts"
import type { Feature } from "../../manage/feature/Feature.ts"
import * as alerts from "./alerts.ts"
import { management } from "./management.ts"
import { ProgramPlugin } from "./ProgramPlugin.ts"
import { settings } from "./settings/index.ts"

export const plugins: Feature = {
  name: "plugins",
  uses: ["alerts"],
  settings,
  management,
  alerts,
  upgradeSteps: async () => (await import("./upgradeSteps.ts")).upgradeSteps,
  extensions: [{
    noun: "plugin",
    phase: "joined",
    inRecovery: true,
    isNeeded: ({ plugins }, _, context) =>
      plugins.directory !== "" || Context.get(context, ProgramPlugin) !== undefined,
    whileOff: { ends: [alerts.pluginDown] },
    load: () => import("./layer.ts")
  }, {
    noun: "plugin",
    phase: "cluster",
    inRecovery: true,
    isNeeded: isInCluster,
    load: () => import("./clusterLayer.ts")
  }]
}
