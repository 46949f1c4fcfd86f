// Starts the actor that publishes the counters of the broker under `$SYS`. In a cluster it also gets the versions and
// descriptions of the other nodes.
import packageJson from "../../../package.json" with { type: "json" }
import { runtimeName } from "../../base/platform/runtimeName.ts"
import type { Gauges } from "../../broker/sys/Report.ts"
import { Sys } from "../../broker/sys/Sys.ts"
import type { SysSettings } from "../../config/Settings.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Core } from "./startCore.ts"

/** The version and the description that clients and other nodes get from this node. */
export const thisNode = {
  version: packageJson.version,
  description: `emqttd, an MQTT broker, on ${runtimeName}`
}

/** The actor starts with the first settings whose `sys.interval` is not 0. */
export const startSystemTopics = (core: Core, clusteredNode: PreparedNode | undefined): Pick<Sys, "bridgeChanged"> => {
  let sys: Sys | undefined
  const change = (settings: SysSettings): void => {
    if (sys !== undefined) sys.change(settings)
    else if (settings.intervalMillis > 0) sys = startActor(core, clusteredNode, settings)
  }
  change(core.services.settings.sys)
  core.live.onChange((settings) => change(settings.sys))
  core.services.log.alerts.announced.listen((row) => sys?.alertChanged(row))
  return { bridgeChanged: (...state) => sys?.bridgeChanged(...state) }
}

const startActor = (
  { root, services, sessions }: Core,
  clusteredNode: PreparedNode | undefined,
  sysSettings: SysSettings
): Sys => {
  const { counters, publish, retainer, router, scheduler, settings, wheel } = services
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
    settings: sysSettings,
    node: name,
    gauges,
    heapBytes: () => process.memoryUsage().heapUsed,
    running,
    clustered: clusteredNode !== undefined
  })
  if (clusteredNode !== undefined) {
    for (const [node, introduction] of clusteredNode.introductions.known) sys.learned(node, introduction)
    clusteredNode.introductions.listen({ onChange: (node, introduction) => sys.learned(node, introduction) })
    clusteredNode.membership.listen({ memberChanged: () => sys.membersChanged() })
  }
  root.startChild({ id: "sys", kind: "worker", restart: "permanent", start: sys })
  return sys
}
