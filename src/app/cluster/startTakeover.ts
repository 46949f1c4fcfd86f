// Starts the parts that let sessions follow their clients between the nodes of a cluster. Their records are read from
// the store before the first link is up.
import { Effect } from "effect"
import { EarlyCopies } from "../../cluster/forward/EarlyCopies.ts"
import type { RetainedReplica } from "../../cluster/replicas/RetainedReplica.ts"
import type { ClusterContext } from "../../cluster/sessions/ClusterContext.ts"
import { Takeover } from "../../cluster/sessions/Takeover.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { HeldLease } from "../../store/shared/HeldLease.ts"
import type { Core } from "../startCore.ts"
import { prepareOwnership } from "./prepareOwnership.ts"
import type { PreparedNode } from "./ClusteredNode.ts"
import { shareQuotas } from "./shareQuotas.ts"
import { ClusterReconciler } from "../../cluster/sessions/reconcile/ClusterReconciler.ts"

/** Called once the store has been read. */
export const startTakeover = Effect.fnUntraced(function* (
  clusteredNode: PreparedNode,
  core: Core,
  lease: HeldLease | undefined,
  retained: RetainedReplica
) {
  const { services, sessions } = core
  const { cluster, links, membership, requests, routes, tokens } = clusteredNode
  const { journal, scheduler, settings } = services
  const { claimTimeoutMillis, discovery, peers, takeoverTimeoutMillis } = settings.cluster
  const now = () => scheduler.now
  const context: ClusterContext = {
    bus: links,
    requests,
    members: membership,
    sessions,
    journal,
    clock: tokens,
    now,
    claimMillis: claimTimeoutMillis,
    moveMillis: takeoverTimeoutMillis,
    slowdown: slowdownOf(settings),
    expectsPeers: () => peers.length > 0 || discovery !== "" || routes.expectsPeers
  }
  const reconciler = services.cluster.reconciler = new ClusterReconciler({
    ...context,
    services,
    hasLease: (name) => lease?.seesRunning(name) === true,
    others: () =>
      [...routes.others(), ...membership.table.members.keys()].filter((name) =>
        name !== membership.self && membership.table.get(name)?.status !== "left"
      ),
    retained: () => retained,
    idOf: (message) => routes.idOf(message),
    post: (task) => takeover.post(task)
  })
  cluster.add(...reconciler.parts)
  membership.listen(reconciler.absences)
  membership.listen(reconciler.awaited)
  membership.isRemembered = (name) => routes.others().has(name) || reconciler.awaited.has(name)
  const owners = lease?.tenure.owners
  shareQuotas(clusteredNode, core)
  const ownership = yield* prepareOwnership({ clusteredNode, core, reconciler, owners, context })
  const takeover: Takeover = new Takeover(
    {
      ...context,
      // The session's subscriptions and waiting messages must reach the other node before anything else is sent.
      flushRoutes: () => {
        routes.routes.flush()
        return routes.routes.ownVersion
      },
      listAgain: (topicFilters) => routes.holders.merged(topicFilters),
      knowsRoutes: (peer, version) => routes.absent.confirmsRoutes(peer, version),
      gaps: routes.gaps,
      backlogs: routes.backlogs,
      reconciler,
      afterMessages: (peer, run) => routes.forwarder.whenSent(peer, run),
      post: (task) => cluster.post(task),
      isFull: () =>
        clusteredNode.lifecycle.state !== "member" || sessions.clientCount >= services.nodeLimits.sessions ||
        (journal.enabled ? journal.failing !== null || journal.isReserveLow : services.memory.isFull)
    },
    ownership.make
  )
  const earlyCopies = new EarlyCopies({
    topics: services.topics,
    now,
    clientsOf: (keys) => routes.gaps.clientsOf(keys),
    renewDedup: (clientId) => sessions.get(clientId)?.move.messages.renewDedup() === true,
    deliver: (message, clientIds, id) => routes.fillGap(message, clientIds, id)
  })
  ownership.start(takeover)
  cluster.add(takeover, earlyCopies)
  services.pendingEnds.peers = (done) => takeover.roundTrip(done)
  return { reconciler, takeover }
})
