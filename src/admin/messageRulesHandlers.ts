// Implements the requests of messageRulesApi.ts. Each calls one function of AdminNode.
import { Effect } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api, NotFound } from "./Api.ts"

const orMissing = (name: string) => <A>(found: A | undefined): Effect.Effect<A, NotFound> =>
  found === undefined
    ? Effect.fail(new NotFound({ message: `the settings have no message rule ${name}` }))
    : Effect.succeed(found)

export const messageRulesHandlers = ({ messageRules: rules, name: node }: AdminNode) =>
  HttpApiBuilder.group(Api, "messageRules", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () => Effect.map(rules.list, (all) => ({ node, rules: all })),
      show: ({ params: { name } }) =>
        Effect.flatMap(rules.list, (all) => orMissing(name)(all.find((one) => one.name === name))),
      setAside: ({ params: { name }, query: { skip = 0 } }) =>
        Effect.suspend(() => orMissing(name)(rules.setAside(name, Math.max(0, skip)))),
      retry: ({ params: { name } }) =>
        rules.retry(name).pipe(Effect.flatMap(orMissing(name)), Effect.map((results) => ({ results }))),
      discard: ({ params: { name } }) =>
        rules.discard(name).pipe(Effect.flatMap(orMissing(name)), Effect.map((results) => ({ results })))
    })))
