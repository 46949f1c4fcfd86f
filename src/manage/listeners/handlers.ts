// Lists, opens and closes the MQTT listeners.
import { Effect } from "effect"
import { asRefused, refuse } from "../errors.ts"
import { listListeners } from "../node/nodeStatus.ts"
import { type Handlers, logChange, orNotFound } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ListenersApi } from "./api.ts"

export const handlers: Handlers<typeof ListenersApi, Parts<"auditLog" | "listeners" | "log">> = (node) => {
  const change = Effect.fnUntraced(function* (name: string, action: "start" | "stop") {
    yield* orNotFound(node.listeners.list().find((one) => one.name === name), `there is no listener ${name}`)
    const isChanged = yield* Effect.mapError(node.listeners[action](name), asRefused)
    if (!isChanged) return yield* refuse(`listener ${name} ${words[action].unchanged}`)
    yield* logChange(node, `listener ${words[action].done} by the administrator`, { listener: name })
  })
  return {
    list: () => Effect.succeed(listListeners(node)),
    start: ({ params }) => change(params.name, "start"),
    stop: ({ params }) => change(params.name, "stop")
  }
}

const words = {
  start: { done: "started", unchanged: "is running already" },
  stop: { done: "stopped", unchanged: "is not running" }
}
