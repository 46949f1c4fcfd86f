// The management API: the endpoints of all resources. server/webHandler.ts serves them, and `emqttd ctl` asks them.
// Names are snake_case as in the settings. Times are milliseconds since 1970.
// The request limits the length of the response, however many clients the node has.
import { Array as Arrays } from "effect"
import { HttpApi, type HttpApiEndpoint, type HttpApiGroup, HttpApiMiddleware } from "effect/http-api"
import { invariant } from "../base/std/invariant.ts"
import { alone, type Combining } from "./combining.ts"
import { combiningOf, declarationOf, isOpenToTenants, timeLimitsOf } from "./endpoint.ts"
import { Invalid } from "./errors.ts"
import { type CurrentPrincipal, Forbidden } from "./Principal.ts"
import { type TimeLimits, timeLimits } from "./timeLimits.ts"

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

export const apiOf = <Group extends HttpApiGroup.Constraint>(groups: Arrays.NonEmptyReadonlyArray<Group>) =>
  HttpApi.make("emqttd")
    .add(...groups)
    .middleware(RequestCheck)
    // The last middleware runs first, so principals without the role learn nothing about the request.
    .middleware(RoleCheck)

export interface ApiDefinition {
  readonly api: HttpApi.Top
  /** Returns the endpoints whose path fits, whatever their method is. */
  readonly endpointsAt: (path: string) => ReadonlyArray<HttpApiEndpoint.Top>
  /** As in the router, a fixed path wins over one with a parameter. */
  readonly endpointAt: (method: string, path: string) => HttpApiEndpoint.Top | undefined
  /** A node refuses an unknown request alone. */
  readonly combiningAt: (method: string, path: string) => Combining<unknown>
  readonly isListOfCluster: (method: string, path: string) => boolean
  readonly timeLimitsAt: (method: string, path: string) => TimeLimits
  /** The seconds that a client waits for each endpoint that declares `waits`, such as "POST /api/v1/reload". */
  readonly declaredWaits: () => Readonly<Record<string, number>>
  readonly openToTenants: () => ReadonlyArray<string>
}

const partsOf = (path: string): ReadonlyArray<string> => path.split("/").filter((part) => part !== "")

const lineOf = ({ method, path }: HttpApiEndpoint.Top): string => `${method} /${partsOf(path).join("/")}`

const isParameter = (part: string): boolean => part.startsWith(":")

const endpointsOf = ({ endpoints }: HttpApiGroup.Constraint) => Object.values(endpoints) as Array<HttpApiEndpoint.Top>

/** Makes one group of those with the same identifier. */
const joined = (groups: ReadonlyArray<HttpApiGroup.Constraint>): ReadonlyArray<HttpApiGroup.Top> =>
  Object.values(Arrays.groupBy(groups, ({ identifier }) => identifier)).map(([first, ...others]) =>
    others.flatMap(endpointsOf).reduce((group, endpoint) => group.add(endpoint), first as HttpApiGroup.Top)
  )

export const defineApi = (groups: ReadonlyArray<HttpApiGroup.Constraint>): ApiDefinition => {
  const all = joined(groups)
  invariant(Arrays.isReadonlyArrayNonEmpty(all), "the API has a resource")
  const api = apiOf(all) as HttpApi.Constraint as HttpApi.Top
  const endpoints = Object.values(api.groups).flatMap(endpointsOf)
  const routes = endpoints.map((endpoint) => ({ endpoint, parts: partsOf(endpoint.path) }))
  const endpointsAt = (path: string) => {
    const asked = partsOf(path)
    return routes.filter(({ parts }) =>
      parts.length === asked.length && parts.every((part, index) => isParameter(part) || part === asked[index])
    ).map(({ endpoint }) => endpoint)
  }
  const endpointAt = (method: string, path: string) => {
    const fitting = endpointsAt(path).filter((endpoint) => endpoint.method === method)
    return fitting.find((endpoint) => !partsOf(endpoint.path).some(isParameter)) ?? fitting[0]
  }
  return {
    api,
    endpointsAt,
    endpointAt,
    combiningAt: (method, path) => {
      const found = endpointAt(method, path)
      return found === undefined ? alone : combiningOf(found)
    },
    isListOfCluster: (method, path) => {
      const found = endpointAt(method, path)
      return found !== undefined && declarationOf(found).isListOfCluster === true
    },
    timeLimitsAt: (method, path) => {
      const found = endpointAt(method, path)
      return found === undefined ? timeLimits(method) : timeLimitsOf(found)
    },
    declaredWaits: () =>
      Object.fromEntries(
        endpoints.filter((one) => declarationOf(one).waits !== undefined).map((
          one
        ) => [lineOf(one), timeLimitsOf(one).clientSeconds])
      ),
    openToTenants: () => endpoints.filter(isOpenToTenants).map(lineOf)
  }
}
