// Joins the node to its cluster. It starts the parts that move sessions and copy state between the nodes. Then it
// listens for other nodes and connects to them. The records of these parts are read from the store before the first
// link is up.
import { Effect, type Scope } from "effect"
import { discovering } from "../../cluster/discovery.ts"
import type { Links } from "../../cluster/links/Links.ts"
import { clusterAdvertises, clusterListensOn } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import { nextBeat } from "../../otp/beats.ts"
import type { TreeNode } from "../../otp/ChildSpec.ts"
import type { Timed } from "../../otp/TimerWheel.ts"
import { markManagementPort } from "../../platform/limitedTo.ts"
import { tcp } from "../../platform/runtimeTcp.ts"
import { hostPort, unixPath } from "../../platform/Tcp.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import type { RecordSource, StoredState } from "../../store/StoredState.ts"
import type { Core } from "../startCore.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"
import { ClusterFailed } from "./ClusterFailed.ts"
import { queueHandOvers } from "./handOver/queueHandOvers.ts"
import { replicaHandOvers } from "./handOver/replicaHandOvers.ts"
import { outboxState, sessionKnowledge } from "./makeClusterRoutes.ts"
import { warnOfProtocol1 } from "./makeClusteredNode.ts"
import { shareStreams } from "./shareStreams.ts"
import { startDelayedHandOver } from "./startDelayedHandOver.ts"
import { type ReplicatedParts, startReplication } from "./startReplication.ts"
import { startTakeover } from "./startTakeover.ts"

/** A tick visits every part of the cluster and every peer. So a large cluster has fewer ticks. */
const tickMillisFor = (peers: number): number => peers < 16 ? 100 : 200

/** When the scope ends, the node stops listening and connecting. */
export const joinCluster = Effect.fn("joinCluster")(function* (
  clusteredNode: ClusteredNode,
  core: Core,
  builtIn: ReplicatedParts,
  store: RecordSource
): Effect.fn.Return<StoredState, ClusterFailed | StoreFailure, Scope.Scope> {
  const { cluster, links, membership, routes, transport } = clusteredNode
  const { engine } = store
  const { root, services, sessions } = core
  const { log, scheduler, settings, wheel } = services
  yield* startTakeover(clusteredNode, core, leaseOf(engine))
  const streams = yield* shareStreams(clusteredNode, services, store)
  routes.sessions = sessionKnowledge(core)
  yield* startReplication(clusteredNode, services, builtIn, sessions.bridges, store)
  const delayed = yield* startDelayedHandOver(clusteredNode, services, engine)
  const { retained, ...records } = replicaHandOvers(clusteredNode, services)
  // Each kind can add to the later ones: a will goes into queues, is retained, and becomes history.
  clusteredNode.leaving.handOvers = { ...records, delayed, ...queueHandOvers(clusteredNode, core), retained, streams }
  // A new node has to keep messages for a member that is down, although it has never seen its subscriptions.
  for (const { name } of leaseOf(engine)?.watch.members ?? []) if (name !== membership.self) routes.expect(name)
  const outboxes = outboxState(store, routes)
  yield* outboxes.restore
  warnOfProtocol1(settings.cluster, log)
  const { host, port } = clusterListensOn(settings.cluster)
  const carrier = unixPath(host) === undefined ? transport.tcp : tcp
  const listener = yield* carrier.listen({ address: host, port, backlog: 511, unixMode: 0o600 }, links.handlers).pipe(
    Effect.mapError(({ message }) => new ClusterFailed({ message: `cluster.listen: ${message}`, exitCode: 69 }))
  )
  yield* markManagementPort(listener.port)
  const advertised = clusterAdvertises(settings.cluster, listener.port)
  membership.announce(hostPort(advertised.host, advertised.port))
  links.onPortClosed = (name) => cluster.post(() => membership.refused(name))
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
  log.info("cluster: listening", {
    node: settings.node.name,
    cluster: settings.cluster.name,
    address: hostPort(host, listener.port),
    advertised: hostPort(advertised.host, advertised.port)
  })
  return outboxes
})

const linksAsTree = (links: Links, limit: number): Pick<TreeNode, "children" | "omitted"> => {
  const children: Array<TreeNode> = []
  for (const name of links.peers.keys()) {
    if (children.length >= limit) break
    children.push({
      name: `link to ${name}`,
      kind: "worker",
      restart: "temporary",
      status: "running",
      restarts: 0,
      children: []
    })
  }
  return links.peers.size > children.length ? { children, omitted: links.peers.size - children.length } : { children }
}
