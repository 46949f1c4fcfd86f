// The list of all resources of the management API. Api.ts joins their endpoints, and server/webHandler.ts serves them.
// The list loads nothing by itself. Only a server loads the handlers, so `emqttd ctl` stays small.
import type { ResourceApi } from "./endpoint.ts"
import type { Handlers } from "./server/Handlers.ts"

/** The export of an api.ts that `group` has made. */
type ApiIn<Module> = Extract<Module[keyof Module], ResourceApi>

const resource = <Module extends object>(
  loadApi: () => Promise<Module>,
  loadHandlers: () => Promise<{ readonly handlers: NoInfer<Handlers<ApiIn<Module>>> }>
) => ({
  loadGroup: async () => Object.values(await loadApi()).find(isApi)?.group as ApiIn<Module>["group"],
  loadHandlers
})

const isApi = (exported: unknown): exported is ResourceApi => Object.hasOwn(Object(exported), "group")

/** /docs shows the resources in this order. */
export const resources = [
  resource(() => import("./node/api.ts"), () => import("./node/handlers.ts")),
  resource(() => import("./overview/api.ts"), () => import("./overview/handlers.ts")),
  resource(() => import("../features/alerts/api.ts"), () => import("../features/alerts/handlers.ts")),
  resource(() => import("../features/alerts/channels/api.ts"), () => import("../features/alerts/channels/handlers.ts")),
  resource(() => import("../features/devices/watches/api.ts"), () => import("../features/devices/watches/handlers.ts")),
  resource(() => import("./config/api.ts"), () => import("./config/handlers.ts")),
  resource(() => import("./listeners/api.ts"), () => import("./listeners/handlers.ts")),
  resource(() => import("../features/certificates/api.ts"), () => import("../features/certificates/handlers.ts")),
  resource(() => import("./clients/api.ts"), () => import("./clients/handlers.ts")),
  resource(() => import("../features/devices/api.ts"), () => import("../features/devices/handlers.ts")),
  resource(() => import("../features/devices/removal/api.ts"), () => import("../features/devices/removal/handlers.ts")),
  resource(() => import("./sessions/api.ts"), () => import("./sessions/handlers.ts")),
  resource(() => import("./queues/api.ts"), () => import("./queues/handlers.ts")),
  resource(() => import("./subscriptions/api.ts"), () => import("./subscriptions/handlers.ts")),
  resource(() => import("./owners/api.ts"), () => import("./owners/handlers.ts")),
  resource(() => import("./topics/api.ts"), () => import("./topics/handlers.ts")),
  resource(() => import("./topicTree/api.ts"), () => import("./topicTree/handlers.ts")),
  resource(() => import("./retained/api.ts"), () => import("./retained/handlers.ts")),
  resource(() => import("./delayed/api.ts"), () => import("./delayed/handlers.ts")),
  resource(() => import("./streams/api.ts"), () => import("./streams/handlers.ts")),
  resource(() => import("./bans/api.ts"), () => import("./bans/handlers.ts")),
  resource(() => import("../features/tenants/api.ts"), () => import("../features/tenants/handlers.ts")),
  resource(() => import("../features/tenants/usage/api.ts"), () => import("../features/tenants/usage/handlers.ts")),
  resource(() => import("./users/api.ts"), () => import("./users/handlers.ts")),
  resource(() => import("./removal/api.ts"), () => import("./removal/handlers.ts")),
  resource(
    () => import("../features/devices/onboarding/api.ts"),
    () => import("../features/devices/onboarding/handlers.ts")
  ),
  resource(() => import("./accessRules/api.ts"), () => import("./accessRules/handlers.ts")),
  resource(() => import("./activation/api.ts"), () => import("./activation/handlers.ts")),
  resource(() => import("./keys/api.ts"), () => import("./keys/handlers.ts")),
  resource(() => import("./accounts/api.ts"), () => import("./accounts/handlers.ts")),
  resource(() => import("./files/api.ts"), () => import("./files/handlers.ts")),
  resource(() => import("./metrics/api.ts"), () => import("./metrics/handlers.ts")),
  resource(() => import("./messages/api.ts"), () => import("./messages/handlers.ts")),
  resource(() => import("./cluster/api.ts"), () => import("./cluster/handlers.ts")),
  resource(() => import("./store/api.ts"), () => import("./store/handlers.ts")),
  resource(() => import("../features/backups/api.ts"), () => import("../features/backups/handlers.ts")),
  resource(() => import("../features/bridges/api.ts"), () => import("../features/bridges/handlers.ts")),
  resource(() => import("../features/messageRules/api.ts"), () => import("../features/messageRules/handlers.ts")),
  resource(() => import("../features/kafka/api.ts"), () => import("../features/kafka/handlers.ts")),
  resource(() => import("./trials/api.ts"), () => import("./trials/handlers.ts")),
  resource(() => import("../features/plugins/api.ts"), () => import("../features/plugins/handlers.ts")),
  resource(() => import("./events/api.ts"), () => import("./events/handlers.ts")),
  resource(() => import("../features/trace/api.ts"), () => import("../features/trace/handlers.ts")),
  resource(() => import("./dashboard/api.ts"), () => import("./dashboard/handlers.ts")),
  resource(() => import("./support/api.ts"), () => import("./support/handlers.ts"))
] as const
