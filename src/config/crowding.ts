// CPU oversubscription: workers that share a core respond late, and each wake-up finds the caches of the processor
// cold. So they do regular work less often, and wait longer for each other. Plain functions of the settings of one
// worker. All members of a cluster have the same slowdown. So a node with members on other machines is not slowed down.
import { availableParallelism } from "node:os"
import { hasOnlyWorkers } from "./nodeAddresses.ts"
import type { Settings } from "./Settings.ts"

const workersPerStep = 3
/** A node's clock ticks at this interval, in ms. */
export const tickMillis = 100
export const longestTickMillis = 500

/** The factor is 1 with up to five workers for each core, 2 with six, 3 with nine, and so on. */
export const slowdownOf = (settings: Settings, cores = availableParallelism()): number =>
  hasOnlyWorkers(settings) ? Math.max(1, Math.floor(settings.node.workers / cores / workersPerStep)) : 1

export const tickMillisAt = (slowdown: number): number => Math.min(longestTickMillis, tickMillis * slowdown)

/** Without longer time limits, a busy worker would count as lost, and the repair would make all others busy too. */
export const withLongerTimeouts = (settings: Settings): Settings => {
  const slowdown = slowdownOf(settings)
  const { cluster, overload } = settings
  return slowdown === 1 ? settings : {
    ...settings,
    cluster: {
      ...cluster,
      probeIntervalMillis: cluster.probeIntervalMillis * slowdown,
      probeTimeoutMillis: cluster.probeTimeoutMillis * slowdown,
      heartbeatIntervalMillis: cluster.heartbeatIntervalMillis * slowdown,
      connectTimeoutMillis: cluster.connectTimeoutMillis * slowdown,
      claimTimeoutMillis: cluster.claimTimeoutMillis * slowdown
    },
    overload: { ...overload, maxEventLoopLagMillis: overload.maxEventLoopLagMillis * slowdown }
  }
}
