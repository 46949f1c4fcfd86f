// The parts of the management API that have to watch the node from its start. All others wait for the first request.
import { ClientEvents } from "../../metrics/ClientEvents.ts"
import { processMetrics } from "../metrics/processMetrics.ts"
import { LoadRecorder } from "../overview/LoadRecorder.ts"
import { LostConnections } from "../overview/LostConnections.ts"
import { oncePerNode } from "./ManagedNode.ts"

/** The broker calls this when it has started. */
export const recordersOf = oncePerNode((node) => {
  const { log, scheduler, settings } = node.services
  const lost = new LostConnections()
  // A history can have only one follower. So traces follow a second history, which keeps no events.
  const traced = new ClientEvents({ ...settings.history, clients: 0 }, scheduler.clock.now)
  log.history.follower = {
    onEvent: (clientId, address, info) => {
      lost.add(clientId, address, info, scheduler.now)
      traced.follower?.onEvent(clientId, address, info)
    }
  }
  const startedAt = scheduler.refresh()
  return { startedAt, load: new LoadRecorder(node.services), lost, traced, metrics: processMetrics(node) }
})
