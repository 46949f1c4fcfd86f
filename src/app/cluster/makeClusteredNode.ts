// Makes a node that can join its cluster. It starts the parts that move sessions and copy state between the nodes, and
// reads their records from the store. The first link comes up only in `connect`.
import { Effect, Fiber, type Scope } from "effect"
import { nextBeat } from "../../base/otp/beats.ts"
import type { TreeNode } from "../../base/otp/Supervisor.ts"
import type { Timed } from "../../base/otp/TimerWheel.ts"
import { untilNone } from "../../base/otp/until.ts"
import { markManagementPort } from "../../base/platform/outbound/addressGuard.ts"
import { tcp } from "../../base/platform/runtimeTcp.ts"
import { hostPort, unixPath } from "../../base/platform/Tcp.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import { ClusterFailed } from "../../cluster/ClusterFailed.ts"
import { ackKind, DelayedHandOver, intentKind } from "../../cluster/DelayedHandOver.ts"
import { discovering } from "../../cluster/discovery.ts"
import type { Links } from "../../cluster/links/Links.ts"
import { RouteBarrier } from "../../cluster/routes/RouteBarrier.ts"
import { clusterAdvertises, clusterListensOn } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import { withClusterSocket } from "../../config/workerSettings.ts"
import { type Adopter, adoptionKind } from "../../manage/cluster/Adoption.ts"
import {
  AdoptsStores,
  type ClusteredNode,
  type PreparedNode,
  RecoveryDetails,
  RecoveryHost,
  type RestoredNode
} from "../../manage/cluster/ClusteredNode.ts"
import type { Extensions } from "../../manage/feature/Extensions.ts"
import type { HostProgram } from "../../manage/feature/HostProgram.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import type { HandOver, Receivers } from "../../store/StoredState.ts"
import type { Core } from "../start/startCore.ts"
import type { DurableStore } from "../store/openStore.ts"
import { obeyGate } from "./adoption/obeyGate.ts"
import { StoreGate } from "./adoption/StoreGate.ts"
import { Leaving, type StartedBroker } from "./handOver/Leaving.ts"
import { queueHandOvers } from "./handOver/queueHandOvers.ts"
import { replicaHandOvers } from "./handOver/replicaHandOvers.ts"
import { expectMembers, expectMembersOfPeers, outboxState, watchLateSubscribers } from "./makeClusterRoutes.ts"
import { serveWorkers } from "./meetWorkers.ts"
import { outboxDisk } from "./outboxDisk.ts"
import { prepareStop } from "./prepareStop.ts"
import { rememberMembers } from "./rememberMembers.ts"
import { shareStreams } from "./shareStreams.ts"
import { makeReplicas, type ReplicatedParts, startReplication } from "./startReplication.ts"
import { startStoreReplicas } from "./startStoreReplicas.ts"
import { startTakeover } from "./startTakeover.ts"

interface NodeNeeds {
  readonly store: DurableStore
  readonly replicated: ReplicatedParts
  readonly extensions: Extensions
  readonly program: HostProgram
  readonly started: StartedBroker
}

/** A tick visits every part of the cluster and every peer. So a large cluster has fewer ticks. */
const tickMillisFor = (peers: number): number => peers < 16 ? 100 : 200

/** Call this after the recovery, so that other nodes find the sessions of this one. */
export const makeClusteredNode = Effect.fnUntraced(function* (
  prepared: PreparedNode,
  core: Core,
  { extensions, program, replicated, started, store }: NodeNeeds
): Effect.fn.Return<ClusteredNode, StoreFailure, Scope.Scope> {
  const { lifecycle, links, membership, routes } = prepared
  const { services, sessions } = core
  const lease = leaseOf(store.engine)
  const replicas = makeReplicas(prepared, services, replicated, sessions.bridges)
  const moves = yield* startTakeover(prepared, core, store.engine, replicas.retained)
  const storeReplicas = yield* startStoreReplicas(prepared, core, store, program.isRegrouping === true)
  const node: RestoredNode = { ...prepared, ...replicas, ...moves, storeReplicas }
  const streams = yield* shareStreams(node, services, store)
  yield* startReplication(node, services, store)
  const delayed = yield* startDelayedHandOver(node, services, store.engine)
  const { handOverOfRecords, retained, ...records } = replicaHandOvers(node, services, started)
  // Each kind can add to the later ones: a will goes into queues, is retained, and becomes history.
  const handOvers = { ...records, delayed, ...queueHandOvers(node, core, started), retained, streams }
  const leaving = new Leaving(node, { services, extensions, handOvers, started })
  if (lease !== undefined) expectMembers(prepared, Array.from(lease.watch.members, ({ name }) => name), services.log)
  // The record that names a worker with durable sessions may not have reached the disk before a crash.
  else for (const name of membership.machines.workers) routes.members.expect(name)
  serveWorkers(node)
  const routeBarrier = startRouteBarrier(node, services)
  if (store.engine !== undefined) {
    routes.forwarder.disk.set(yield* outboxDisk(store.engine, store.losses, node, services))
  }
  const outboxes = outboxState(store, prepared)
  yield* outboxes.restore
  if ((yield* RecoveryDetails) === undefined) yield* rememberMembers(prepared, services, store)
  const late = yield* watchLateSubscribers(prepared, services, store)
  // On a new link, this question follows the one for the absent members.
  if (lease === undefined) expectMembersOfPeers(prepared, late)
  if (routes.members.expectsPeers) prepared.merge.begin(services.publish.hooks)
  core.live.beforeChange(({ isReload, next, refuse }) =>
    isReload
      ? Effect.catch(node.reload(next.cluster), ({ message }) => refuse("cluster secret and certificates", [message]))
      : Effect.void
  )
  core.live.onChange((settings) => {
    routes.changeStrategy(settings.shared.strategy)
    node.shareSettings(settings)
  })
  return {
    ...node,
    get state() {
      return lifecycle.state
    },
    ...yield* startGate(node, services, { program, replicated, store }),
    outboxes,
    routeBarrier,
    leaving,
    handOverOfRecords,
    connect: connect(node, core),
    join: (address) => {
      if (lifecycle.state === "left") {
        leaving.resume()
        links.open()
        membership.rejoin()
        services.log.info("cluster: joined again", {})
      }
      return links.dialer.callNow(address, services.scheduler.now)
    },
    leave: (notTo, options) => leaving.leave({ ...options, notTo }),
    prepareStop: () => prepareStop(node, sessions)
  }
})

const startRouteBarrier = ({ cluster, links, requests, routes }: RestoredNode, { scheduler }: ConnectionServices) => {
  const post = (task: () => void) => cluster.post(task)
  const barrier = new RouteBarrier({ bus: links, routes: routes.routes, requests, post, now: () => scheduler.now })
  cluster.add(barrier)
  routes.barrier.set(barrier)
  return barrier
}

const startGate = Effect.fnUntraced(function* (
  node: RestoredNode,
  { counters, log, scheduler, settings }: ConnectionServices,
  { program, replicated: { records }, store: { replication } }: Pick<NodeNeeds, "program" | "replicated" | "store">
) {
  const [adoptions, host] = [records.of(adoptionKind), yield* RecoveryHost]
  const adopts = host === undefined && (yield* AdoptsStores)
  const gate = new StoreGate(node, { adoptions, adopts, counters, host, log, replication, now: () => scheduler.now })
  node.links.gate.set(gate)
  node.cluster.add(gate)
  const obeying = yield* Effect.forkScoped(obeyGate(gate, settings.node.dataDir, log, program))
  return { adopter: adopts ? new SetOnce<Adopter>() : undefined, gate, whenExpelled: Fiber.join(obeying) }
})

const listen = Effect.fnUntraced(function* ({ links, transport }: PreparedNode, { services: { settings } }: Core) {
  const { host, port } = clusterListensOn(withClusterSocket(settings))
  const carrier = unixPath(host) === undefined ? transport.tcp : tcp
  const listener = yield* carrier.listen({ address: host, port, backlog: 511, unixMode: 0o600 }, links.handlers).pipe(
    Effect.mapError(({ message }) => new ClusterFailed({ message: `cluster.listen: ${message}`, exitCode: 69 }))
  )
  yield* markManagementPort(listener.port)
  const advertised = clusterAdvertises(withClusterSocket(settings), listener.port)
  return { address: hostPort(host, listener.port), advertised: hostPort(advertised.host, advertised.port) }
})

/** A recovery broker shares the port of its host, which every firewall between the nodes lets through. */
const listenAsGuest = ({ links }: PreparedNode, { links: { guests }, membership }: ClusteredNode) => {
  const advertised = membership.table.get(membership.self)?.address ?? ""
  return Effect.acquireRelease(
    Effect.sync(() => guests.set(links.self.name, links)),
    () => Effect.sync(() => guests.delete(links.self.name))
  ).pipe(Effect.as({ address: advertised, advertised }))
}

const connect = Effect.fnUntraced(function* (node: PreparedNode, core: Core) {
  const { cluster, links, membership } = node
  const { root, services: { log, scheduler, settings, wheel } } = core
  const host = yield* RecoveryHost
  const addresses = yield* host === undefined ? listen(node, core) : listenAsGuest(node, host)
  membership.announce(addresses.advertised)
  const peers = settings.cluster.peers.map(nodeAddressOf).filter((address) => address !== undefined)
  links.dialer.add(peers, scheduler.now)
  const timer: Timed = {
    onTimer: () => {
      wheel.schedule(nextBeat(scheduler.now, tickMillisFor(links.peers.size)), timer)
      cluster.onTimer()
    }
  }
  timer.onTimer()
  const { discovery, discoveryIntervalMillis } = settings.cluster
  if (discovery !== "") {
    const start = discovering(discovery, discoveryIntervalMillis, log, ({ added, gone }) => {
      links.dialer.add(added, scheduler.refresh())
      links.dialer.remove(gone)
    })
    root.startChild({ id: "cluster discovery", kind: "worker", restart: "permanent", start })
  }
  root.startChild({
    id: "cluster",
    kind: "worker",
    restart: "permanent",
    start: cluster,
    inspect: (limit) => linksAsTree(links, limit)
  })
  log.info("cluster: listening", { node: settings.node.name, cluster: settings.cluster.name, ...addresses })
})

const linksAsTree = (links: Links, limit: number): Pick<TreeNode, "children" | "omitted"> => {
  const children = [...links.peers.keys()].slice(0, limit).map((name): TreeNode => ({
    name: `link to ${name}`,
    kind: "worker",
    restart: "temporary",
    status: "running",
    restarts: 0,
    children: []
  }))
  return links.peers.size > children.length ? { children, omitted: links.peers.size - children.length } : { children }
}

/**
 * Adds the part of the cluster that moves delayed messages, and returns their hand-over. Call this after the recovery,
 * and before the first link is up.
 */
const startDelayedHandOver = Effect.fnUntraced(function* (
  node: PreparedNode,
  services: ConnectionServices,
  engine: Engine | undefined
) {
  const { cluster, links } = node
  const { delayed, scheduler, settings } = services
  const part = new DelayedHandOver({
    ...services,
    bus: links,
    members: node.membership,
    requests: node.requests,
    now: () => scheduler.now,
    post: (task) => cluster.post(task),
    isMember: () => node.lifecycle.state === "member"
  })
  if (engine !== undefined) {
    yield* eachRecord(engine, intentKind, ({ key, value }) => part.restoreIntent(key, value))
    yield* eachRecord(engine, ackKind, ({ key, value }) => part.restoreAck(key, value))
  }
  cluster.add(part)

  return {
    held: () => delayed.size,
    move: Effect.fnUntraced(function* (receivers: Receivers) {
      part.candidates = receivers
      yield* untilNone(
        () => receivers().length === 0 ? 0 : delayed.size,
        settings.cluster.takeoverTimeoutMillis,
        () => node.requests.isAnyBehind()
      )
      // An acknowledgement must not be known elsewhere while a crash of this node could still lose its messages.
      if (delayed.size === 0) yield* Effect.promise(() => part.passAcks(receivers()))
    }, Effect.ensuring(Effect.sync(() => part.candidates = undefined)))
  } satisfies HandOver
})
