// Implements the requests of supportApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { Caller } from "../manage/Caller.ts"
import { lineWithoutPluginErrors } from "../manage/plugins/handlers.ts"

export const supportHandlers = ({ showsPayloads, support }: AdminNode) =>
  HttpApiBuilder.group(Api, "support", (handlers) =>
    Effect.succeed(handlers.handleAll({
      log: () =>
        Effect.gen(function* () {
          const { role } = yield* Caller
          const all = support.log()
          return HttpServerResponse.jsonUnsafe({ lines: showsPayloads(role) ? all : all.map(lineWithoutPluginErrors) })
        }),
      logLevel: () => Effect.sync(() => ({ level: support.logLevel() })),
      changeLogLevel: ({ payload }) => Effect.as(support.changeLogLevel(payload.level), payload),
      settings: () => Effect.sync(support.settings),
      diagnostics: ({ query }) =>
        Effect.gen(function* () {
          const { role } = yield* Caller
          const report = support.diagnostics(query.names === "true")
          if (showsPayloads(role)) return report
          return {
            ...report,
            nodes: report.nodes.map((node) => ({ ...node, log: node.log.map(lineWithoutPluginErrors) }))
          }
        })
    })))
