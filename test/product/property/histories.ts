// Runs seeded random histories. `begin` makes a structure and returns its step. The step gets its own number, which may
// also serve as the time. An error names the seed and the step.
import { it } from "@effect/vitest"
import { Cause, Effect } from "effect"
import { TestClock } from "effect/testing"
import { Random } from "../../mqtt/generators.ts"
import { checkAt } from "../../support/invariants/rule.ts"

export const history = (title, begin, { seeds = 50, steps = 100 } = {}) =>
  it(title, () => {
    for (let seed = 0; seed < seeds; seed++) {
      const step = begin(new Random(seed))
      for (let now = 0; now < steps; now++) checkAt(`seed ${seed}, step ${now}`, () => step(now))
    }
  })

/** Here `begin` is a generator of effects. It returns two more: `step`, and `end` for the last checks. */
export const runHistories = Effect.fnUntraced(function* (begin, { seeds = 30, steps = 60 } = {}) {
  for (let seed = 0; seed < seeds; seed++) {
    let now = 0
    yield* Effect.gen(function* () {
      const { end, step } = yield* begin(new Random(seed), seed)
      for (; now < steps; now++) yield* step(now)
      if (end !== undefined) yield* end()
    }).pipe(
      Effect.scoped,
      Effect.catchCause((cause) => Effect.die(new Error(`seed ${seed}, step ${now}: ${Cause.pretty(cause)}`)))
    )
  }
})

/** Runs on the test clock, so only the history lets time pass. */
export const fiberHistory = (title, begin, size?) =>
  // Until the first `adjust`, a sleep on the test clock can be interrupted even in a finalizer.
  it.effect(title, () => Effect.andThen(TestClock.adjust(0), runHistories(begin, size)))

/** Lets other fibers run. No chain of fibers in these tests needs more turns. */
export const othersRun = Effect.gen(function* () {
  for (let turn = 0; turn < 6; turn++) yield* Effect.yieldNow
})

/** Removes a random item. Returns undefined if there is none. */
export const takeOne = (random, items) => items.splice(random.below(items.length), 1)[0]
