// Implements the requests of clusterApi.ts. Each calls one function of AdminNode. A node without a cluster refuses
// them.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminCluster, AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { Refused } from "../manage/faults.ts"

const none = new Refused({
  message: "this node is in no cluster. Start it with --cluster or --cluster-listen, or with a table [cluster]."
})

export const clusterHandlers = ({ cluster }: AdminNode) => {
  const asked = <A>(question: (cluster: AdminCluster) => Effect.Effect<A, Refused>): Effect.Effect<A, Refused> =>
    cluster === undefined ? Effect.fail(none) : question(cluster)
  return HttpApiBuilder.group(Api, "cluster", (handlers) =>
    Effect.succeed(handlers.handleAll({
      status: () => asked(({ status }) => Effect.sync(status)),
      join: ({ payload }) => asked(({ join }) => join(payload.address)),
      leave: ({ payload }) => asked(({ leave }) => leave(payload.not_to)),
      remove: ({ params }) => asked(({ remove }) => remove(params.name))
    })))
}
