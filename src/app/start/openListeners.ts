// The last steps of a start: lets clients in, begins to look for alerts, and opens the management.
import { Effect, Scope } from "effect"
import { DelayedPublisher } from "../../broker/publish/delayed/DelayedPublisher.ts"
import { isOutOfCluster, leavingReason } from "../../manage/cluster/ClusteredNode.ts"
import { alertChecks } from "../../manage/health/alertChecks.ts"
import { announceAlerts } from "../../manage/health/announceAlerts.ts"
import { startPurge } from "../../manage/removal/purge.ts"
import { startAdmin } from "../../manage/server/socket.ts"
import { lockReason } from "../../store/Losses.ts"
import { meetPeers } from "../cluster/meetPeers.ts"
import { meetWorkers } from "../cluster/meetWorkers.ts"
import { lazySite } from "../http/HttpListeners.ts"
import type { Shutdown } from "../Shutdown.ts"
import type { Joined } from "./joinCluster.ts"
import type { RunningNode } from "./makeRunningNode.ts"
import type { Core } from "./startCore.ts"

/** A member first gets the routes of its peers, and their later settings and users. */
export const openListeners = Effect.fnUntraced(function* (joined: Joined, broker: RunningNode) {
  const { core, foundation: { log, settings }, isRecovery, node: { catchUp }, shutdown, store } = joined
  const { clusteredNode, recorders: { curves } } = broker
  clusteredNode?.serveApi(
    clusteredNode.former.serve(broker.settingsPeers.serve(broker.api.handler), broker.nodeSettings.revisions)
  )
  // A recovery broker must not go on with the curves of the dead node.
  if (store.engine !== undefined && !isRecovery) yield* curves.restore(store.engine, store.journal)
  shutdown.onBegin.listen(() => clusteredNode?.state !== "left" && curves.save())
  if (clusteredNode !== undefined) {
    yield* meetWorkers(clusteredNode, settings)
    // A recovery broker has no listeners.
    if (!isRecovery) yield* meetPeers(clusteredNode, settings, log)
  }
  yield* catchUp.run(broker)
  yield* startPurge(broker)
  yield* broker.listeners.startAll
  store.losses.whenUnlocked(() => startDelayedPublisher(core, broker, shutdown))
  yield* broker.nodeSettings.follow
})

/** Starts to publish the delayed messages. The extensions that messages pass have to run by now. */
const startDelayedPublisher = (
  { root, services }: Core,
  { builtIn, clusteredNode }: RunningNode,
  shutdown: Shutdown
): void => {
  const start = new DelayedPublisher({
    ...services,
    builtIn,
    publish: services.rewriter.direct,
    isClosed: () => shutdown.hasBegun || clusteredNode?.state === "left"
  })
  root.startChild({ id: "delayed messages", kind: "worker", restart: "permanent", start })
}

export const startMonitor = (broker: RunningNode): Effect.Effect<void, never, Scope.Scope> => {
  broker.monitor.afterRound.listen(announceAlerts(broker))
  broker.monitor.afterRound.listen(() => broker.extensions.hooks.forEach((hooks) => hooks.afterChecks?.()))
  broker.monitor.add(broker, alertChecks())
  return broker.monitor.start()
}

export const openManagement = Effect.fnUntraced(function* (joined: Joined, broker: RunningNode) {
  const { adminSocket, core, health, http, shutdown } = joined
  if (adminSocket !== undefined) yield* startAdmin(core.root, adminSocket, broker)
  if (http !== undefined) yield* http.serve(lazySite(broker))
  health.closedBecause.set(() => closedBecause(broker, shutdown))
  health.watchCertificates(broker.extensions)
  health.finished("listeners")
})

/** Why a balancer should send no clients to this node, or undefined. */
const closedBecause = (broker: RunningNode, shutdown: Shutdown): string | undefined => {
  if (shutdown.isAnnounced) return "the broker shuts down"
  if (broker.losses.isLocked) return lockReason
  const wait = broker.clusteredNode?.gate.closedBecause ?? broker.catchUp.closedBecause
  if (wait !== undefined) return wait
  if (isOutOfCluster(broker.clusteredNode)) return leavingReason
  if (broker.addresses.length === 0) return "no MQTT listener is open"
  const { worker } = broker.services.settings.node
  return worker > 0 && !broker.program.hasAllWorkers() ? "other workers of this node have not started yet" : undefined
}
