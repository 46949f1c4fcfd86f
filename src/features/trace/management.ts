// Declares what traces add to the API and the command line.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(430, () => import("./api.ts"), () => import("./handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly trace: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({ ctl: [(await import("./ctl.ts")).traceCommand] })
}
