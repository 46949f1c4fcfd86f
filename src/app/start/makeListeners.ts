// Makes the listeners for a late step of a start. Clients can connect once the broker has opened them.
import { Effect, type Scope } from "effect"
import type { Ban } from "../../access/bans/Ban.ts"
import { onlyBan } from "../../access/bans/BanList.ts"
import { openFileLimit } from "../../base/platform/openFileLimit.ts"
import { Listeners, sameSettings } from "../../broker/listener/Listeners.ts"
import { enabledHttpListeners, httpConnections } from "../../config/httpListeners.ts"
import type { Settings } from "../../config/Settings.ts"
import { type ClusteredNode, isInMinority, isOutOfCluster, leavingReason } from "../../manage/cluster/ClusteredNode.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { lockReason } from "../../store/Losses.ts"
import { ProgramParts } from "../ProgramParts.ts"
import type { CatchUp } from "../settings/CatchUp.ts"
import type { Shutdown } from "../Shutdown.ts"
import type { Core, CoreNeeds } from "./startCore.ts"

const connectionsOverHttp = (settings: Settings): number =>
  settings.node.worker > 1 ? 0 : httpConnections(settings, openFileLimit()) * enabledHttpListeners(settings).length

const listenerOf = ({ listeners }: Settings, name: string) => listeners.find((one) => one.name === name)

export const makeListeners = Effect.fn("makeListeners")(function* (
  { catchUp, clusteredNode, foundation: { onCrash, settings }, store: { losses } }:
    & Pick<CoreNeeds, "foundation" | "store">
    & {
      readonly catchUp: CatchUp
      readonly clusteredNode: ClusteredNode | undefined
    },
  { live, overload, root, services, sessions }: Core,
  shutdown: Shutdown
): Effect.fn.Return<Listeners, never, Scope.Scope> {
  const unavailable = (reason: string): MqttRefusal => ({ reasonCode: ReasonCode.ServerUnavailable, reason })
  const closedBecause = (): MqttRefusal | undefined => {
    if (shutdown.hasBegun) return unavailable("the server is shutting down")
    if (losses.isLocked) return unavailable(lockReason)
    if (clusteredNode === undefined) return undefined
    const wait = clusteredNode.gate.closedBecause ?? catchUp.closedBecause
    if (wait !== undefined) return unavailable(wait)
    if (settings.cluster.minority === "refuse" && isInMinority(clusteredNode)) {
      return unavailable("this node sees no majority of its cluster")
    }
    return isOutOfCluster(clusteredNode) ? { reasonCode: ReasonCode.ServerMoved, reason: leavingReason } : undefined
  }
  const listeners = yield* Listeners.make({
    services,
    sessions,
    root,
    closedBecause,
    overload,
    onCrash,
    transports: (yield* ProgramParts).transports,
    openFileLimit: openFileLimit(),
    filesForHttp: connectionsOverHttp(settings)
  })
  services.bans.onBanned.listen((ban) => disconnectBanned(listeners, ban))
  shutdown.listeners.set(listeners)
  live.afterChange(Effect.fnUntraced(function* ({ failedListeners, former, isReload, next }) {
    for (const name of yield* listeners.apply(live.current)) {
      // A listener that could not open before does not fail a stored change that leaves it alone.
      if (isReload || !sameSettings(listenerOf(former, name), listenerOf(next, name))) failedListeners.push(name)
    }
  }))
  return listeners
})

/** Disconnects the clients that a new ban covers. Clients that it does not cover notice nothing. */
const disconnectBanned = (listeners: Pick<Listeners, "open">, ban: Ban): void => {
  const alone = onlyBan(ban)
  for (const { connections } of listeners.open) {
    for (const connection of connections) {
      if (alone.find(connection.subject, -Infinity) === undefined) continue
      connection.post({ _tag: "Close", reasonCode: ReasonCode.AdministrativeAction, reason: "banned" })
    }
  }
}
