// Implements the request of metricsApi.ts.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"

export const metricsHandlers = ({ metrics }: AdminNode) =>
  HttpApiBuilder.group(
    Api,
    "metrics",
    (handlers) => Effect.succeed(handlers.handleAll({ metrics: () => Effect.promise(metrics) }))
  )
