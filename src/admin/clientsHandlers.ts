// Implements the requests of clientsApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { pageAnswer } from "../manage/server/pageAnswer.ts"

export const clientsHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "clients", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: ({ query }) =>
        Effect.flatMap(node.clients.list(query), (page) => pageAnswer(node.inSlices, "clients", page)),
      show: ({ params: { clientId } }) =>
        Effect.flatMap(node.clients.show(clientId), (found) =>
          found === undefined
            ? Effect.fail(new NotFound({ message: `no client ${clientId} is connected or has a session` }))
            : Effect.succeed(found)),
      kick: ({ params: { clientId } }) =>
        Effect.filterOrFail(
          node.kick(clientId),
          (found) =>
            found,
          () => new NotFound({ message: `no client ${clientId} is connected` })
        ).pipe(Effect.asVoid)
    })))
