// Begins to record the usage of tenants when there is the first one. A broker without tenants does not load that code.
import { Effect, FiberSet, type Scope } from "effect"
import type { ManagedNode } from "../../../manage/server/ManagedNode.ts"
import type { Shutdown } from "../../../app/Shutdown.ts"

export const startUsage = Effect.fnUntraced(function* (
  broker: ManagedNode,
  shutdown: Shutdown
): Effect.fn.Return<void, never, Scope.Scope> {
  const { tenants } = broker.builtIn
  const start = Effect.promise(() => import("./UsageRecorder.ts")).pipe(
    Effect.flatMap(({ recordUsage }) => recordUsage(broker, shutdown.onBegin))
  )
  if (tenants.wereUsed) return yield* start
  const fork = yield* FiberSet.makeRuntime<Scope.Scope>()
  let isStarted = false
  tenants.changed.listen(() => {
    if (!isStarted) fork(start)
    isStarted = true
  })
})
