// Implements the requests of Api.ts. Each calls one function of AdminNode. lazyApi.ts loads
// this file at the first request, so a broker without requests spends no start time and no memory on HTTP.
import { Effect, Layer } from "effect"
import { HttpRouter, HttpServer } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import { setImmediate as nextRound } from "node:timers/promises"
import type { ListenerFailed } from "../listener/transport.ts"
import { rulesHandlers, usersHandlers } from "./accessHandlers.ts"
import { bridgesHandlers } from "./bridgesHandlers.ts"
import { messageRulesHandlers } from "./messageRulesHandlers.ts"
import { pluginsHandlers } from "./pluginsHandlers.ts"
import { clientsHandlers } from "./clientsHandlers.ts"
import { clusterHandlers } from "./clusterHandlers.ts"
import { eventsHandlers } from "./eventsHandlers.ts"
import { dashboardHandlers } from "./dashboardHandlers.ts"
import { keysHandlers } from "./keysHandlers.ts"
import { retainedHandlers, topicsHandlers } from "./topicsHandlers.ts"
import { sessionsHandlers, subscriptionsHandlers } from "./sessionsHandlers.ts"
import { metricsHandlers } from "./metricsHandlers.ts"
import { messagesHandlers } from "./messagesHandlers.ts"
import { supportHandlers } from "./supportHandlers.ts"
import { overviewHandlers } from "./overviewHandlers.ts"
import { topicTreeHandlers } from "./topicTreeHandlers.ts"
import { pageAnswer } from "./pageAnswer.ts"
import { traceHandlers } from "./traceHandlers.ts"
import type { AdminNode } from "./AdminNode.ts"
import { Api, NotFound, Refused } from "./Api.ts"
import { type CallerFacts, roleCheck } from "./Caller.ts"
import { checkRequest, type UnknownFields, withMessage } from "./checkRequest.ts"

/** Answers a request to the management API. The caller's credentials were checked before. */
export type ApiHandler = (request: Request, caller: CallerFacts) => Promise<Response>

const defaultLimit = 1_000
const maximumLimit = 10_000
const defaultTreeLimit = 10

const within = (asked: number | undefined, otherwise: number): number =>
  Math.max(0, Math.min(Math.floor(asked ?? otherwise), maximumLimit))

/**
 * Building all groups at once would block the event loop. The returned function builds one layer in each round of the
 * loop.
 */
const oneInEachRound = () => {
  let turn = Promise.resolve()
  const wait = Effect.promise(() => turn = turn.then(() => nextRound()))
  return <A, E, R>(layer: Layer.Layer<A, E, R>) => Layer.unwrap(Effect.as(wait, layer))
}

export const webHandler = (node: AdminNode, unknownFields: UnknownFields): ApiHandler => {
  const nodeGroup = HttpApiBuilder.group(Api, "node", (handlers) =>
    Effect.succeed(handlers.handleAll({
      status: () => Effect.sync(node.status),
      tree: ({ query }) => Effect.sync(() => node.tree(within(query.limit, defaultTreeLimit))),
      counters: () => Effect.sync(node.counters),
      reload: () => node.reload
    })))
  const change = (
    name: string,
    make: (name: string) => Effect.Effect<boolean, ListenerFailed>,
    already: string
  ): Effect.Effect<void, NotFound | Refused> =>
    Effect.gen(function* () {
      if (!node.listeners().some((one) => one.name === name)) {
        return yield* new NotFound({ message: `there is no listener ${name}` })
      }
      const changed = yield* Effect.mapError(make(name), ({ message }) => new Refused({ message }))
      if (!changed) return yield* new Refused({ message: `listener ${name} ${already}` })
    })
  const listeners = HttpApiBuilder.group(Api, "listeners", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () => Effect.sync(node.listeners),
      start: ({ params }) => change(params.name, node.startListener, "is running already"),
      stop: ({ params }) => change(params.name, node.stopListener, "is not running")
    })))
  const bans = HttpApiBuilder.group(Api, "bans", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: ({ query }) => Effect.flatMap(node.bansPage(query), (page) => pageAnswer(node.inSlices, "bans", page)),
      add: ({ payload }) => node.ban(payload),
      remove: ({ query: { kind, value } }) =>
        Effect.filterOrFail(
          node.unban(kind, value),
          (found) => found,
          () => new NotFound({ message: `no ban of ${kind} ${value}` })
        ).pipe(Effect.asVoid)
    })))
  const callers = new WeakMap<object, CallerFacts>()
  const defects = new WeakMap<object, unknown>()
  const later = oneInEachRound()
  const routes = later(HttpApiBuilder.layer(Api)).pipe(
    Layer.provide([
      later(nodeGroup),
      later(listeners),
      later(clientsHandlers(node)),
      later(sessionsHandlers(node)),
      later(subscriptionsHandlers(node)),
      later(topicsHandlers(node)),
      later(topicTreeHandlers(node)),
      later(overviewHandlers(node)),
      later(retainedHandlers(node)),
      later(bans),
      later(usersHandlers(node, (asked) => within(asked, defaultLimit))),
      later(rulesHandlers(node)),
      later(keysHandlers(node)),
      later(metricsHandlers(node)),
      later(messagesHandlers(node)),
      later(dashboardHandlers(node)),
      later(clusterHandlers(node)),
      later(bridgesHandlers(node)),
      later(messageRulesHandlers(node)),
      later(pluginsHandlers(node)),
      later(eventsHandlers(node)),
      later(traceHandlers(node)),
      later(supportHandlers(node))
    ]),
    Layer.provide(checkRequest(unknownFields, (request, defect) => defects.set(request, defect))),
    Layer.provide(roleCheck((request) => callers.get(request), node.showsPayloads)),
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
  return async (request, caller) => {
    callers.set(request, caller)
    const response = await handler(request)
    // The server logs the defect and answers with 500.
    if (defects.has(request)) throw defects.get(request)
    return withMessage(response, request)
  }
}
