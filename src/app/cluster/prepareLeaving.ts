// Lets a node leave its cluster, or stop. To leave, it refuses new clients, sends its clients to other nodes, and then
// hands its sessions over. The bridges move before the clients. To stop, it waits for a moment, so that sessions can
// follow clients that connect to other nodes, and then tells its peers which sessions stay. A session that no node takes stays in the store of this node, and the log
// says how many there are.
import { Effect } from "effect"
import type { Takeover } from "../../cluster/sessions/Takeover.ts"
import type { Listeners } from "../../listener/Listeners.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { handOverBridges } from "./bridgesOfCluster.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

const reason = "this node leaves its cluster"

/**
 * The answer to clients that connect while the node leaves and after it has left. MQTT 5 clients get 0x9D, with
 * `connection.server_reference` if it is set.
 */
export const leavingRefusal = ({ state }: Pick<ClusteredNode, "state">) =>
  state === "member" ? undefined : { reasonCode: ReasonCode.ServerMoved, reason }

/** Called when the listeners are made. */
export const prepareLeaving = (
  clusteredNode: ClusteredNode,
  takeover: Takeover,
  listeners: Listeners,
  sessions: Sessions,
  { counters, log, settings }: Pick<SessionServices, "counters" | "log" | "settings">
): void => {
  const { cluster, handOver, later, links, membership, routes } = clusteredNode
  const handBridgesOver = () =>
    Effect.andThen(
      handOverBridges(clusteredNode, sessions, settings.cluster.takeoverTimeoutMillis),
      // A long queue needs more time. A move that makes no progress ends by its own time-out.
      Effect.whileLoop({
        while: () => sessions.isBridgeDeparting,
        body: () => Effect.sleep(lookMillis),
        step: () => {}
      })
    )
  const disconnectClients = Effect.suspend(() => {
    for (const listener of listeners.open) listener.disconnectAll(ReasonCode.ServerMoved, reason)
    return Effect.forEach(listeners.open, (listener) => listener.emptied, { discard: true }).pipe(
      Effect.timeoutOption(settings.node.shutdownTimeoutMillis)
    )
  })
  const handOverSessions = (notTo: ReadonlyArray<string>) =>
    Effect.callback<void>((resume) => {
      const takers = () =>
        membership.present.filter((name) =>
          links.peers.has(name) && !takeover.closing.has(name) && !notTo.includes(name)
        )
      const posted = cluster.post(() =>
        takeover.handOver(takers, ({ moved, stayed }) => {
          const fields = { moved, stayed }
          if (stayed === 0) log.info("cluster: sessions handed over", fields)
          else log.warning("cluster: some sessions were not handed over and stay in the store of this node", fields)
          resume(Effect.void)
        })
      )
      if (!posted) resume(Effect.void)
    })
  const waitUntil = (isDone: () => boolean) =>
    Effect.whileLoop({ while: () => !isDone(), body: () => Effect.sleep(lookMillis), step: () => {} }).pipe(
      Effect.timeoutOption(settings.cluster.takeoverTimeoutMillis),
      Effect.asVoid
    )
  // A node that has just started has no links yet, and may have sessions that have ended elsewhere.
  const consulted = () => waitUntil(() => later.reconciler?.isConsulting !== true)
  // Relayed messages and those in the outboxes and in the queues of shared groups would be lost with this node.
  const drained = () =>
    Effect.gen(function* () {
      const { groups } = sessions.services
      const owed = () =>
        [...links.peers.keys()].reduce((sum, name) => sum + routes.forwarder.owedTo(name).messages, groups.waiting)
      const progress = () => counters.forward_received_total + counters.sessions_moved_out_total - owed()
      const isDone = () =>
        !sessions.hasClaims && takeover.moving === 0 && takeover.departures.relaying === 0 && owed() === 0
      takeover.hasHandedOver = routes.otherMembers.isLeaving = true
      for (let round = 0, before = NaN; round < mostDrainRounds && !isDone() && progress() !== before; round++) {
        before = progress()
        yield* waitUntil(isDone)
      }
      takeover.hasHandedOver = routes.otherMembers.isLeaving = false
    })
  // The claim of a client that has just been sent away can still bring its session here.
  const handOverAll = (notTo: ReadonlyArray<string>) =>
    Effect.gen(function* () {
      for (let round = 0; round < mostHandOvers; round++) {
        const { arrived } = takeover
        yield* handOverSessions(notTo)
        yield* drained()
        if (takeover.arrived === arrived || sessions.size === 0) return
      }
    })
  // Delayed messages go before the outboxes are drained. The will of a session that ends meanwhile can add another one.
  const handDelayedOver = (notTo: ReadonlyArray<string>) => later.handOverDelayed?.(notTo) ?? Effect.void
  const reportQueues = () =>
    Effect.sync(() => {
      const stayed = sessions.services.groups.waiting
      if (stayed === 0) return
      log.warning("cluster: some messages of shared groups were not handed over and stay in the store of this node", {
        stayed
      })
    })
  handOver.push(consulted, handBridgesOver, () => Effect.asVoid(disconnectClients))
  handOver.push(handDelayedOver, handOverAll, handDelayedOver, reportQueues)
}

const lookMillis = 20
/** A node that stops waits this long until its peers have the list of its sessions. */
const noticeMillis = 2_000
const mostHandOvers = 3
/**
 * If messages still flow, a leaving node waits for the last ones. The limit is this number times `takeover_timeout`.
 */
const mostDrainRounds = 6

/** Called once the store has been read. */
export const prepareStopping = (
  clusteredNode: ClusteredNode,
  takeover: Takeover,
  sessions: Sessions,
  { log, settings }: Pick<SessionServices, "log" | "settings">
): void => {
  const { cluster, links } = clusteredNode
  const { drainTimeoutMillis } = settings.cluster
  clusteredNode.prepareStop = () => {
    clusteredNode.isStopping = true
    const awaited = sessions.keptOfClients()
    cluster.post(() => {
      takeover.sayClosing()
      // Slow clients can use up the time for the stop, so a first list goes out now.
      announceStop(clusteredNode, takeover, sessions)
      // Wills that wait for an answer of other nodes are only in memory.
      clusteredNode.later.reconciler?.consultation.end()
    })
    const mostMillis = Math.min(drainTimeoutMillis, settings.node.shutdownTimeoutMillis / 2)
    const bridgesGone = handOverBridges(clusteredNode, sessions, mostMillis)
    const looks = Math.ceil(mostMillis / lookMillis)
    let gone = 0
    const isDone = () => {
      while (gone < awaited.length && sessions.get(awaited[gone] ?? "") === undefined) gone++
      return gone === awaited.length && takeover.moving === 0 && sessions.departingCount === 0
    }
    const hasTakers = () => [...links.peers.keys()].some((name) => !takeover.closing.has(name))
    const clientsGone = Effect.gen(function* () {
      let look = 0
      for (; look < looks && hasTakers() && !isDone(); look++) yield* Effect.sleep(lookMillis)
      if (look > 0) log.info("cluster: sessions have followed their clients", { moved: gone, of: awaited.length })
    })
    return Effect.andThen(
      Effect.all([bridgesGone, clientsGone], { concurrency: "unbounded" }),
      confirmStop(clusteredNode, takeover, sessions)
    )
  }
}

/** Tells the peers which sessions stay on this node, so that their clients wait for its return. */
const announceStop = ({ later }: ClusteredNode, takeover: Takeover, sessions: Sessions): void => {
  if (takeover.ownership.name === "database") return
  const clientIds = sessions.services.journal.enabled ? sessions.resumableIds() : []
  later.reconciler?.awaited.announceStop(clientIds)
}

/** Sends the final list, and waits until the peers have it. It is sent again if a session arrives meanwhile. */
const confirmStop = Effect.fnUntraced(function* (clusteredNode: ClusteredNode, takeover: Takeover, sessions: Sessions) {
  let listedArrivals = -1
  const announce = () => {
    if (listedArrivals !== takeover.arrived) announceStop(clusteredNode, takeover, sessions)
    listedArrivals = takeover.arrived
  }
  for (let looks = noticeMillis / lookMillis; looks > 0; looks--) {
    takeover.post(announce)
    yield* Effect.sleep(lookMillis)
    if (listedArrivals === takeover.arrived && clusteredNode.later.reconciler?.awaited.isStopNoted !== false) return
  }
  sessions.services.log.warning("cluster: a node has not confirmed the list of the sessions that stay here", {})
})
