// Implements the requests of topicsApi.ts and retainedApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { pageAnswer } from "../manage/server/pageAnswer.ts"

export const retainedHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "retained", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: ({ query }) =>
        Effect.flatMap(node.retained.list(query), (page) => pageAnswer(node.inSlices, "retained", page)),
      show: ({ params: { topic } }) =>
        Effect.suspend(() => {
          const message = node.retained.show(topic)
          return message === undefined ? Effect.fail(noMessage(topic)) : Effect.succeed(message)
        }),
      remove: ({ params: { topic } }) =>
        Effect.filterOrFail(node.retained.remove(topic), (found) => found, () => noMessage(topic)).pipe(Effect.asVoid),
      removeAll: ({ query: { confirm, ...filter } }) => node.retained.removeAll(filter, confirm)
    })))

const noMessage = (topic: string): NotFound => new NotFound({ message: `topic ${topic} has no retained message` })
