// Lets the handlers of this folder change the cluster, and says how long they wait for it.
import { Effect } from "effect"
import { refuse, type Refused } from "../errors.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

/** The pause between two looks at a change that takes time. */
export const patienceMillis = 50
/** `emqttd ctl` waits at most ten seconds for a response. */
export const longestMillis = 8_000

/** Runs `act` in the turn of the cluster's actor and returns its result. */
export const inClusterTurn = <A>({ cluster }: ClusteredNode, act: () => A): Effect.Effect<A, Refused> =>
  Effect.callback((resume) => {
    if (!cluster.post(() => resume(Effect.succeed(act())))) {
      resume(Effect.fail(refuse("the cluster is not running at present")))
    }
  })
