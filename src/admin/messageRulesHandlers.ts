// Implements the requests of messageRulesApi.ts. Each calls one function of AdminNode.
import { Effect, Struct } from "effect"
import { HttpApiBuilder } from "effect/http-api"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { NotFound } from "../manage/faults.ts"
import { Caller } from "../manage/Caller.ts"
import type { ListedMessageRule } from "./messageRulesApi.ts"

const orMissing = (name: string) => <A>(found: A | undefined): Effect.Effect<A, NotFound> =>
  found === undefined
    ? Effect.fail(new NotFound({ message: `the settings have no message rule ${name}` }))
    : Effect.succeed(found)

const withoutPayloads = (rule: ListedMessageRule): ListedMessageRule => {
  const { last_unreadable: last } = rule
  const shown = Struct.omit(rule, ["sink_answer"])
  return last === undefined ? shown : { ...shown, last_unreadable: Struct.omit(last, ["excerpt"]) }
}

const listed = Effect.fnUntraced(function* ({ list }: AdminNode["messageRules"], shows: AdminNode["showsPayloads"]) {
  const { role } = yield* Caller
  const all = yield* list
  return shows(role) ? all : all.map(withoutPayloads)
})

export const messageRulesHandlers = ({ messageRules: rules, name: node, showsPayloads }: AdminNode) =>
  HttpApiBuilder.group(Api, "messageRules", (handlers) =>
    Effect.succeed(handlers.handleAll({
      list: () => Effect.map(listed(rules, showsPayloads), (all) => ({ node, rules: all })),
      show: ({ params: { name } }) =>
        Effect.flatMap(listed(rules, showsPayloads), (all) => orMissing(name)(all.find((one) => one.name === name))),
      setAside: ({ params: { name }, query: { skip = 0 } }) =>
        Effect.suspend(() => orMissing(name)(rules.setAside(name, Math.max(0, skip)))),
      retry: ({ params: { name } }) =>
        rules.retry(name).pipe(Effect.flatMap(orMissing(name)), Effect.map((results) => ({ results }))),
      discard: ({ params: { name } }) =>
        rules.discard(name).pipe(Effect.flatMap(orMissing(name)), Effect.map((results) => ({ results })))
    })))
