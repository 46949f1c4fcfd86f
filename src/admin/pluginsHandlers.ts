// Implements the requests of pluginsApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound, type Refused } from "../manage/faults.ts"
import { Caller } from "../manage/Caller.ts"
import { pluginWithoutErrors } from "./withoutPluginErrors.ts"

export const pluginsHandlers = ({ name: node, plugins, showsPayloads }: AdminNode) => {
  const known = (name: string, change: Effect.Effect<boolean, Refused>): Effect.Effect<void, NotFound | Refused> =>
    Effect.filterOrFail(
      change,
      (found) => found,
      () => new NotFound({ message: `plugins.directory has no plugin ${name}` })
    ).pipe(Effect.asVoid)
  return HttpApiBuilder.group(Api, "plugins", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () =>
        Effect.gen(function* () {
          const { role } = yield* Caller
          const all = plugins.list()
          return { node, plugins: showsPayloads(role) ? all : all.map(pluginWithoutErrors) }
        }),
      load: ({ params: { name } }) => known(name, plugins.load(name)),
      unload: ({ params: { name } }) => known(name, plugins.unload(name))
    })))
}
