// Records how long an effect takes, whether it succeeds, fails or is interrupted.
import { Effect } from "effect"
import type { Histogram } from "./Histogram.ts"

export const timed = <A, E, R>(effect: Effect.Effect<A, E, R>, histogram: Histogram): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    const started = performance.now()
    return Effect.ensuring(effect, Effect.sync(() => histogram.record(performance.now() - started)))
  })
