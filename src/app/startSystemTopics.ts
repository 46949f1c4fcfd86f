// Starts the actor that publishes the counters of the broker under `$SYS`. In a cluster it also gets the versions and
// descriptions of the other nodes.
import packageJson from "../../package.json" with { type: "json" }
import { runtimeName } from "../platform/runtimeName.ts"
import type { Gauges } from "../sys/Report.ts"
import { Sys } from "../sys/Sys.ts"
import type { ClusteredNode } from "./cluster/ClusteredNode.ts"
import type { Core } from "./startCore.ts"

/** The version and the description that clients and other nodes get from this node. */
export const thisNode = {
  version: packageJson.version,
  description: `emqttd, an MQTT broker, on ${runtimeName}`
}

/** Other nodes introduce themselves on their links, so this comes before the first link. */
export const startSystemTopics = (
  { root, services, sessions }: Core,
  clusteredNode: ClusteredNode | undefined
): Sys | undefined => {
  const { counters, publish, retainer, router, scheduler, settings, wheel } = services
  if (settings.sys.intervalMillis === 0) return undefined
  const { name } = settings.node
  /** Once this node has left its cluster, it is alone. */
  const running = (): ReadonlyArray<string> => {
    const present = clusteredNode?.membership.present
    return present?.includes(name) === true ? present : [name]
  }
  const gauges = (): Gauges => ({
    clients: counters.clients_connected_total - counters.clients_disconnected_total,
    sessions: sessions.clientCount,
    subscriptions: router.clientSubscriptionCount,
    sharedSubscriptions: router.sharedSubscriptionCount,
    routes: router.filterCount + (clusteredNode?.routes.routes.table.size ?? 0),
    retained: retainer.count
  })
  const sys = new Sys({
    ...thisNode,
    scheduler,
    wheel,
    router,
    publish,
    retainer,
    counters,
    settings: settings.sys,
    node: name,
    gauges,
    heapBytes: () => process.memoryUsage().heapUsed,
    running,
    clustered: clusteredNode !== undefined
  })
  if (clusteredNode !== undefined) {
    clusteredNode.introductions.onChange = (node, introduction) => sys.learned(node, introduction)
    clusteredNode.membership.listen({ memberChanged: () => sys.membersChanged() })
  }
  root.startChild({ id: "sys", kind: "worker", restart: "permanent", start: sys })
  return sys
}
