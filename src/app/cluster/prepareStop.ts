// Drains a member that stops. It waits for a moment, so that sessions can follow clients that connect to other nodes.
// Then it tells its peers which sessions stay.
import { Effect } from "effect"
import type { RestoredNode } from "../../manage/cluster/ClusteredNode.ts"
import { untilNone } from "../../otp/until.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { handOverBridges } from "./bridgesOfCluster.ts"

/** A node that stops waits this long until its peers have the list of its sessions. */
const noticeMillis = 2_000

export const prepareStop = (node: RestoredNode, sessions: Sessions): Effect.Effect<void> => {
  const { cluster, lifecycle, links, reconciler, takeover } = node
  const { log, settings } = sessions.services
  lifecycle.isStopping = true
  const awaited = [...sessions.ofClients()].filter((one) => one.connected && one.expiryMillis > 0).map(idOf)
  cluster.post(() => {
    takeover.sayClosing()
    // Slow clients can use up the time for the stop, so a first list goes out now.
    announceStop(node, sessions)
    // Wills that wait for a response of other nodes are only in memory.
    reconciler.resync.end()
  })
  const maxMillis = Math.min(settings.cluster.drainTimeoutMillis, settings.node.shutdownTimeoutMillis / 2)
  const bridgesGone = handOverBridges(node, sessions, maxMillis)
  let gone = 0
  const staying = () => [...links.peers.keys()].filter((name) => !takeover.closing.has(name))
  const isDraining = () => {
    if (staying().length === 0) return false
    while (gone < awaited.length && sessions.get(awaited[gone] ?? "") === undefined) gone++
    return gone < awaited.length || takeover.moving > 0 || sessions.departingCount > 0
  }
  const clientsGone = Effect.gen(function* () {
    if (maxMillis === 0 || !isDraining()) return
    yield* untilNone(() => Number(isDraining()), maxMillis)
    log.info("cluster: sessions have followed their clients", { moved: gone, of: awaited.length })
  })
  const drained = Effect.all([bridgesGone, clientsGone, reconciler.backup.publishNow], { concurrency: "unbounded" })
  const willsGone = reconciler.backup.handOver(staying)
  return Effect.all([drained, willsGone, confirmStop(node, sessions)], { discard: true })
}

const idOf = ({ clientId }: { readonly clientId: string }): string => clientId

/** The ids whose clients may find a session to resume on this node, also if a move fails or a claim brings one. */
const resumableIds = (sessions: Sessions): ReadonlyArray<string> => [
  ...sessions.claiming.clientIds(),
  ...[...sessions.withDeparting()].filter((one) => one.isOfClient && one.expiryMillis > 0 && !one.move.isOutdated).map(
    idOf
  )
]

/** Tells the peers which sessions stay on this node, so that their clients wait for its return. */
const announceStop = ({ reconciler, takeover }: RestoredNode, sessions: Sessions): void => {
  if (takeover.ownership.name === "database") return
  const clientIds = sessions.services.journal.enabled ? resumableIds(sessions) : []
  reconciler.awaited.announceStop(clientIds)
}

/** Sends the final list, and waits until the peers have it. It is sent again if a session arrives meanwhile. */
const confirmStop = Effect.fnUntraced(function* (node: RestoredNode, sessions: Sessions) {
  const { reconciler, takeover } = node
  let listedArrivals = -1
  const announce = () => {
    if (listedArrivals !== takeover.arrived) announceStop(node, sessions)
    listedArrivals = takeover.arrived
  }
  const isConfirmed = () => listedArrivals === takeover.arrived && reconciler.awaited.isStopNoted
  yield* untilNone(() => {
    if (isConfirmed()) return 0
    takeover.post(announce)
    return 1
  }, noticeMillis)
  if (isConfirmed()) return
  sessions.services.log.warning("cluster: a node has not confirmed the list of the sessions that stay here", {})
})
