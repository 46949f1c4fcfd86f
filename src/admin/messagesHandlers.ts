// Implements the requests of messagesApi.ts. publishRequest.ts and streamRequest.ts do the work.
import { Effect } from "effect"
import { HttpServerRequest, HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminMessages, AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { Caller, type CallerFacts } from "../manage/Caller.ts"
import { publishRequest } from "./publishRequest.ts"
import { streamRequest } from "./streamRequest.ts"

type Answering = (request: Request, caller: CallerFacts, messages: AdminMessages) => Promise<Response>

export const messagesHandlers = (node: AdminNode) => {
  const answered = (answer: Answering) => () =>
    Effect.gen(function* () {
      const caller = yield* Caller
      const { source } = yield* HttpServerRequest.HttpServerRequest
      // webHandler.ts gets web standard requests only.
      const request = source as Request
      return HttpServerResponse.raw(yield* Effect.promise(() => answer(request, caller, node.messages)))
    })
  return HttpApiBuilder.group(Api, "messages", (handlers) =>
    Effect.succeed(
      handlers.handleRaw("publish", answered(publishRequest)).handleRaw("receive", answered(streamRequest))
    ))
}
