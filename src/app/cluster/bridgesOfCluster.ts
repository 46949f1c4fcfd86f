// The bridges of a node in a cluster: which node runs them, and how another node takes them over when this one stops or
// leaves.
import { Effect } from "effect"
import { until } from "../../base/otp/until.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { maxBridgeConnections } from "../../config/sessionIds.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Placement } from "../../manage/cluster/Placement.ts"

type BridgingNode = Pick<PreparedNode, "bridges" | "cluster" | "membership">

/**
 * Returns a placement for each extension. The node offers the names of all together, so they must differ. A recovery
 * broker runs no bridges. It would compete with living members for the sessions that it must give them.
 */
export const placementInCluster = ({ bridges, cluster, membership }: BridgingNode, runsBridges: boolean) => {
  const byExtension = new Map<string, ReadonlyArray<string>>()
  return (extension: string): Placement => ({
    nodeOf: (bridge) => bridges.nodeOf(bridge),
    runsHere: (bridge) => bridges.nodeOf(bridge) === membership.self,
    follow: (changed) => bridges.listen(changed),
    offer: (names) =>
      Effect.callback<void>((resume) => {
        const offered = runsBridges ? [...byExtension.set(extension, names).values()].flat() : []
        if (!cluster.post(() => bridges.offer(offered, () => resume(Effect.void)))) resume(Effect.void)
      })
  })
}

/**
 * Other nodes take over the bridges of this one at once, with their sessions. The effect waits until the sessions have
 * gone, for `maxMillis` at most.
 */
export const handOverBridges = (
  { bridges, cluster }: BridgingNode,
  sessions: Pick<Sessions, "bridges" | "departingCount" | "get">,
  maxMillis: number
): Effect.Effect<void> => {
  let taken: ReadonlyArray<string> | undefined
  cluster.post(() => (taken = bridges.withdraw()))
  const isGone = (bridge: string) => {
    for (let index = 0; index < maxBridgeConnections; index++) {
      if (sessions.get(sessions.bridges.sessionIdOf(bridge, index)) !== undefined) return false
    }
    return true
  }
  const isDone = () =>
    taken !== undefined && taken.every(isGone) && (taken.length === 0 || sessions.departingCount === 0)
  return Effect.asVoid(Effect.timeoutOption(until(isDone), maxMillis))
}
