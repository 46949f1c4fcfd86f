// Gives new settings to the parts of the core that keep a copy of their limits, so that the way of a packet reads a plain
// field. A lower limit removes nothing: it applies to what comes next. Only queues give memory back.
import type { Settings } from "../config/Settings.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import type { PreparedNode } from "../manage/cluster/ClusteredNode.ts"
import { nodeLimitsOf, queueMemory, retainWithin } from "../session/memoryGuard.ts"

export const changeLimits = (
  { ledger, memory, nodeLimits, retainer, router }: ConnectionServices,
  clusteredNode: PreparedNode | undefined,
  settings: Settings
): void => {
  ledger.change(settings)
  Object.assign(nodeLimits, nodeLimitsOf(settings))
  memory.limit = queueMemory(settings)
  retainer.settings = retainWithin(settings)
  router.changeStrategy(settings.shared.strategy)
  clusteredNode?.routes.changeStrategy(settings.shared.strategy)
}
