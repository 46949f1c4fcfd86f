// Implements the requests of accessApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"

const rulesPerPage = 100

export const rulesHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "rules", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () => Effect.sync(node.rules.list),
      add: ({ payload }) => node.rules.add(payload),
      page: ({ query: { skip = 0 } }) =>
        Effect.sync(() => {
          const all = node.rules.list()
          return { total: all.length, rules: all.slice(Math.max(0, skip)).slice(0, rulesPerPage) }
        }),
      test: ({ query }) => node.testAccess(query),
      reload: () => node.rules.reload,
      remove: ({ params }) =>
        Effect.filterOrFail(
          node.rules.remove(params.number),
          (found) => found,
          () => new NotFound({ message: `there is no rule ${params.number}` })
        ).pipe(Effect.asVoid)
    })))
