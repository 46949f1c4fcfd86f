// Declares what devices and their watches add to the API and the command line.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(50, () => import("./watches/api.ts"), () => import("./watches/handlers.ts")),
  resource(100, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(105, () => import("./traffic/api.ts"), () => import("./traffic/handlers.ts")),
  resource(110, () => import("./removal/api.ts"), () => import("./removal/handlers.ts")),
  resource(260, () => import("./onboarding/api.ts"), () => import("./onboarding/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly devices: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({
    ctl: [
      (await import("./ctl.ts")).devicesCommand,
      (await import("./watches/ctl.ts")).watchesCommand,
      (await import("./traffic/ctl.ts")).trafficCommand
    ]
  })
}
