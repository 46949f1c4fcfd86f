// Waits for a condition by polling. For rare operations, such as a hand-over, whose conditions span several actors.
import { Effect } from "effect"

const pollMillis = 20

export const until = (holds: () => boolean, everyMillis = pollMillis): Effect.Effect<void> =>
  Effect.whileLoop({ while: () => !holds(), body: () => Effect.sleep(everyMillis), step: () => {} })

/**
 * Waits until the count is 0. Returns false if it has not reached a new low for `stallMillis`. The time while
 * `isDelayed` does not count.
 */
export const untilNone = Effect.fnUntraced(
  function* (count: () => number, stallMillis: number, isDelayed = () => false) {
    let least = Infinity
    for (let idleMillis = 0; idleMillis < stallMillis; idleMillis += isDelayed() ? 0 : pollMillis) {
      const left = count()
      if (left === 0) return true
      if (left < least) [least, idleMillis] = [left, 0]
      yield* Effect.sleep(pollMillis)
    }
    return false
  }
)
