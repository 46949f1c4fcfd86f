// Timer coalescing. Regular work happens on beats: at the multiples of its period on the broker's clock. So the timers
// of a process share one wake-up, and the frames of a worker reach the others while they are awake. A wake-up costs far
// more than its work, because other processes have used the caches of the processor meanwhile. All times are in ms.
import { Effect } from "effect"

/** A timer of the runtime can fire a little early, and must still fire after its beat. */
const marginMillis = 3

/** A quiet node wakes on these beats. Regular work that is not urgent uses this period, or a multiple of it. */
export const quietMillis = 5_000

export const nextBeat = (now: number, period: number): number => now - now % period + period

/** Returns the delay for a timer that fires on the next beat. */
export const untilBeat = (now: number, period: number): number => nextBeat(now, period) - now + marginMillis

/** Like `untilBeat`, for a loop. After a late round it skips a beat, so rounds are at least half a period apart. */
export const untilNextRound = (now: number, period: number): number => period / 2 + untilBeat(now + period / 2, period)

export const nextRound = (clock: { refresh(): number }, period: number): Effect.Effect<void> =>
  Effect.suspend(() => Effect.sleep(untilNextRound(clock.refresh(), period)))

/** Waits for the next quiet beat, so never much longer than its period. */
export const nextQuietBeat = (clock: { refresh(): number }): Effect.Effect<void> =>
  Effect.suspend(() => Effect.sleep(untilBeat(clock.refresh(), quietMillis)))
