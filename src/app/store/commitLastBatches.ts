// The last step of a shutdown: waits until the store has committed the last changes of the sessions, for five seconds
// at most.
import { Effect } from "effect"
import type { SessionServices } from "../../session/SessionServices.ts"

const longestMillis = 5_000

export const commitLastBatches = (
  { journal, scheduler }: Pick<SessionServices, "journal" | "scheduler">
): Effect.Effect<unknown> =>
  Effect.whileLoop({ while: () => scheduler.busy, body: () => Effect.sleep(0), step: () => {} }).pipe(
    // The next start would take a step of the system clock since the last commit for downtime.
    Effect.andThen(Effect.sync(() => scheduler.clock.behind > 0 && journal.beat())),
    Effect.andThen(Effect.callback<void>((resume) => journal.whenIdle(() => resume(Effect.void)))),
    Effect.timeoutOption(longestMillis)
  )
