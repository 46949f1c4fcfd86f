// Declares what message rules add to the API and the command line.
import { Record } from "effect"
import { placed } from "../../base/terminal/PlacedCommand.ts"
import { declarationsOf } from "../../config/Catalog.ts"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"
import { sinkTypesIn } from "./settings/sinks.ts"
import type { SinkForm } from "./settings/sinkType.ts"

const resources = [
  resource(380, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(401, () => import("./dryRun/sink/api.ts"), () => import("./dryRun/sink/handlers.ts")),
  resource(407, () => import("./dryRun/api.ts"), () => import("./dryRun/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly messageRules: typeof resources
  }
}

declare module "../../manage/feature/Management.ts" {
  interface DashboardForms {
    /** The form of each type of sink. */
    readonly sinks: Readonly<Record<string, SinkForm & { readonly hasTables: boolean }>>
  }
}

export const management: Management = {
  resources,
  forms: (settings) => ({
    sinks: Record.map(
      sinkTypesIn(declarationsOf(settings)),
      ({ form, tables }) => ({ ...form, hasTables: tables !== undefined })
    )
  }),
  commands: async (host) => ({
    emqttd: [placed(60, (await import("./cli/command.ts")).ruleCommand(host))],
    ctl: [(await import("./ctl.ts")).messageRulesCommand]
  })
}
