// Declares what backups add to the API and the command line.
import { placed } from "../../base/terminal/PlacedCommand.ts"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(360, () => import("./api.ts"), () => import("./handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly backups: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async ({ settings }) => ({
    store: (await import("./cli/command.ts")).storeCommands(settings),
    ctlCluster: [placed(10, (await import("./ctl.ts")).backupCommand)]
  })
}
