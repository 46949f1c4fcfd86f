// Runs the notifier of a node. It sends nothing before the node is ready.
import { Effect, Layer } from "effect"
import { type ClusteredNode, isOutOfCluster } from "../../../manage/cluster/ClusteredNode.ts"
import { addHooks, type ExtensionFailed } from "../../../manage/feature/Extension.ts"
import { parts } from "../../../manage/feature/parts.ts"
import { alertRow } from "../../../manage/health/alertRows.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { channelFamilies } from "./ChannelStatus.ts"
import { Notifier } from "./Notifier.ts"
import { NotifierService } from "./NotifierService.ts"
import type { Peers } from "./PeerViews.ts"
import { unknownKinds } from "./unknownKinds.ts"

const peersOf = (clusteredNode: ClusteredNode): Peers => {
  const { links, membership, requests, routes } = clusteredNode
  return {
    requests,
    links: links.peers,
    isMember: (node) =>
      node !== membership.self && (membership.status(node) !== undefined || routes.others().has(node)),
    isOut: () => isOutOfCluster(clusteredNode)
  }
}

export const layer = Layer.effect(NotifierService)(Effect.gen(function* () {
  const node = yield* parts(
    "builtIn",
    "clusteredNode",
    "counters",
    "currentSettings",
    "engine",
    "journal",
    "log",
    "monitor",
    "publish",
    "scheduler",
    "supervise"
  )
  const { clusteredNode, log } = node
  const notifier = yield* Notifier.prepare(node)
  const supervisor = yield* node.supervise("notifications")
  const report = ({ errors }: ExtensionFailed) =>
    Effect.sync(() => errors.forEach((fault) => log.error("channel not loaded", { fault }, upkeepFailed)))
  yield* addHooks({
    // A channel with an error does not end the start. It is an alert.
    apply: (settings, change) =>
      change === undefined ? Effect.catch(notifier.apply(settings), report) : notifier.apply(settings),
    // The channel would never hear of the kind that was meant.
    notInForce: unknownKinds,
    onReady: (startedAt) =>
      Effect.sync(() =>
        notifier.start(supervisor, {
          startedAt,
          rowOf: (alert) => alertRow(node, alert),
          afterChecks: node.monitor.afterRound,
          peers: clusteredNode && peersOf(clusteredNode)
        })
      ),
    metrics: () => channelFamilies(notifier.list()),
    beforeStop: notifier.stop
  })
  return notifier
}))
