// Declares what bridges add to the API and the command line.
import { placed } from "../../base/terminal/PlacedCommand.ts"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(370, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(400, () => import("./dryRun/api.ts"), () => import("./dryRun/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly bridges: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async ({ allSettings }) => ({
    emqttd: [placed(50, (await import("./cli/command.ts")).bridgeCommand(allSettings))],
    ctl: [(await import("./ctl.ts")).bridgesCommand]
  })
}
