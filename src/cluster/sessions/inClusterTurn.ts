// Lets an Effect run plain code in a turn of the cluster, even if its mailbox is full now.
import { Effect } from "effect"
import type { Takeover } from "./Takeover.ts"

export const inClusterTurn = <A>(takeover: Takeover, run: () => A): Effect.Effect<A> =>
  Effect.callback((resume) => takeover.post(() => resume(Effect.succeed(run()))))
