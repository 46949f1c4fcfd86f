// Declares what certificates add to the API and the command line.
import { Effect } from "effect"
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(80, () => import("./api.ts"), () => import("./handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly certificates: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({ ctl: [(await import("./ctl.ts")).certificatesCommand] }),
  whyFileStays: (node, file) =>
    Effect.flatMap(Effect.promise(() => import("./caUse.ts")), ({ whyCaStays }) => whyCaStays(node, file))
}
