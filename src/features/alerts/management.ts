// Declares what alerts and their channels add to the API and the command line.
import { Record } from "effect"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"
import { channelForms } from "./settings/channels.ts"

const resources = [
  resource(30, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(40, () => import("./channels/api.ts"), () => import("./channels/handlers.ts")),
  resource(403, () => import("./channels/dryRun/api.ts"), () => import("./channels/dryRun/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly alerts: typeof resources
  }
}

declare module "../../manage/feature/Management.ts" {
  interface DashboardForms {
    /** The keys that each type of channel needs, with examples. */
    readonly channels: Readonly<Record<string, Readonly<Record<string, string>>>>
  }
}

export const management: Management = {
  resources,
  forms: () => ({ channels: Record.map(channelForms, ({ needed }) => needed) }),
  commands: async () => ({
    ctl: [(await import("./ctl.ts")).alertsCommand, (await import("./channels/ctl.ts")).channelsCommand],
    initStep: async () => (await import("./channels/initStep.ts")).initStep
  })
}
