// Declares what plugins add to the API and the command line.
import { placed } from "../../base/terminal/PlacedCommand.ts"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(410, () => import("./api.ts"), () => import("./handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly plugins: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async ({ settings }) => ({
    emqttd: [placed(90, (await import("./cli/command.ts")).pluginCommand(settings))],
    ctl: [(await import("./ctl.ts")).pluginsCommand]
  }),
  linesWithPayloads: ["plugin failed", "plugin switched off"]
}
