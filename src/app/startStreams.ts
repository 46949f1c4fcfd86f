// Makes the streams of the node. restoreFromStore.ts reads them back, and a reload gives them new settings.
import { Cause, Effect, FiberSet } from "effect"
import type { Router } from "../router/Router.ts"
import { queueMemory } from "../session/memoryGuard.ts"
import { Streams } from "../stream/Streams.ts"
import type { Foundation } from "./makeFoundation.ts"
import type { DurableStore } from "./store/openStore.ts"

/** The work of readers ends with the scope. */
export const startStreams = Effect.fnUntraced(function* (
  { clock, ledger, log, settings }: Foundation,
  { engine, journal }: DurableStore,
  router: Router
) {
  const run = yield* FiberSet.makeRuntime()
  const reportDefect = (cause: Cause.Cause<never>) =>
    Effect.sync(() =>
      Cause.hasDies(cause) && log.error("stream: a reader has crashed", { defect: Cause.pretty(cause) })
    )
  const fork = (work: Effect.Effect<void>) => {
    const fiber = run(Effect.catchCause(work, reportDefect))
    return () => fiber.interruptUnsafe()
  }
  const clocks = { now: () => Date.now(), steadyNow: () => clock.now() }
  const limits = { ledger, memoryLimit: queueMemory(settings) }
  return new Streams({ ...clocks, ...limits, node: settings.node.name, router, journal, engine, log, fork })
})

/** Deletes old messages, and lets readers look for nodes that have come back. */
export const maintainStreams = (streams: Streams): Effect.Effect<never> =>
  Effect.forever(Effect.andThen(Effect.sleep("1 second"), Effect.sync(() => streams.onSecond())))
