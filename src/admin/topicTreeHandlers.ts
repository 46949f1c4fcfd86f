// Implements the requests of topicTreeApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { Caller } from "../manage/Caller.ts"

/** No browser may show a payload as a page of the broker. */
const download = {
  contentType: "application/octet-stream",
  headers: { "content-disposition": `attachment; filename="payload.bin"`, "x-content-type-options": "nosniff" }
}

export const topicTreeHandlers = ({ showsPayloads, topicTree }: AdminNode) =>
  HttpApiBuilder.group(Api, "topicTree", (handlers) =>
    Effect.succeed(handlers.handleAll({
      branches: ({ query }) =>
        Effect.gen(function* () {
          const { role } = yield* Caller
          return HttpServerResponse.jsonUnsafe(yield* topicTree.branches(query, showsPayloads(role)))
        }),
      values: ({ query }) => Effect.sync(() => topicTree.values(query.topic)),
      payload: ({ query }) =>
        Effect.suspend(() => {
          const bytes = topicTree.payload(query.topic, query.id)
          return bytes === undefined
            ? Effect.fail(new NotFound({ message: "the broker has only the start of this message. Try a newer one." }))
            : Effect.succeed(HttpServerResponse.uint8Array(bytes, download))
        })
    })))
