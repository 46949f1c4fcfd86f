// Declares what Kafka sources add to the API and the command line.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(390, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(402, () => import("./dryRun/api.ts"), () => import("./dryRun/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly kafka: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({ ctl: [(await import("./ctl.ts")).kafkaSourcesCommand] })
}
