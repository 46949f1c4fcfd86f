// Loads the broker's entities in Home Assistant when discovery is on, when entities of an earlier run have to be
// removed, or when another node asks for this node's report.
import { Effect, FiberHandle } from "effect"
import { isDeepStrictEqual } from "node:util"
import { announcedIn } from "./announced.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"

export const startHomeAssistant = Effect.fnUntraced(function* (node: ManagedNode, live: LiveSettings) {
  const running = yield* FiberHandle.make<void, never>()
  const load = yield* Effect.cached(
    Effect.promise(async () => new (await import("./Entities.ts")).Entities(node))
      .pipe(Effect.uninterruptible)
  )
  const apply = Effect.flatMap(load, (entities) => FiberHandle.run(running, entities.run))
  if (live.current.home_assistant.discovery || announcedIn(node.services.retainer).length > 0) yield* apply
  live.afterChange(({ former }) => {
    const [before, now] = [former.home_assistant, live.current.home_assistant]
    return (before.discovery || now.discovery) && !isDeepStrictEqual(before, now) ? apply : Effect.void
  })
  if (node.clusteredNode === undefined) return
  const { reportRequest } = yield* Effect.promise(() => import("./reportRequest.ts"))
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  node.clusteredNode.requests.serve(reportRequest, async () => (await run(load)).report())
})
