// Makes the limits for addresses that came over the network, from `[outbound]` and the node's own ports. Pure.
import type { DialLimits } from "../../base/platform/outbound/addressGuard.ts"
import { enabledHttpListeners } from "../httpListeners.ts"
import { clusterListensOn } from "../nodeAddresses.ts"
import { isClustered, nodeAddressOf } from "../sections/cluster.ts"
import type { Settings } from "../Settings.ts"

/** In the settings of a worker, the other workers are among the peers. */
export const dialLimitsOf = (settings: Settings): DialLimits => {
  const { cluster, outbound } = settings
  const nodes = isClustered(cluster)
    ? [clusterListensOn(cluster), ...cluster.peers.flatMap((peer) => nodeAddressOf(peer) ?? [])]
    : []
  const web = enabledHttpListeners(settings).filter(({ address }) => !address.startsWith("unix:"))
  return { ...outbound, ownPorts: [...web, ...nodes].map(({ port }) => port) }
}

/**
 * The limits for `ctl bridges start NODE TOPIC` and `ctl cluster join`. Scripts use them for a broker at the other end of
 * a cable, which has a link-local address.
 */
export const brokerLimitsOf = (settings: Settings): DialLimits => ({
  ...dialLimitsOf(settings),
  allowsNeighbours: true
})
