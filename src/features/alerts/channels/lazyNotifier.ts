// Loads the notifier when the settings have a channel, or when another node that has one asks for this node's alerts.
import { Effect } from "effect"
import { type ExtensionHost, LazyExtension } from "../../../manage/feature/Extension.ts"
import { monitorOf } from "../../../manage/health/AlertMonitor.ts"
import { alertRow } from "../../../manage/health/alertRows.ts"
import { type ClusteredNode, isOutOfCluster } from "../../../manage/cluster/ClusteredNode.ts"
import type { ManagedNode } from "../../../manage/server/ManagedNode.ts"
import { channelFamilies } from "./ChannelStatus.ts"
import type { Notifier, StartedNode } from "./Notifier.ts"
import type { Peers } from "./PeerViews.ts"
import type { Shutdown } from "../../../app/Shutdown.ts"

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

export const lazyNotifier = Effect.fnUntraced(function* (host: ExtensionHost) {
  let isAsked = false
  let started: StartedNode | undefined
  let follower: ((node: StartedNode) => void) | undefined
  const whenStarted = (take: (node: StartedNode) => void) => started === undefined ? follower = take : take(started)
  const extension = yield* LazyExtension.make<Notifier>({
    noun: "channel",
    isNeeded: ({ channels }) => channels.length > 0 || isAsked,
    // A channel with an error is an alert.
    isOptional: () => true,
    prepare: Effect.flatMap(
      Effect.promise(() => import("./Notifier.ts")),
      ({ Notifier }) => Notifier.prepare(host, whenStarted)
    ),
    metrics: (notifier) => channelFamilies(notifier.list())
  })

  /** Nothing is sent before this. A recovery broker does not call it. */
  const start = Effect.fnUntraced(function* (node: ManagedNode, shutdown: Shutdown) {
    const { clusteredNode, services: { scheduler } } = node
    started = {
      startedAt: scheduler.clock.now(),
      rowOf: (alert) => alertRow(node, alert),
      afterChecks: monitorOf(node).afterRound,
      peers: clusteredNode && peersOf(clusteredNode)
    }
    follower?.(started)
    shutdown.lastNotifications.set(Effect.suspend(() => extension.current?.stop ?? Effect.void))
    if (clusteredNode === undefined) return
    const { viewRequest } = yield* Effect.promise(() => import("./viewRequest.ts"))
    const run = Effect.runPromiseWith(yield* Effect.context<never>())
    clusteredNode.requests.serve(viewRequest, async (view, { peer }) => {
      isAsked = true
      if (extension.current === undefined && !node.isClosing) await run(extension.renew)
      if (extension.current === undefined) throw new Error("the node stops")
      return extension.current.exchange(peer, view)
    })
  })
  return { extension, start }
})
