// Lets the fibers of a broker use the timers of `node:timers`. Effect would use the global ones, which the host
// program's tests often replace with fake ones. Then `close` would wait for ever.
import { Clock, Duration, Effect, Layer, Scheduler } from "effect"
import { clearImmediate, clearTimeout, setImmediate, setTimeout } from "node:timers"

/** A timer fires at once if it is set for longer. */
const longestTimerMillis = 2 ** 31 - 1

const sleep = (millis: number): Effect.Effect<void> =>
  millis <= 0 ? Effect.yieldNow : millis === Infinity ? Effect.never : Effect.callback((resume) => {
    const rest = millis > longestTimerMillis ? sleep(millis - longestTimerMillis) : Effect.void
    const timer = setTimeout(() => resume(rest), Math.min(millis, longestTimerMillis))
    return Effect.sync(() => clearTimeout(timer))
  })

const clock: Clock.Clock = Object.assign(Object.create(Clock.Clock.defaultValue()), {
  sleep: (duration: Duration.Duration) => sleep(Duration.toMillis(duration))
})

export const realScheduler = new Scheduler.MixedScheduler("async", (task) => {
  const immediate = setImmediate(task)
  return () => clearImmediate(immediate)
})

export const realClock = Layer.succeed(Clock.Clock, clock)
