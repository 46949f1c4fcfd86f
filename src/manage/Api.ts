// The management API: the list of all resources. server/webHandler.ts serves it, and `emqttd ctl` sends its requests.
// Names are snake_case as in the settings. Times are milliseconds since 1970.
// Only a server loads the handlers, so `emqttd ctl` stays small. The request limits the length of the response, however
// many clients the node has.
import { Array as Arrays } from "effect"
import { HttpApi, type HttpApiEndpoint, type HttpApiGroup, HttpApiMiddleware } from "effect/http-api"
import { RulesApi } from "./accessRules/api.ts"
import { AccountsApi } from "./accounts/api.ts"
import { ActivationApi } from "./activation/api.ts"
import { BackupsApi } from "./backups/api.ts"
import { BansApi } from "./bans/api.ts"
import { BridgesApi } from "./bridges/api.ts"
import { CertificatesApi } from "./certificates/api.ts"
import { ClientsApi } from "./clients/api.ts"
import { ClusterApi } from "./cluster/api.ts"
import { alone, type Combining } from "./combining.ts"
import { ConfigApi } from "./config/api.ts"
import { DashboardApi } from "./dashboard/api.ts"
import { DelayedApi } from "./delayed/api.ts"
import { combiningOf } from "./endpoint.ts"
import { Invalid } from "./errors.ts"
import { EventsApi } from "./events/api.ts"
import { FilesApi } from "./files/api.ts"
import { KeysApi } from "./keys/api.ts"
import { ListenersApi } from "./listeners/api.ts"
import { MessageRulesApi } from "./messageRules/api.ts"
import { MessagesApi } from "./messages/api.ts"
import { MetricsApi } from "./metrics/api.ts"
import { NodeApi } from "./node/api.ts"
import { OverviewApi } from "./overview/api.ts"
import { OwnersApi } from "./owners/api.ts"
import { PluginsApi } from "./plugins/api.ts"
import { type CurrentPrincipal, Forbidden } from "./Principal.ts"
import { RetainedApi } from "./retained/api.ts"
import type { Handlers } from "./server/Handlers.ts"
import { SessionsApi } from "./sessions/api.ts"
import { StoreApi } from "./store/api.ts"
import { StreamsApi } from "./streams/api.ts"
import { SubscriptionsApi } from "./subscriptions/api.ts"
import { SupportApi } from "./support/api.ts"
import { TopicsApi } from "./topics/api.ts"
import { TopicTreeApi } from "./topicTree/api.ts"
import { TraceApi } from "./trace/api.ts"
import { TrialsApi } from "./trials/api.ts"
import { UsersApi } from "./users/api.ts"

const resource = <Group extends HttpApiGroup.Constraint>(
  { group }: { readonly group: Group },
  load: () => Promise<{ readonly handlers: Handlers<{ readonly group: Group }> }>
) => ({ group, load })

/** /docs shows the resources in this order. */
export const resources = [
  resource(NodeApi, () => import("./node/handlers.ts")),
  resource(OverviewApi, () => import("./overview/handlers.ts")),
  resource(ConfigApi, () => import("./config/handlers.ts")),
  resource(ListenersApi, () => import("./listeners/handlers.ts")),
  resource(CertificatesApi, () => import("./certificates/handlers.ts")),
  resource(ClientsApi, () => import("./clients/handlers.ts")),
  resource(SessionsApi, () => import("./sessions/handlers.ts")),
  resource(SubscriptionsApi, () => import("./subscriptions/handlers.ts")),
  resource(OwnersApi, () => import("./owners/handlers.ts")),
  resource(TopicsApi, () => import("./topics/handlers.ts")),
  resource(TopicTreeApi, () => import("./topicTree/handlers.ts")),
  resource(RetainedApi, () => import("./retained/handlers.ts")),
  resource(DelayedApi, () => import("./delayed/handlers.ts")),
  resource(StreamsApi, () => import("./streams/handlers.ts")),
  resource(BansApi, () => import("./bans/handlers.ts")),
  resource(UsersApi, () => import("./users/handlers.ts")),
  resource(RulesApi, () => import("./accessRules/handlers.ts")),
  resource(ActivationApi, () => import("./activation/handlers.ts")),
  resource(KeysApi, () => import("./keys/handlers.ts")),
  resource(AccountsApi, () => import("./accounts/handlers.ts")),
  resource(FilesApi, () => import("./files/handlers.ts")),
  resource(MetricsApi, () => import("./metrics/handlers.ts")),
  resource(MessagesApi, () => import("./messages/handlers.ts")),
  resource(ClusterApi, () => import("./cluster/handlers.ts")),
  resource(StoreApi, () => import("./store/handlers.ts")),
  resource(BackupsApi, () => import("./backups/handlers.ts")),
  resource(BridgesApi, () => import("./bridges/handlers.ts")),
  resource(MessageRulesApi, () => import("./messageRules/handlers.ts")),
  resource(TrialsApi, () => import("./trials/handlers.ts")),
  resource(PluginsApi, () => import("./plugins/handlers.ts")),
  resource(EventsApi, () => import("./events/handlers.ts")),
  resource(TraceApi, () => import("./trace/handlers.ts")),
  resource(DashboardApi, () => import("./dashboard/handlers.ts")),
  resource(SupportApi, () => import("./support/handlers.ts"))
] as const

/** Checks path, query and body before each endpoint. server/webHandler.ts implements it. */
export class RequestCheck extends HttpApiMiddleware.Service<RequestCheck>()(
  "emqttd/manage/RequestCheck",
  { error: Invalid }
) {}

/** Checks the role of the principal before each endpoint, and gives the endpoint that principal. */
export class RoleCheck extends HttpApiMiddleware.Service<RoleCheck, { provides: CurrentPrincipal }>()(
  "emqttd/manage/RoleCheck",
  { error: Forbidden }
) {}

export class Api extends HttpApi.make("emqttd")
  .add(...Arrays.map(resources, ({ group }) => group))
  .middleware(RequestCheck)
  // The last middleware runs first, so principals without the role learn nothing about the request.
  .middleware(RoleCheck) {}

const partsOf = (path: string): ReadonlyArray<string> => path.split("/").filter((part) => part !== "")

const isParameter = (part: string): boolean => part.startsWith(":")

const routes = Object.values<HttpApiGroup.Constraint>(Api.groups)
  .flatMap(({ endpoints }) => Object.values(endpoints) as Array<HttpApiEndpoint.Top>)
  .map((endpoint) => ({ endpoint, parts: partsOf(endpoint.path) }))

/** Returns the endpoints whose path fits, whatever their method is. */
export const endpointsAt = (path: string): ReadonlyArray<HttpApiEndpoint.Top> => {
  const asked = partsOf(path)
  return routes.filter(({ parts }) =>
    parts.length === asked.length && parts.every((part, index) => isParameter(part) || part === asked[index])
  ).map(({ endpoint }) => endpoint)
}

/** As in the router, a fixed path wins over one with a parameter. A node refuses an unknown request alone. */
export const combiningAt = (method: string, path: string): Combining<unknown> => {
  const fitting = endpointsAt(path).filter((endpoint) => endpoint.method === method)
  const found = fitting.find((endpoint) => !partsOf(endpoint.path).some(isParameter)) ?? fitting[0]
  return found === undefined ? alone : combiningOf(found)
}
