// Makes the function that reads the sources of `[authorization]`, at the start and at each reload. Access rules with
// an error are never in force. When new ones come into force, the connections of the former sources are closed.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Clock, Effect, Exit, Scope } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { Counters } from "../../metrics/Counters.ts"
import { EventLog, type LogSink } from "../../metrics/EventLog.ts"
import type { SourceParts } from "../backends/Backend.ts"
import type { AskedSource } from "./AskedRules.ts"
import type { Authorization } from "./Authorization.ts"
import { loadRules, type RulesInvalid } from "./loadRules.ts"

export type ReadRules = (settings: Settings) => Effect.Effect<Authorization, RulesInvalid>

/** `accessRules` are those of a host program. They come before all sources. */
export const makeRulesReader = Effect.fnUntraced(function* (
  parts: Omit<SourceParts, "fork">,
  accessRules?: AskedSource
): Effect.fn.Return<ReadRules, never, Scope.Scope> {
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const fork = (effect: Effect.Effect<void>) => {
    const fiber = run(effect)
    return () => fiber.interruptUnsafe()
  }
  const known: Parameters<typeof loadRules>[2] = new Map()
  let inForce = Scope.makeUnsafe()
  yield* Effect.addFinalizer((exit) => Scope.close(inForce, exit))
  return (settings) =>
    Effect.suspend(() => {
      const next = Scope.makeUnsafe()
      return loadRules(settings, { ...parts, fork }, known).pipe(
        Effect.map((loaded) => accessRules === undefined ? loaded : loaded.behind(accessRules)),
        Effect.provide(NodeFileSystem.layer),
        Scope.provide(next),
        Effect.onExit((exit) => {
          const former = Exit.isSuccess(exit) ? inForce : next
          if (Exit.isSuccess(exit)) inForce = next
          return Scope.close(former, Exit.void)
        })
      )
    })
})

/** For commands that evaluate access rules without a running node. `sink` gets the warnings about them. */
export const makeRulesReaderWith = (sink: LogSink): Effect.Effect<ReadRules, never, Scope.Scope> =>
  Effect.flatMap(Clock.Clock, (clock) => {
    const now = () => clock.currentTimeMillisUnsafe()
    return makeRulesReader({ log: new EventLog(sink, now, 1_000), counters: new Counters(), now })
  })

export const makeRulesReaderAlone: Effect.Effect<ReadRules, never, Scope.Scope> = makeRulesReaderWith(() => {})
