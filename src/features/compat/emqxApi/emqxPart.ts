// The endpoints below /api/v5 that existing tools call, with the requests and responses of EMQX. They have no logic of
// their own: each asks the parts of the node or /api/v1. docs/reference/api.md lists them.
// The same roles apply as in /api/v1. Viewers read, and only administrators change something.
import { Effect, Schema } from "effect"
import packageJson from "../../../../package.json" with { type: "json" }
import { tryOr } from "../../../base/std/errors.ts"
import { Author, closedToTenants, type Principal, refusalOf, rolesOfMethod } from "../../../manage/Principal.ts"
import { auditInBulk } from "../../../manage/server/Handlers.ts"
import type { SiteHost } from "../../../manage/web/LazySitePart.ts"
import type { SitePart, SiteRequest } from "../../../manage/web/SiteRequest.ts"
import { alarmsRoutes } from "./alarms.ts"
import { askApi } from "./askApi.ts"
import { bannedRoutes } from "./banned.ts"
import { clientsRoutes } from "./clients.ts"
import {
  badRequest,
  EmqxError,
  emqxError,
  type EmqxHandler,
  type EmqxRoute,
  errorOf,
  notFound,
  readBody
} from "./EmqxRoute.ts"
import { nodesRoutes } from "./nodes.ts"
import { refuseNamespace } from "./parameters.ts"
import { retainedRoutes } from "./retained.ts"
import { rulesRoutes } from "./rules.ts"
import { subscriptionsRoutes } from "./subscriptions.ts"
import { usersRoutes } from "./users.ts"

const prefix = "/api/v5"

/** Responds to every path below /api/v5, so parts for some of these paths have to come before this one. */
export const emqxPart = (parts: SiteHost): SitePart => {
  const { node } = parts
  const ask = askApi(parts.api)
  const routes = Object.entries({
    ...usersRoutes(node, parts.log),
    ...rulesRoutes(node),
    ...clientsRoutes(node, ask, parts.settings),
    ...subscriptionsRoutes(node, ask),
    ...retainedRoutes(node, ask),
    ...bannedRoutes(node),
    ...alarmsRoutes(node, ask),
    ...nodesRoutes(node, ask)
  }).map(([path, methods]) => ({ methods, segments: path.split("/") }))
  const respond = async (asked: SiteRequest, path: string): Promise<Response> => {
    const { remote, request, url } = asked
    if (path === "/login" && request.method === "POST") return run(login(parts, asked))
    const segments = segmentsOf(path)
    if (segments === undefined) return emqxError(badRequest("The path has a % that is not valid."))
    const route = routes.find((one) => matches(one.segments, segments))
    if (route === undefined) return emqxError(notFound(unsupported(path)))
    const handler = isMethod(request.method) ? route.methods[request.method] : undefined
    if (handler === undefined) {
      const allow = Object.keys(route.methods).join(", ")
      const message = `${request.method} is not supported here. Possible: ${allow}.`
      return emqxError({ status: 405, code: "METHOD_NOT_ALLOWED", message }, { allow })
    }
    const principal = await asked.principal()
    if (principal instanceof Response) return emqxRefusal(principal)
    const refusal = refusalOf(principal, rolesOfMethod(request.method))
    if (refusal !== undefined) return emqxError({ status: 403, code: "UNAUTHORIZED_ROLE", message: refusal })
    const names = segments.filter((_, index) => route.segments[index] === "*")
    const query = url.searchParams
    const handled = Effect.flatMap(refuseNamespace(query), () => handler({ request, remote, query, names, principal }))
    return run(auditInBulk(node, handled), principal)
  }
  return (asked) => {
    const { pathname } = asked.url
    if (pathname !== prefix && !pathname.startsWith(`${prefix}/`)) return undefined
    return respond(asked, pathname.slice(prefix.length))
  }
}

const isMethod = (method: string): method is keyof EmqxRoute =>
  method === "GET" || method === "POST" || method === "PUT" || method === "DELETE"

/** Returns undefined if the path is not valid. A slash at its end does not matter. */
const segmentsOf = (path: string): ReadonlyArray<string> | undefined =>
  tryOr(() => path.replace(/\/$/, "").split("/").map(decodeURIComponent), undefined)

const matches = (route: ReadonlyArray<string>, path: ReadonlyArray<string>): boolean =>
  route.length === path.length &&
  route.every((segment, index) => segment === "*" ? path[index] !== "" : segment === path[index])

const run = (handled: ReturnType<EmqxHandler>, principal?: Principal): Promise<Response> =>
  Effect.runPromise(
    handled.pipe(
      Effect.catch((error) => Effect.succeed(emqxError(error instanceof EmqxError ? error : errorOf(error)))),
      Effect.provideService(Author, principal?.name ?? "nobody")
    )
  )

const codes: Readonly<Record<number, string>> = {
  401: "BAD_API_KEY_OR_SECRET",
  403: "FORBIDDEN",
  429: "TOO_MANY_REQUESTS"
}

/** Converts a refusal of credentials into the form that HTTP clients of EMQX know. */
const emqxRefusal = async (refused: Response): Promise<Response> => {
  const { message } = await refused.json() as { readonly message: string }
  const headers = Object.fromEntries(
    ["www-authenticate", "retry-after"].flatMap((name) => {
      const value = refused.headers.get(name)
      return value === null ? [] : [[name, value]]
    })
  )
  return emqxError({ status: refused.status, code: codes[refused.status] ?? "SERVICE_UNAVAILABLE", message }, headers)
}

const Login = Schema.Struct({ username: Schema.String, password: Schema.String })

const refused = (status: number, message: string) => new EmqxError({ status, code: "BAD_USERNAME_OR_PWD", message })

/**
 * Implements EMQX's dashboard login for API keys. The HTTP client sends name and secret, and gets a token that is valid
 * for an hour. Checks the secret like that of any other request, so the limit of wrong passwords applies.
 */
const login = Effect.fnUntraced(function* ({ identify, keys, tokens }: SiteHost, { remote, request }: SiteRequest) {
  const { password, username } = yield* readBody(request, Login)
  const authorization = `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`
  const principal = yield* Effect.promise(() =>
    identify(new Request(request.url, { headers: { authorization } }), remote)
  )
  if (principal instanceof Response) {
    return yield* refused(
      principal.status,
      principal.status === 401
        ? `The name or the secret is wrong. Log in with an API key: "emqttd ctl keys add NAME" makes one.`
        : "The broker refuses this name or address for now."
    )
  }
  if (principal.tenant !== undefined) return yield* refused(403, closedToTenants)
  const key = keys.find(username)
  if (key === undefined || (principal.role !== "administrator" && principal.role !== "viewer")) {
    return yield* refused(403, "Only API keys with the role administrator or viewer can log in.")
  }
  const token = tokens.make(key, Date.now())
  return Response.json({ token, version: packageJson.version, license: { edition: "opensource" }, role: key.role })
})

/**
 * Endpoints of EMQX that this broker does not have, and the endpoint of /api/v1 that comes closest. The key is the
 * first part of the path below /api/v5.
 */
const nearest: ReadonlyMap<string, string> = new Map([
  ["api_key", "/api/v1/keys/"],
  ["authentication", "/api/v1/users/"],
  ["authorization", "/api/v1/rules/"],
  ["banned", "/api/v1/bans/"],
  ["bridges", "/api/v1/bridges/"],
  ["clients", "/api/v1/clients/"],
  ["clients_v2", "/api/v1/clients/"],
  ["cluster", "/api/v1/cluster/"],
  ["configs", "/api/v1/settings"],
  ["listeners", "/api/v1/listeners/"],
  ["metrics", "/api/v1/counters"],
  ["monitor", "/api/v1/counters"],
  ["mqtt", "/api/v1/retained/"],
  ["nodes", "/api/v1/cluster/"],
  ["routes", "/api/v1/topics/"],
  ["rules", "/api/v1/message-rules/"],
  ["stats", "/api/v1/status"],
  ["topics", "/api/v1/topics/"],
  ["trace", "/api/v1/trace"]
])

const unsupported = (path: string): string => {
  const near = nearest.get(path.split("/")[1] ?? "")
  return `This broker does not support /api/v5${path}. ` +
    (near === undefined ? "/openapi.json lists the endpoints of its own API." : `The nearest endpoint is ${near}.`)
}
