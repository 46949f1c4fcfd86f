// The parts of the management API that have to watch the node from its start. All others wait for the first request.
import { clientKeyOf, sessionIdOfClaim } from "../../config/sessionIds.ts"
import { ClientTroubles } from "../clients/ClientTroubles.ts"
import { KnownDevices } from "../clients/KnownDevices.ts"
import { processMetrics } from "../metrics/processMetrics.ts"
import { Curves } from "../overview/Curves.ts"
import { LoadRecorder } from "../overview/LoadRecorder.ts"
import { readFigures } from "../overview/readFigures.ts"
import type { Parts } from "./NodeParts.ts"

type Needs = Parts<
  | "alertKinds"
  | "builtIn"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "httpAddresses"
  | "listeners"
  | "log"
  | "losses"
  | "overload"
  | "scheduler"
  | "services"
  | "sessions"
>

export const makeRecorders = (node: Needs): Recorders => {
  const devices = node.extensions.get(KnownDevices)
  const { log, observers, scheduler } = node.services
  const { authentication, tenants } = node.services
  authentication.guard?.hasComeFrom.set((clientId, address, userName) => {
    const tenant = tenants.keyOf(tenants.claimedBy(userName) ?? "")
    return devices?.hasComeFrom(clientKeyOf(sessionIdOfClaim(clientId, tenant)), address, userName) === true
  })
  const troubles = new ClientTroubles(log.history, node.sessions, devices)
  observers.set(troubles, {
    clientEvent: (clientId, address, info) => {
      troubles.onEvent(clientId, address, info, scheduler.now)
      if (info.event === "refused") devices?.onRefused(clientId, info)
    }
  })
  const startedAt = scheduler.refresh()
  const curves = new Curves(scheduler.clock, log)
  const load = new LoadRecorder(node.services, curves, () => readFigures(node))
  return { startedAt, curves, load, troubles, metrics: processMetrics(node) }
}

interface Recorders {
  readonly startedAt: number
  readonly curves: Curves
  readonly load: LoadRecorder
  readonly troubles: ClientTroubles
  readonly metrics: ReturnType<typeof processMetrics>
}

declare module "./NodeParts.ts" {
  interface NodeParts {
    readonly recorders: Recorders
  }
}
