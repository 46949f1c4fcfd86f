// The endpoints and commands of dead letters.
import type { Management } from "../../manage/feature/Management.ts"
import { resource } from "../../manage/Resource.ts"

const resources = [
  resource(135, () => import("./api.ts"), () => import("./handlers.ts")),
  resource(136, () => import("./search/api.ts"), () => import("./search/handlers.ts"))
] as const

declare module "../../manage/Resource.ts" {
  interface ResourceLists {
    readonly deadLetters: typeof resources
  }
}

export const management: Management = {
  resources,
  commands: async () => ({ ctl: [(await import("./ctl.ts")).deadLettersCommand] })
}
