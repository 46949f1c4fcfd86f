// Implements the requests of supportApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "./Api.ts"

export const supportHandlers = ({ support }: AdminNode) =>
  HttpApiBuilder.group(Api, "support", (handlers) =>
    Effect.succeed(handlers.handleAll({
      log: () => Effect.sync(() => HttpServerResponse.jsonUnsafe({ lines: support.log() })),
      logLevel: () => Effect.sync(() => ({ level: support.logLevel() })),
      changeLogLevel: ({ payload }) => Effect.as(support.changeLogLevel(payload.level), payload),
      settings: () => Effect.sync(support.settings),
      diagnostics: ({ query }) => Effect.sync(() => support.diagnostics(query.names === "true"))
    })))
