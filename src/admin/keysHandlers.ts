// Implements the requests of keysApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { pageAnswer } from "../manage/server/pageAnswer.ts"

export const keysHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "keys", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: ({ query }) => Effect.flatMap(node.keys.list(query), (page) => pageAnswer(node.inSlices, "keys", page)),
      add: ({ payload }) => node.keys.add(payload),
      remove: ({ params: { name } }) =>
        Effect.filterOrFail(
          node.keys.remove(name),
          (found) => found,
          () => new NotFound({ message: `there is no key ${name} in the store` })
        ).pipe(Effect.asVoid)
    })))
