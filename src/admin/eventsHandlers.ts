// Implements the requests of eventsApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"

export const eventsHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "events", (handlers) =>
    Effect.succeed(handlers.handleAll({
      ofClient: ({ params }) => Effect.sync(() => ({ node: node.name, events: node.events(params.clientId) })),
      ofAddress: ({ params }) => Effect.sync(() => ({ node: node.name, events: node.addressEvents(params.address) }))
    })))
