// Declares what single sign-on adds to the API, the site and the command line.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(406, () => import("./api.ts"), () => import("./handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly sso: typeof resources
  }
}

export const management: Management = {
  resources,
  site: [{ path: "/sso", load: async () => (await import("./ssoPart.ts")).ssoPart }, {
    path: "/ctl/login",
    load: async () => (await import("./ctlLoginPart.ts")).ctlLoginPart
  }],
  commands: async () => (await import("./cli/commands.ts")).commands
}
