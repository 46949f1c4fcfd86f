// The management API: the endpoints of all resources. server/webHandler.ts serves them, and `emqttd ctl` asks them.
// Names are snake_case as in the settings. Times are milliseconds since 1970.
// The request limits the length of the response, however many clients the node has.
import { Array as Arrays } from "effect"
import { HttpApi, type HttpApiEndpoint, type HttpApiGroup, HttpApiMiddleware } from "effect/http-api"
import { alone, type Combining } from "./combining.ts"
import { combiningOf, declarationOf, isOpenToTenants } from "./endpoint.ts"
import { Invalid } from "./errors.ts"
import { type CurrentPrincipal, Forbidden } from "./Principal.ts"
import { resources } from "./resources.ts"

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

const groups = await Promise.all(Arrays.map(resources, ({ loadGroup }) => loadGroup()))

export class Api extends HttpApi.make("emqttd")
  .add(...groups)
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

/** As in the router, a fixed path wins over one with a parameter. */
export const endpointAt = (method: string, path: string): HttpApiEndpoint.Top | undefined => {
  const fitting = endpointsAt(path).filter((endpoint) => endpoint.method === method)
  return fitting.find((endpoint) => !partsOf(endpoint.path).some(isParameter)) ?? fitting[0]
}

/** A node refuses an unknown request alone. */
export const combiningAt = (method: string, path: string): Combining<unknown> => {
  const found = endpointAt(method, path)
  return found === undefined ? alone : combiningOf(found)
}

export const isListOfCluster = (method: string, path: string): boolean => {
  const found = endpointAt(method, path)
  return found !== undefined && declarationOf(found).isListOfCluster === true
}

export const openToTenants = (): ReadonlyArray<string> =>
  routes.filter(({ endpoint }) => isOpenToTenants(endpoint))
    .map(({ endpoint, parts }) => `${endpoint.method} /${parts.join("/")}`)
