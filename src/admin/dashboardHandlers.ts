// Implements the requests of dashboardApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"

export const dashboardHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(
    Api,
    "dashboard",
    (handlers) => Effect.succeed(handlers.handleAll({ link: () => node.makeLoginLink }))
  )
