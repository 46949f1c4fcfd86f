// Lists, opens and closes the MQTT listeners.
import { Effect } from "effect"
import { asRefused, refuse } from "../errors.ts"
import { listListeners } from "../node/nodeStatus.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ListenerFailures, ListenersApi } from "./api.ts"

export const handlers: Handlers<typeof ListenersApi, Parts<"auditLog" | "listeners" | "log" | "nodeSettings">> = (
  node
) => {
  const change = Effect.fnUntraced(function* (name: string, action: "start" | "stop") {
    yield* orNotFound(node.listeners.list().find((one) => one.name === name), `there is no listener ${name}`)
    const isChanged = yield* Effect.mapError(node.listeners[action](name), asRefused)
    if (!isChanged) return yield* refuse(`listener ${name} ${words[action].unchanged}`)
    yield* logChange(node, `listener ${words[action].done} by the administrator`, { listener: name })
  })
  return {
    list: () => Effect.succeed(listListeners(node)),
    failures: () => Effect.sync(() => ({ failures: failuresOf(node) })),
    start: ({ params }) => change(params.name, "start"),
    stop: ({ params }) => change(params.name, "stop")
  }
}

const listenerIn = (key: string): ReadonlyArray<string> => /^listeners\.([\w-]+)/.exec(key)?.slice(1) ?? []

/** A node that cannot apply the stored settings keeps its former ones, so it lacks their new listeners altogether. */
const failuresOf = ({ listeners, nodeSettings }: Parts<"listeners" | "nodeSettings">): ListenerFailures["failures"] => {
  const { errors, name: node, revisions } = nodeSettings
  const known = listeners.list().map(({ name }) => name)
  const lacking = errors.length === 0
    ? []
    : [...revisions.latest.values.keys()].flatMap(listenerIn).filter((name) => !known.includes(name))
  const reasons = new Map([
    ...[...lacking, ...errors.flatMap(listenerIn)].map((name) => [name, errors.join("; ")] as const),
    ...listeners.failures
  ])
  return Array.from(reasons, ([listener, reason]) => ({ listener, node, reason }))
}

const words = {
  start: { done: "started", unchanged: "is running already" },
  stop: { done: "stopped", unchanged: "is not running" }
}
