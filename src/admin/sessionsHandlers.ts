// Implements the requests of sessionsApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { pageAnswer } from "../manage/server/pageAnswer.ts"
import { noSession } from "../manage/sessions/handlers.ts"

const found = <A, E>(answer: Effect.Effect<A | undefined, E>, message: string): Effect.Effect<A, E | NotFound> =>
  Effect.flatMap(
    answer,
    (value) => value === undefined ? Effect.fail(new NotFound({ message })) : Effect.succeed(value)
  )

export const subscriptionsHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "subscriptions", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: ({ query }) =>
        Effect.flatMap(node.subscriptions.list(query), (page) => pageAnswer(node.inSlices, "subscriptions", page)),
      add: ({ payload }) => found(node.subscriptions.add(payload), noSession(payload.client_id)),
      remove: ({ query: { client_id, topic_filter } }) =>
        Effect.asVoid(
          found(
            node.subscriptions.remove(client_id, topic_filter),
            `client ${client_id} has no subscription ${topic_filter}`
          )
        )
    })))
