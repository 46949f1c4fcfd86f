// Serves the resources of Api.ts with their handlers. lazyApi.ts loads this file at the first request, so a broker
// without requests spends no start time and no memory on HTTP.
import { Array as Arrays, Effect, Layer } from "effect"
import { HttpRouter, HttpServer } from "effect/http"
import { type HttpApi, HttpApiBuilder, type HttpApiEndpoint, type HttpApiGroup } from "effect/http-api"
import { setImmediate as nextRound } from "node:timers/promises"
import { Api, resources } from "../Api.ts"
import type { ApiHandler, Principal } from "../Principal.ts"
import { checkRequest, roleCheck, type UnknownFields, withMessage } from "./checkRequest.ts"
import type { Handler } from "./Handlers.ts"
import type { ManagedNode } from "./ManagedNode.ts"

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

/** Loads the handlers of one resource. Api.ts has checked that they fit its endpoints. */
const served = (
  node: ManagedNode,
  { identifier }: HttpApiGroup.Constraint,
  load: () => Promise<{ readonly handlers: (node: ManagedNode) => object }>
) =>
  HttpApiBuilder.group(
    Api as HttpApi.Constraint as HttpApi.Top,
    identifier,
    (builder) =>
      Effect.map(Effect.promise(load), ({ handlers }) => {
        for (const [name, handler] of Object.entries(handlers(node) as AnyHandlers)) {
          if ("raw" in handler) builder.handleRaw(name, handler.raw)
          else builder.handle(name, handler)
        }
        return builder as HttpApiBuilder.Handlers<never>
      })
  ) as Layer.Layer<HttpApiGroup.Service<"emqttd", keyof typeof Api.groups>>

export const webHandler = (node: ManagedNode, unknownFields: UnknownFields): ApiHandler => {
  const principals = new WeakMap<object, Principal>()
  const defects = new WeakMap<object, unknown>()
  const later = oneInEachRound()
  const routes = later(HttpApiBuilder.layer(Api)).pipe(
    Layer.provide(Arrays.map(resources, ({ group, load }) => later(served(node, group, load)))),
    Layer.provide(checkRequest(unknownFields, (request, defect) => defects.set(request, defect))),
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
    return withMessage(response, request)
  }
}
