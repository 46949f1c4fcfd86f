// The time for pauses and ages in Effect code. A change of the system clock does not affect it.
import { Clock, Effect } from "effect"

/** Only the difference between two values has a meaning. */
export const monotonicMillis: Effect.Effect<number> = Effect.map(
  Clock.monotonicTimeNanos,
  (nanos) => Number(nanos / 1_000_000n)
)
