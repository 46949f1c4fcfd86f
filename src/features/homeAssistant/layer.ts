// Keeps the broker's entities in Home Assistant up to date, and removes them when discovery is off.
import { Effect, FiberHandle, Layer } from "effect"
import { isDeepStrictEqual } from "node:util"
import { addHooks } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { checks } from "./checks.ts"
import { Entities } from "./Entities.ts"
import { EntitiesService } from "./EntitiesService.ts"

export const layer = Layer.effect(EntitiesService)(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "clusteredNode",
    "counters",
    "currentSettings",
    "extensions",
    "isClosing",
    "log",
    "monitor",
    "retainer",
    "rewriter",
    "router",
    "scheduler",
    "startedAt"
  )
  const running = yield* FiberHandle.make<void, never>()
  const entities = new Entities(node)
  node.monitor.add(entities, checks)
  yield* addHooks({
    apply: ({ home_assistant: now }, change) => {
      const before = change?.former.home_assistant
      const isDue = before === undefined || ((before.discovery || now.discovery) && !isDeepStrictEqual(before, now))
      return isDue ? Effect.asVoid(FiberHandle.run(running, entities.run)) : Effect.void
    }
  })
  return entities
}))
