// Lists the resources of the core, and joins them with those of the features.
import { type ApiDefinition, defineApi } from "./Api.ts"
import type { Feature } from "./feature/Feature.ts"
import { type Resource, resource } from "./Resource.ts"

const ofCore = [
  resource(10, () => import("./node/api.ts"), () => import("./node/handlers.ts")),
  resource(20, () => import("./overview/api.ts"), () => import("./overview/handlers.ts")),
  resource(60, () => import("./config/api.ts"), () => import("./config/handlers.ts")),
  resource(70, () => import("./listeners/api.ts"), () => import("./listeners/handlers.ts")),
  resource(90, () => import("./clients/api.ts"), () => import("./clients/handlers.ts")),
  resource(120, () => import("./sessions/api.ts"), () => import("./sessions/handlers.ts")),
  resource(130, () => import("./queues/api.ts"), () => import("./queues/handlers.ts")),
  resource(140, () => import("./subscriptions/api.ts"), () => import("./subscriptions/handlers.ts")),
  resource(150, () => import("./owners/api.ts"), () => import("./owners/handlers.ts")),
  resource(160, () => import("./topics/api.ts"), () => import("./topics/handlers.ts")),
  resource(170, () => import("./topicTree/api.ts"), () => import("./topicTree/handlers.ts")),
  resource(180, () => import("./retained/api.ts"), () => import("./retained/handlers.ts")),
  resource(190, () => import("./delayed/api.ts"), () => import("./delayed/handlers.ts")),
  resource(200, () => import("./streams/api.ts"), () => import("./streams/handlers.ts")),
  resource(210, () => import("./bans/api.ts"), () => import("./bans/handlers.ts")),
  resource(240, () => import("./users/api.ts"), () => import("./users/handlers.ts")),
  resource(250, () => import("./removal/api.ts"), () => import("./removal/handlers.ts")),
  resource(255, () => import("./leaks/api.ts"), () => import("./leaks/handlers.ts")),
  resource(270, () => import("./accessRules/api.ts"), () => import("./accessRules/handlers.ts")),
  resource(280, () => import("./activation/api.ts"), () => import("./activation/handlers.ts")),
  resource(290, () => import("./keys/api.ts"), () => import("./keys/handlers.ts")),
  resource(300, () => import("./accounts/api.ts"), () => import("./accounts/handlers.ts")),
  resource(310, () => import("./files/api.ts"), () => import("./files/handlers.ts")),
  resource(320, () => import("./metrics/api.ts"), () => import("./metrics/handlers.ts")),
  resource(330, () => import("./messages/api.ts"), () => import("./messages/handlers.ts")),
  resource(340, () => import("./cluster/api.ts"), () => import("./cluster/handlers.ts")),
  resource(350, () => import("./store/api.ts"), () => import("./store/handlers.ts")),
  resource(405, () => import("./trials/api.ts"), () => import("./trials/handlers.ts")),
  resource(420, () => import("./events/api.ts"), () => import("./events/handlers.ts")),
  resource(440, () => import("./dashboard/api.ts"), () => import("./dashboard/handlers.ts")),
  resource(450, () => import("./support/api.ts"), () => import("./support/handlers.ts"))
] as const

declare module "./Resource.ts" {
  interface ResourceLists {
    readonly core: typeof ofCore
  }
}

export const resourcesOf = (features: ReadonlyArray<Feature>): ReadonlyArray<Resource> =>
  [...ofCore, ...features.flatMap(({ management }) => management?.resources ?? [])]
    .sort((one, other) => one.position - other.position)

/** Loads all endpoints at once. A broker does it in stages, see server/lazyApi.ts. */
export const loadDefinition = async (features: ReadonlyArray<Feature>): Promise<ApiDefinition> =>
  defineApi(await Promise.all(resourcesOf(features).map(({ loadGroup }) => loadGroup())))
