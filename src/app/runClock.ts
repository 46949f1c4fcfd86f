// The clock of a node usually ticks ten times a second. Each tick wakes the parts whose deadlines have passed. After a
// pause of the whole process (a snapshot, a migration, a slow disk) the sockets are read first, so that clients do not
// seem to have been silent. One pause is not an overload.
import { Effect } from "effect"
import { slowdownOf, tickMillisAt } from "../config/crowding.ts"
import type { Overload } from "../listener/Overload.ts"
import { untilNextRound } from "../otp/beats.ts"
import type { Scheduler } from "../otp/Scheduler.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import type { StoredClock } from "./store/StoredClock.ts"
import type { SlowActors } from "./SlowActors.ts"

/** A tick that is late by more than this number of ticks means that the whole process was paused. */
const pauseTicks = 5
/** The time of one poll for new data. Deno reads its sockets in another thread, which needs some milliseconds. */
const roundMillis = 20
/** After this many rounds without data from a socket, all sockets have been read. */
const quietRounds = 5
/** Under steady load there is always new data. So deadlines wait for at most this many rounds. */
const mostRounds = 50

export const runClock = (
  { bans, counters, log, memory, scheduler, settings, wheel }: ConnectionServices,
  overload: Overload,
  slowActors: SlowActors,
  clock: StoredClock
): Effect.Effect<never> =>
  Effect.suspend(() => {
    const tickMillis = tickMillisAt(slowdownOf(settings))
    const pauseMillis = pauseTicks * tickMillis
    let pausedBefore = false
    const delays = counters.times.eventLoopDelay
    const tick = (late: number) => {
      const now = scheduler.refresh()
      delays.record(Math.max(0, late))
      const paused = late > pauseMillis
      overload.tick(now, paused && !pausedBefore ? 0 : late)
      pausedBefore = paused
      bans.tick(now)
      memory.tick(now)
      log.settle()
      slowActors.tick(now)
      clock.tick(log)
      wheel.advance(now, (timed) => timed.onTimer())
    }
    const round = Effect.suspend(() => {
      const before = scheduler.refresh()
      const millis = untilNextRound(before, tickMillis)
      return Effect.flatMap(Effect.sleep(millis), () => {
        const late = scheduler.refresh() - before - millis
        const ticked = Effect.sync(() => tick(late))
        return late > pauseMillis ? Effect.andThen(socketsRead(scheduler), ticked) : ticked
      })
    })
    return Effect.forever(round)
  })

/** Data from a socket wakes an actor, which takes a turn of the scheduler. */
const socketsRead = (scheduler: Scheduler): Effect.Effect<void> =>
  Effect.suspend(() => {
    let { turns } = scheduler
    let quiet = 0
    let rounds = 0
    return Effect.whileLoop({
      while: () => quiet < quietRounds && rounds < mostRounds,
      body: () => Effect.sleep(roundMillis),
      step: () => {
        rounds++
        quiet = scheduler.turns === turns && !scheduler.busy ? quiet + 1 : 0
        turns = scheduler.turns
      }
    })
  })
