// Declares what tenants add to the API and the command line.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(220, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(225, () => import("./quotas/api.ts"), () => import("./quotas/handlers.ts")),
  resource(230, () => import("./usage/api.ts"), () => import("./usage/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly tenants: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({
    ctl: [
      (await import("./ctl.ts")).tenantsCommand,
      (await import("./quotas/ctl.ts")).quotasCommand,
      (await import("./usage/ctl.ts")).usageCommand
    ]
  })
}
