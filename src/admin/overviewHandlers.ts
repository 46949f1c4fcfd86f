// Implements the requests of overviewApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"

export const overviewHandlers = ({ overview }: AdminNode) =>
  HttpApiBuilder.group(Api, "overview", (handlers) =>
    Effect.succeed(handlers.handleAll({
      load: () => Effect.sync(overview.load),
      // This answer bypasses the schema, which would check each of the 1,440 numbers.
      history: () => Effect.sync(() => HttpServerResponse.jsonUnsafe(overview.history())),
      attention: () => Effect.map(overview.concerns, (concerns) => ({ concerns }))
    })))
