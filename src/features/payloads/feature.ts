// Payload formats: the operator declares what a topic carries. The broker decodes and checks such payloads.
import type { Feature } from "../../manage/feature/Feature.ts"
import { resource } from "../../manage/Resource.ts"
import * as alerts from "./alerts.ts"
import { PayloadsService } from "./PayloadsService.ts"
import { hasDeclarations, settings } from "./settings/index.ts"

const resources = [resource(375, () => import("./api.ts"), () => import("./handlers.ts"))] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly payloads: typeof resources
  }
}

export const payloads: Feature = {
  name: "payloads",
  settings,
  alerts,
  management: { resources, commands: async () => ({ ctl: [(await import("./ctl.ts")).payloadsCommand] }) },
  extensions: [{
    noun: "payload format",
    phase: "core",
    // The message rules of a recovery broker read its wills and delayed messages.
    inRecovery: true,
    isNeeded: hasDeclarations,
    provides: PayloadsService,
    load: () => import("./layer.ts")
  }]
}
