// The last step of a shutdown: waits until the store has committed the last changes of the sessions, for five seconds
// at most.
import { Effect } from "effect"
import { until } from "../../otp/until.ts"
import type { SessionServices } from "../../session/SessionServices.ts"

const lastCommitMillis = 5_000

export const commitLastBatches = (
  { journal, scheduler }: Pick<SessionServices, "journal" | "scheduler">
): Effect.Effect<unknown> =>
  until(() => !scheduler.busy, 0).pipe(
    // The next start would take a step of the system clock since the last commit for downtime.
    Effect.andThen(Effect.sync(() => scheduler.clock.behind > 0 && journal.beat())),
    Effect.andThen(Effect.callback<void>((resume) => journal.whenIdle(() => resume(Effect.void)))),
    Effect.timeoutOption(lastCommitMillis)
  )
