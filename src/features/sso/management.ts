// Declares what single sign-on adds to the API and the command line.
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
  commands: async () => (await import("./cli/commands.ts")).commands
}
