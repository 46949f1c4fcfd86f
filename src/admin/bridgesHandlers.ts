// Implements the requests of bridgesApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound, type Refused } from "../manage/faults.ts"

const noBridge = (name: string) => new NotFound({ message: `there is no bridge ${name}` })

export const bridgesHandlers = ({ bridges, name: node }: AdminNode) => {
  const order = (name: string, ordered: "started" | "stopped"): Effect.Effect<void, NotFound | Refused> =>
    Effect.filterOrFail(bridges.order(name, ordered), (found) => found, () => noBridge(name)).pipe(Effect.asVoid)
  return HttpApiBuilder.group(Api, "bridges", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () => Effect.map(bridges.list, (all) => ({ node, bridges: all })),
      show: ({ params: { name } }) =>
        Effect.flatMap(bridges.list, (all) => {
          const found = all.find((one) => one.name === name)
          return found === undefined ? Effect.fail(noBridge(name)) : Effect.succeed(found)
        }),
      add: ({ payload }) => bridges.add(payload),
      remove: ({ params: { name } }) =>
        Effect.filterOrFail(
          bridges.remove(name),
          (found) => found,
          () => new NotFound({ message: `no bridge ${name} was made while the broker runs` })
        ).pipe(Effect.asVoid),
      start: ({ params: { name } }) => order(name, "started"),
      stop: ({ params: { name } }) => order(name, "stopped")
    })))
}
