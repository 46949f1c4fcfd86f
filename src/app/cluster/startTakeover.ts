// Starts the parts that let sessions follow their clients between the nodes of a cluster. It also chooses who decides
// which node owns a session: gossip, or the table of owners (cluster/sessions/database/DatabaseOwnership.ts).
import { Effect } from "effect"
import { SetOnce } from "../../base/std/hooks.ts"
import { EarlyCopies } from "../../cluster/forward/EarlyCopies.ts"
import type { RetainedReplica } from "../../cluster/replicas/RetainedReplica.ts"
import type { ClusterContext } from "../../cluster/sessions/ClusterContext.ts"
import { changeOver, DatabaseOwnership, hasChangedOver } from "../../cluster/sessions/database/DatabaseOwnership.ts"
import { GossipOwnership, gossipPolicy } from "../../cluster/sessions/gossip/GossipOwnership.ts"
import { ClusterReconciler } from "../../cluster/sessions/reconcile/ClusterReconciler.ts"
import { Takeover, type TakeoverOptions } from "../../cluster/sessions/Takeover.ts"
import { slowdownOf } from "../../config/crowding.ts"
import { refuseAfterOf } from "../../config/sections/store.ts"
import { isInMinority, type PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Engine } from "../../store/Engine.ts"
import { type HeldLease, leaseOf } from "../../store/shared/HeldLease.ts"
import { Stage } from "../../store/shared/OwnerTable.ts"
import type { Core } from "../start/startCore.ts"
import { secondMark } from "../upgrade/formerRelease.ts"
import { shareQuotas } from "./shareQuotas.ts"

/** Called once the store has been read. */
export const startTakeover = Effect.fnUntraced(function* (
  clusteredNode: PreparedNode,
  core: Core,
  engine: Engine | undefined,
  retained: RetainedReplica
) {
  const { services, sessions } = core
  const { cluster, membership, routes } = clusteredNode
  const lease = leaseOf(engine)
  const context = makeContext(clusteredNode, core)
  services.cluster.secondMark = secondMark(clusteredNode)
  const started = new SetOnce<Takeover>()
  const reconciler = services.cluster.reconciler = new ClusterReconciler({
    ...context,
    services,
    runsHere: (name) => clusteredNode.lifecycle.recoveries.has(name),
    mayHaveLease: (name) => lease?.mayRun(name) === true,
    others: () =>
      [...routes.others(), ...membership.table.members.keys()].filter((name) =>
        name !== membership.self && membership.table.get(name)?.status !== "left"
      ),
    retained,
    policy: () => started.value?.ownership.policy ?? gossipPolicy,
    failingStores: routes.parts.stores.down,
    idOf: (message) => routes.idOf(message),
    post: (task) => takeover.post(task)
  })
  cluster.add(...reconciler.parts)
  membership.listen(reconciler.absences)
  membership.listen(reconciler.awaited)
  const owners = lease?.tenure.owners
  shareQuotas(clusteredNode, core)
  const needs = { clusteredNode, core, reconciler, context, engine }
  const stages = owners === undefined ? new Map<string, Stage>() : yield* owners.reach(Stage.Registered)
  const takeover: Takeover = new Takeover(
    takeoverOptions(needs),
    // With a table of owners, a node still begins with gossip, unless its cluster has gone over to the table before.
    (made) => lease && hasChangedOver(stages) ? makeDatabase(needs, made, lease) : makeGossip(needs, made)
  )
  started.set(takeover)
  const earlyCopies = new EarlyCopies({
    topics: services.topics,
    now: context.now,
    clientsOf: (keys) => routes.parts.gaps.clientsOf(keys),
    renewDedup: (clientId) => sessions.get(clientId)?.move.messages.renewDedup() === true,
    deliver: (message, clientIds, id) => routes.fillGap(message, clientIds, id)
  })
  reconciler.subscribed.listen((clientId) => takeover.ownership.subscribed?.(clientId))
  routes.parts.replaced.knowsSessionOn.set((name) => takeover.ownership.knowsSessionOn?.(name) === true)
  routes.parts.replaced.onCertain.listen((name) => takeover.ownership.storeReplaced?.(name))
  membership.listen({ memberChanged: (name, status) => takeover.ownership.memberChanged?.(name, status) })
  sessions.cluster.set(takeover)
  if (lease !== undefined) startDatabase(needs, takeover, lease, stages)
  cluster.add(takeover, earlyCopies)
  services.pendingEnds.peers.set((done) => takeover.roundTrip(done))
  return { reconciler, takeover }
})

const makeContext = (
  { links, membership, requests, routes, tokens }: PreparedNode,
  { services, sessions }: Core
): ClusterContext => {
  const { journal, scheduler, settings } = services
  const { claimTimeoutMillis, discovery, peers, takeoverTimeoutMillis } = settings.cluster
  return {
    bus: links,
    requests,
    members: membership,
    machines: membership.machines,
    sessions,
    journal,
    clock: tokens,
    now: () => scheduler.now,
    claimMillis: claimTimeoutMillis,
    moveMillis: takeoverTimeoutMillis,
    slowdown: slowdownOf(settings),
    expectsPeers: () => peers.length > 0 || discovery !== "" || routes.members.expectsPeers
  }
}

interface OwnershipNeeds {
  readonly clusteredNode: PreparedNode
  readonly core: Core
  readonly reconciler: ClusterReconciler
  readonly context: ClusterContext
  readonly engine: Engine | undefined
}

const takeoverOptions = ({ clusteredNode, context, core, reconciler }: OwnershipNeeds): TakeoverOptions => {
  const { cluster, routes } = clusteredNode
  const { services, sessions } = core
  const { journal } = services
  return {
    ...context,
    // The session's subscriptions and waiting messages must reach the other node before anything else is sent.
    flushRoutes: () => {
      routes.routes.flush()
      return routes.routes.ownVersion
    },
    listAgain: (topicFilters) => routes.parts.holders.merged(topicFilters),
    knowsRoutes: (peer, version) => routes.parts.absent.confirmsRoutes(peer, version),
    parts: cluster.parts,
    gaps: routes.parts.gaps,
    backlogs: routes.parts.backlogs,
    reconciler,
    afterMessages: (peer, run) => routes.forwarder.whenSent(peer, run),
    post: (task) => cluster.post(task),
    isFull: () =>
      clusteredNode.lifecycle.state !== "member" ||
      // The default limit only keeps new sessions out. Those of a node that leaves or has died must find a place.
      sessions.clientCount >= (services.settings.session.maxSessions || Infinity) ||
      (journal.enabled ? !journal.admission.takesReserveWrites : services.memory.isFull)
  }
}

/** After its first link, a node knows all members within this time, in ms. */
const meetingMillis = 500

const sharedOptions = ({ context, core, reconciler }: OwnershipNeeds) => ({
  ...context,
  reconciler,
  counts: core.services.counters
})

const makeGossip = (needs: OwnershipNeeds, takeover: Takeover): GossipOwnership => {
  const { observers, presence, tenants } = needs.core.services
  return new GossipOwnership(takeover, {
    ...sharedOptions(needs),
    gaps: needs.clusteredNode.routes.parts.gaps,
    reportsEnds: () => (presence !== null && (presence.isWanted || tenants.size > 0)) || observers.disconnected !== null
  })
}

const makeDatabase = (needs: OwnershipNeeds, takeover: Takeover, lease: HeldLease): DatabaseOwnership =>
  new DatabaseOwnership(takeover, {
    ...sharedOptions(needs),
    table: lease.tenure.owners,
    lease,
    hasAsynchronousStandby: () => needs.engine?.standby === "asynchronous",
    databaseMillis: refuseAfterOf(needs.core.services.settings.store),
    isAmongOthers: () => !isInMinority(needs.clusteredNode) && needs.clusteredNode.lifecycle.recoveries.size === 0,
    onFailure: (failure) => {
      const { log } = needs.core.services
      if (failure === undefined) return log.info("cluster: the table of owners responds again", {})
      log.warning(
        "cluster: the table of owners does not respond, durable clients wait",
        { reason: failure.message },
        // A lasting outage raises store_failing or clients_locked_out, which end with it.
        raisedBeside
      )
    }
  })

const startDatabase = (
  needs: OwnershipNeeds,
  takeover: Takeover,
  lease: HeldLease,
  stages: ReadonlyMap<string, Stage>
): void => {
  const { clusteredNode: { cluster, links }, core: { root, services: { log } } } = needs
  const { ownership } = takeover
  const database = ownership instanceof DatabaseOwnership ? ownership : makeDatabase(needs, takeover, lease)
  if (database !== ownership) cluster.add(database)
  const changing = changeOver({
    ...needs.context,
    table: lease.tenure.owners,
    database,
    takeover,
    log,
    others: knownOthers(needs),
    isOutside: (name) => (links.databaseOf(name) ?? links.identity.database) !== links.identity.database,
    mayRefuse: (name) =>
      needs.clusteredNode.guard?.isOutsider === true && name !== links.self.name && !links.peers.has(name),
    endGossip: () => {
      if (takeover.ownership === database) return
      cluster.parts.remove(database)
      takeover.use(() => database)
    }
  }, stages)
  root.startChild({ id: "session owners", kind: "worker", restart: "permanent", start: database.batches.run })
  root.startChild({ id: "session owners start", kind: "worker", restart: "transient", start: changing })
}

/** The function returns undefined while the node may not know all members yet. */
const knownOthers = ({ clusteredNode: { links }, context: { expectsPeers }, core, reconciler }: OwnershipNeeds) => {
  let linkedAt = Infinity
  return (): ReadonlyArray<string> | undefined => {
    const now = core.services.scheduler.refresh()
    if (links.peers.size > 0) linkedAt = Math.min(linkedAt, now)
    const names = [...links.peers.keys(), ...reconciler.absences.absent]
    const knowsAll = links.peers.size > 0 ? now - linkedAt >= meetingMillis : names.length > 0 || !expectsPeers()
    return knowsAll ? names : undefined
  }
}
