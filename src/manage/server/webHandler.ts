// Serves the endpoints of Api.ts with their handlers, after a check of role and request. lazyApi.ts loads this file at
// the first request, so a broker without requests spends no start time and no memory on HTTP. Every error of the
// management API has the form {_tag, message}.
import { Array as Arrays, Effect, Layer, Schema, type SchemaAST, SchemaIssue } from "effect"
import { Headers, HttpRouter, HttpServer, HttpServerRequest, HttpServerResponse } from "effect/http"
import { type HttpApi, HttpApiBuilder, type HttpApiEndpoint, type HttpApiGroup } from "effect/http-api"
import { setImmediate as nextRound } from "node:timers/promises"
import { Decimal } from "../../base/platform/json/Json.ts"
import { writeJson } from "../../base/platform/json/writeJson.ts"
import { invariant } from "../../base/std/invariant.ts"
import { type ApiDefinition, RequestCheck, RoleCheck } from "../Api.ts"
import { declarationOf, isOpenToTenants, rolesFor } from "../endpoint.ts"
import { Invalid } from "../errors.ts"
import {
  Author,
  closedToTenants,
  CurrentPrincipal,
  Forbidden,
  type Principal,
  refusalOf,
  refusalOfTenant,
  withoutPayloads
} from "../Principal.ts"
import type { Resource } from "../Resource.ts"
import { resourcesOf } from "../resources.ts"
import { audited, type Handler } from "./Handlers.ts"
import type { NodeApi } from "./NodeApi.ts"
import { type NodeParts, showsPayloads } from "./NodeParts.ts"
import { parkRequest } from "./parkRequest.ts"
import { BodyError, readJsonBody } from "./readJsonBody.ts"

/**
 * Building all groups at once would block the event loop. The returned function builds one layer in each round of the
 * loop.
 */
const oneInEachRound = () => {
  let turn = Promise.resolve()
  const wait = Effect.promise(() => turn = turn.then(() => nextRound()))
  return <A, E, R>(layer: Layer.Layer<A, E, R>) => Layer.unwrap(Effect.as(wait, layer))
}

type AnyHandlers = Readonly<Record<string, Handler<HttpApiEndpoint.Top>>>

/** Loads the handlers of one group. `resource` has checked that they fit its endpoints. */
const served = (node: NodeParts, api: HttpApi.Top, identifier: string, resources: ReadonlyArray<Resource>) =>
  Layer.unwrap(Effect.promise(async () => {
    const modules = await Promise.all(resources.map(({ loadHandlers }) => loadHandlers()))
    return HttpApiBuilder.group(api, identifier, (builder) => {
      for (const [name, handler] of modules.flatMap(({ handlers }) => Object.entries(handlers(node) as AnyHandlers))) {
        if ("raw" in handler) builder.handleRaw(name, handler.raw)
        else builder.handle(name, handler)
      }
      return builder as HttpApiBuilder.Handlers<never>
    }) as Layer.Layer<HttpApiGroup.Service<string, string>>
  }))

export const webHandler = async (
  node: NodeParts,
  resources = resourcesOf(node.features)
): Promise<NodeApi["handler"]> => {
  const definition = await node.api.definition()
  const { api } = definition
  const identifiers = await Promise.all(resources.map(async ({ loadGroup }) => (await loadGroup()).identifier))
  const principals = new WeakMap<object, Principal>()
  const defects = new WeakMap<object, unknown>()
  const later = oneInEachRound()
  const groups = Object.keys(api.groups).map((identifier) =>
    later(served(node, api, identifier, resources.filter((_, index) => identifiers[index] === identifier)))
  )
  invariant(Arrays.isArrayNonEmpty(groups), "the API has a resource")
  const routes = later(HttpApiBuilder.layer(api)).pipe(
    Layer.provide(groups),
    Layer.provide(checkRequest((request, defect) => defects.set(request, defect))),
    Layer.provide(roleCheck((request) => principals.get(request), node)),
    Layer.provide(HttpServer.layerServices),
    // The first request runs much new code, so it gets a round of its own too.
    Layer.tap(() => Effect.sleep(2))
  )
  const { handler } = HttpRouter.toWebHandler(routes, {
    disableLogger: true,
    // By default a name in a path has at most 100 characters. Client ids and topics may have 65,535 bytes, and each
    // byte may take three characters in a URL. The HTTP server limits the whole head.
    routerConfig: { maxParamLength: 3 * 65_535 }
  })
  return async (request, principal) => {
    principals.set(request, principal)
    const response = await handler(request)
    // The server logs the defect and responds with 500.
    if (defects.has(request)) throw defects.get(request)
    return withMessage(definition, response, request)
  }
}

const isLongPoll = (endpoint: HttpApiEndpoint.Top, { url }: Request): boolean =>
  declarationOf(endpoint).waits !== undefined && Number(new URL(url).searchParams.get("wait")) > 0

const roleCheck = (principalOf: (request: object) => Principal | undefined, node: NodeParts) =>
  Layer.succeed(
    RoleCheck,
    RoleCheck.of(Effect.fnUntraced(function* (response, { endpoint }) {
      const { source } = yield* HttpServerRequest.HttpServerRequest
      const principal = principalOf(source)
      if (principal?.tenant !== undefined) {
        const message = isOpenToTenants(endpoint)
          ? refusalOfTenant(node.builtIn.tenants, principal.tenant)
          : closedToTenants
        if (message !== undefined) return yield* new Forbidden({ message })
      }
      const message = principal?.role === "viewer" && declarationOf(endpoint).showsPayloads
        ? showsPayloads(node, principal.role) ? undefined : withoutPayloads
        : refusalOf(principal, rolesFor(endpoint))
      if (principal === undefined || message !== undefined) return yield* new Forbidden({ message: message ?? "" })
      const refusal = source instanceof Request && isLongPoll(endpoint, source)
        ? parkRequest(node, source, principal)
        : undefined
      if (refusal !== undefined) return HttpServerResponse.raw(refusal)
      return yield* audited(node, endpoint, response).pipe(
        Effect.provideService(CurrentPrincipal, principal),
        Effect.provideService(Author, principal.name)
      )
    }))
  )

/**
 * Checks path, query and body before the endpoint runs, so an invalid request changes nothing. An unknown field is an
 * error too. The response names the field and the value. `onDefect` is called when an endpoint fails unexpectedly.
 */
const checkRequest = (onDefect: (request: object, defect: unknown) => void) =>
  Layer.succeed(
    RequestCheck,
    RequestCheck.of(Effect.fnUntraced(function* (response, { endpoint }) {
      const request = yield* HttpServerRequest.HttpServerRequest
      const { params } = yield* HttpRouter.RouteContext
      const options = { onExcessProperty: "error" } as const
      if (endpoint.params !== undefined) yield* checkValue("parameter", endpoint.params, params, {})
      const query = yield* HttpServerRequest.ParsedSearchParams
      if (endpoint.query !== undefined) yield* checkValue("parameter", endpoint.query, query, options)
      else yield* refuseAny(query)
      const type = mediaType(request.headers["content-type"], endpoint)
      if (endpoint.payload.size > 0 && endpoint.method !== "GET") {
        const body = endpoint.payload.get(type)
        if (body === undefined) return wrongType(type, endpoint)
        if (body.encoding._tag === "Json") {
          const value = yield* Effect.promise(() => bodyOf(request.source))
          if (value instanceof BodyError) return yield* new Invalid({ message: value.message })
          yield* checkValue("field", Schema.Union(body.schemas), value, options)
        }
      }
      return yield* response.pipe(
        Effect.provideService(
          HttpServerRequest.HttpServerRequest,
          request.modify({ headers: Headers.set(request.headers, "content-type", type) })
        ),
        Effect.tapDefect((defect) => Effect.sync(() => onDefect(request.source, defect)))
      )
    }))
  )

/** Refuses all parameters, for endpoints that have none. */
const refuseAny = (query: object): Effect.Effect<void, Invalid> => {
  const [name] = Object.keys(query)
  return name === undefined ? Effect.void : new Invalid({ message: unknownName("parameter", shortened(name)) })
}

const unknownName = (what: "field" | "parameter", name: string): string =>
  `there is no ${what} ${name} in this request. /docs lists all of them.`

/** `curl -d` says that it sends a form, unless it is told otherwise. */
const typeOfCurl = "application/x-www-form-urlencoded"

/** A body without a type counts as JSON. A form also counts as JSON, unless the endpoint expects a form. */
const mediaType = (header: string | undefined, { payload }: HttpApiEndpoint.Top): string => {
  const type = (header ?? "application/json").split(";")[0]?.trim().toLowerCase() ?? ""
  return type === typeOfCurl && !payload.has(type) ? "application/json" : type
}

const wrongType = (type: string, { payload }: HttpApiEndpoint.Top): HttpServerResponse.HttpServerResponse => {
  const types = [...payload.keys()].join(" or ")
  const message = `the body has the type ${shortened(type)}, and this request needs ${types}. ` +
    `With curl, add: -H 'content-type: ${[...payload.keys()][0]}'`
  return HttpServerResponse.jsonUnsafe({ _tag: "WrongContentType", message }, { status: 415 })
}

/** Reads a copy, because the endpoint may read the body itself. */
const bodyOf = (source: object): Promise<unknown> =>
  source instanceof Request ? readJsonBody(source.clone()) : Promise.resolve(undefined)

type Decoder = (value: unknown, options: SchemaAST.ParseOptions) => Effect.Effect<unknown, Schema.SchemaError>

const checkValue = (what: "field" | "parameter", schema: Schema.Top, value: unknown, options: SchemaAST.ParseOptions) =>
  (Schema.decodeUnknownEffect(schema) as Decoder)(value, options).pipe(
    Effect.mapError(({ issue }) => new Invalid({ message: messageOf(what, issue, value) })),
    Effect.asVoid
  )

const formatIssue = SchemaIssue.makeFormatterStandardSchemaV1({
  leafHook: (issue) => {
    if (issue._tag === "MissingKey") return "missing"
    if (issue._tag === "UnexpectedKey") return "unknown"
    return SchemaIssue.defaultLeafHook(issue)
  }
})

const messageOf = (what: "field" | "parameter", issue: SchemaIssue.Issue, root: unknown): string => {
  const [first] = formatIssue(issue).issues
  const path = (first?.path ?? []).map((part) => typeof part === "object" ? part.key : part)
  const name = shortened(path.map(String).join("."))
  const message = first?.message ?? "invalid"
  if (message === "missing") return `the ${what} ${name} is missing`
  if (message === "unknown") return unknownName(what, name)
  if (path.length === 0) return `the body is wrong. ${message}.`
  // The message leaves a secret value out, because a program may write the message into its log.
  if (/password|secret/.test(name)) return `the ${what} ${name} is wrong. ${message}.`
  const value = path.reduce<unknown>((at, key) => Object(at)[key], root)
  const cause = typeof value === "bigint" || value instanceof Decimal ? "This number has too many digits" : message
  return `the ${what} ${name} is ${shortened(value === undefined ? "nothing" : writeJson(value))}. ${cause}.`
}

const longest = 100

const shortened = (text: string): string => text.length > longest ? `${text.slice(0, longest)}…` : text

/** Adds a message to an error that has none: an unknown path, a wrong method, or a failure of the broker. */
const withMessage = ({ endpointsAt }: ApiDefinition, response: Response, request: Request): Response => {
  if (response.status < 400 || response.headers.get("content-type")?.includes("json") === true) return response
  const { pathname } = new URL(request.url)
  const path = shortened(pathname)
  if (response.status !== 404) {
    const message = response.status >= 500
      ? "the broker failed to respond; its log says why"
      : `the broker cannot respond to ${request.method} ${path}`
    return Response.json({ _tag: response.status >= 500 ? "Failed" : "Invalid", message }, {
      status: response.status
    })
  }
  const methods: ReadonlyArray<string> = [...new Set(endpointsAt(pathname).map(({ method }) => method))]
  if (methods.length === 0 || methods.includes(request.method)) {
    return Response.json({ _tag: "NotFound", message: `there is nothing at ${path}. /docs lists all requests.` }, {
      status: 404
    })
  }
  const message = `${path} does not respond to ${request.method}, only ${methods.join(" and ")}`
  return Response.json({ _tag: "MethodNotAllowed", message }, { status: 405, headers: { allow: methods.join(", ") } })
}
